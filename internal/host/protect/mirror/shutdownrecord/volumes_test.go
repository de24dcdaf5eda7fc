package shutdownrecord_test

import (
	"context"
	"errors"
	"testing"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
)

func TestTheCountOfAVolumeProvesThatItIsUnchanged(t *testing.T) {
	recorded := ft.FileStat{Device: "boot1/7", Inode: 5, Bytes: 4096}
	tests := map[string]struct {
		before    ft.FileStat // in the boot of the record
		after     ft.FileStat // in the next boot, if it is set
		powerCut  bool
		unchanged bool
	}{
		"as it was":                     {before: recorded, unchanged: true},
		"written":                       {before: ft.FileStat{Device: "boot1/7", Inode: 5, Bytes: 8192}},
		"a snapshot was merged":         {before: ft.FileStat{Device: "boot1/7", Inode: 9, Bytes: 4096}},
		"activated again":               {before: ft.FileStat{Device: "boot1/8", Inode: 5}},
		"rebooted":                      {before: recorded, after: ft.FileStat{Device: "boot2/3", Inode: 5}, unchanged: true},
		"rebooted and written":          {before: recorded, after: ft.FileStat{Device: "boot2/3", Inode: 5, Bytes: 512}},
		"activated again, and rebooted": {before: ft.FileStat{Device: "boot1/8", Inode: 5}, after: ft.FileStat{Device: "boot2/3", Inode: 5}},
		"after a power failure":         {before: recorded, after: ft.FileStat{Device: "boot2/3", Inode: 5}, powerCut: true},
	}
	for name, tt := range tests {
		dir, current := new(statefile.Memory), tt.before
		stat := func(context.Context, string) (ft.FileStat, error) { return current, errors.New("it is a block device") }
		s, _ := shutdownrecord.Open(dir, "boot1", stat)
		s.Put("u-1", shutdownrecord.Record{Role: ft.RolePrimary, Generation: 1, Files: files{"/dev/vg/web": recorded}})
		if tt.after.Device != "" {
			if !tt.powerCut {
				s.ShutDown()
			}
			current = tt.after
			s, _ = shutdownrecord.Open(dir, "boot2", stat)
		}
		record, _ := s.Get("u-1", ft.RolePrimary)
		if err := s.Check(t.Context(), record); (err == nil) != tt.unchanged {
			t.Errorf("%s: got %v, want unchanged: %v", name, err, tt.unchanged)
		}
	}
}

func TestTheCountOfAnotherDeviceProvesNothing(t *testing.T) {
	device := ft.FileStat{Device: "boot1/7", Bytes: 4096}
	s, _ := shutdownrecord.Open(new(statefile.Memory), "boot1", func(context.Context, string) (ft.FileStat, error) {
		return device, errors.New("it is a block device")
	})
	if s.Check(t.Context(), shutdownrecord.Record{Files: files{"/dev/zvol/tank/web": device}}) == nil {
		t.Error("a device that can be rolled back without a trace counts as unchanged")
	}
}

func TestNoRecordIsMadeAcrossAStart(t *testing.T) {
	s, _ := shutdownrecord.Open(new(statefile.Memory), "1", files{}.stat)
	stored := func(starts int) bool {
		s.PutUnlessStarted("u-1", shutdownrecord.Record{Role: ft.RolePrimary}, starts)
		_, found := s.Get("u-1", ft.RolePrimary)
		return found
	}
	before := s.Starts("u-1")
	_, end := s.BeginStart(t.Context(), "u-1")
	during := s.Starts("u-1")
	if stored(during) {
		t.Error("a record was stored during a start")
	}
	if end(); stored(before) || stored(during) {
		t.Error("a record from before the end of a start was stored")
	}
	if !stored(s.Starts("u-1")) {
		t.Error("no record was stored after the start")
	}
}

func TestAnOverwrittenDeviceCountsAsChangedAfterAReboot(t *testing.T) {
	activated := ft.FileStat{Device: "boot2/3", Inode: 5}
	s, _ := shutdownrecord.Open(new(statefile.Memory), "boot2", func(context.Context, string) (ft.FileStat, error) {
		return activated, errors.New("it is a block device")
	})
	record := shutdownrecord.Record{Files: files{"/dev/vg/web": shutdownrecord.Overwritten(activated)}}
	if got := s.Changed(t.Context(), record, nil); got != "/dev/vg/web" {
		t.Errorf("got %q as the changed image", got)
	}
}
