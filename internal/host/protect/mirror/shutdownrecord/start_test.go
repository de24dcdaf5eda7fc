package shutdownrecord_test

import (
	"context"
	"testing"
	"testing/synctest"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
)

func TestOnlyWhatAStartHasWrittenIsNoChange(t *testing.T) {
	dir, disk := new(statefile.Memory), files{"image": {}}
	s, _ := shutdownrecord.Open(dir, "1", disk.stat)
	s.Put("u-1", shutdownrecord.Record{Role: ft.RolePrimary, Generation: 1, Files: files{"image": {}}})
	write := func() { disk["image"] = ft.FileStat{Modified: disk["image"].Modified + 1} }
	check := func(when, want string) {
		t.Helper()
		if got := s.ChangedWhileOff(t.Context(), "u-1", nil); got != want {
			t.Errorf("%s: %q has changed, want %q", when, got, want)
		}
	}

	_, end := s.BeginStart(t.Context(), "u-1")
	write()
	check("during a start", "")
	write()
	end()
	check("after it", "")

	s.BeginStart(t.Context(), "u-1")
	write()
	s, _ = shutdownrecord.Open(dir, "1", disk.stat)
	check("after an agent has died in a start", "")

	write()
	changed, end := s.BeginStart(t.Context(), "u-1")
	if end(); !changed {
		t.Error("a start has missed the owner's change")
	}
	check("after the owner's change and a start", "image")
}

func TestOnlyAnImageWithCheckpointsStaysEqualIfAStartWritesToIt(t *testing.T) {
	for _, checkpoints := range []bool{true, false} {
		disk := files{"image": {Inode: 1}}
		s, _ := shutdownrecord.Open(new(statefile.Memory), "1", disk.stat)
		layouts := map[string]datapath.Layout{"vda": {Files: []string{"image"}, HasCheckpoints: checkpoints}}
		s.Put("u-1", shutdownrecord.Record{Role: ft.RolePrimary, Generation: 1, Files: files{"image": {Inode: 1}}, Layouts: layouts})
		_, end := s.BeginStart(t.Context(), "u-1")
		disk["image"] = ft.FileStat{Inode: 1, Modified: 1}
		end()
		record, _ := s.Get("u-1", ft.RolePrimary)
		if isEqual := record.Layouts != nil && s.Check(t.Context(), record) == nil; isEqual != checkpoints {
			t.Errorf("with checkpoints: %v, counts as equal: %v", checkpoints, isEqual)
		}
	}
}

func TestAStartExcusesNoChangeOnStorageThatHangs(t *testing.T) {
	for name, hangsFirst := range map[string]bool{"before the start": true, "after the start": false} {
		synctest.Test(t, func(t *testing.T) {
			disk, hangs := files{"image": {Modified: 1}}, hangsFirst
			s, _ := shutdownrecord.Open(new(statefile.Memory), "1", func(ctx context.Context, file string) (ft.FileStat, error) {
				if hangs {
					<-ctx.Done()
					return ft.FileStat{}, ctx.Err()
				}
				return disk.stat(ctx, file)
			})
			s.Put("u-1", shutdownrecord.Record{Role: ft.RolePrimary, Generation: 1, Files: files{"image": {Modified: 1}}})
			if hangsFirst {
				disk["image"] = ft.FileStat{Modified: 2}
			}
			_, end := s.BeginStart(t.Context(), "u-1")
			hangs = !hangsFirst
			end()
			disk["image"], hangs = ft.FileStat{Modified: 2}, false
			if s.ChangedWhileOff(t.Context(), "u-1", nil) != "image" {
				t.Errorf("the owner's change %s was excused", name)
			}
		})
	}
}
