package mirror

import (
	"context"
	"errors"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

func TestWhenAnExitGetsNoShutdownRecord(t *testing.T) {
	end := relay.Ending{AliveAt: time.Unix(100, 0), Generation: 1, Missing: map[string][]relay.Span{"vda": {}}}
	shutdownRecords, err := shutdownrecord.Open(statefile.Dir(t.TempDir()), "boot", func(_ context.Context, file string) (ft.FileStat, error) {
		modified, there := map[string]time.Time{"image": end.AliveAt, "newer": end.AliveAt.Add(1)}[file]
		if !there {
			return ft.FileStat{}, errors.New("it is not a regular file")
		}
		return ft.FileStat{Modified: modified.UnixNano()}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	on := func(disk string, l datapath.Layout) func(*processTable) {
		return func(w *processTable) {
			w.change("g", func(t *processFacts) { t.layouts = map[string]datapath.Layout{disk: l} })
		}
	}
	for name, happens := range map[string]func(*processTable){
		"":                               func(w *processTable) { w.event("g", qmp.Event{Event: qmp.EventStop}) },
		"a write has failed on its disk": func(w *processTable) { w.event("g", qmp.Event{Event: qmp.EventQuorumBad}) },
		"a device was just detached":     func(w *processTable) { w.event("g", qmp.Event{Event: qmp.EventDeviceDeleted}) },
		"the probe had lost it": func(w *processTable) {
			w.change("g", func(t *processFacts) { t.watchedUntil = t.watchedUntil.Add(-time.Minute) })
		},
		"a write after the end":         on("vda", datapath.Layout{Files: []string{"image", "newer"}}),
		"a block device":                on("vda", datapath.Layout{Files: []string{"/dev/vg/a"}}),
		"cache=unsafe":                  on("vda", datapath.Layout{Files: []string{"image"}, Unsafe: true}),
		"a disk that the relay has not": on("vdb", datapath.Layout{Files: []string{"image"}}),
	} {
		w := processTable{workers: worker.NewPool(nil)}
		w.change("g", func(t *processFacts) { t.process, t.watchedUntil = 1, end.AliveAt.Add(-time.Second) })
		on("vda", datapath.Layout{Files: []string{"image"}})(&w)
		happens(&w)
		n, err := shutdownRecordOf(t.Context(), shutdownRecords, relay.Guest{Ending: &end}, w.of("g"))
		if err == nil {
			err = shutdownRecords.Check(t.Context(), n)
		}
		if (err == nil) != (name == "") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestWhichGuestAShutdownRecordIsFor(t *testing.T) {
	n := shutdownrecord.Record{Generation: 3, Layouts: map[string]datapath.Layout{"vda": {}}}
	plain := datapath.Disk{Name: "vda", State: datapath.Plain}
	for name, tt := range map[string]struct {
		ft.Replication
		disks []datapath.Disk
	}{
		"":                   {ft.Replication{Generation: 3, ReplicaRequired: true}, []datapath.Disk{plain}},
		"another generation": {ft.Replication{Generation: 4, ReplicaRequired: true}, []datapath.Disk{plain}},
		"it was suspended":   {ft.Replication{Generation: 3, ReplicaRequired: true, Suspended: &ft.Suspension{}}, []datapath.Disk{plain}},
		"one more disk":      {ft.Replication{Generation: 3, ReplicaRequired: true}, []datapath.Disk{plain, plain}},
		"it has the relay":   {ft.Replication{Generation: 3, ReplicaRequired: true}, []datapath.Disk{{Name: "vda", State: datapath.Relayed}}},
	} {
		g := ft.Guest{Pair: &ft.PairMetadata{Role: ft.RolePrimary, Replication: &tt.Replication}}
		if err := checkRecordIsFor(n, g, tt.disks); (err == nil) != (name == "") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// After "virsh destroy", a script can replace an image before the agent has written the shutdown record for it.
func TestAnImageIsReplacedBeforeItsShutdownRecord(t *testing.T) {
	const second = int64(time.Second)
	end := relay.Ending{AliveAt: time.Unix(100, 0), Generation: 1, Missing: map[string][]relay.Span{"vda": {}}}
	for _, tt := range []struct {
		name    string
		then    ft.FileStat
		runs    bool // the probe looks again before the guest ends
		changed bool
	}{
		{"mv during the shutdown", ft.FileStat{Inode: 8, Modified: 99*second + 1}, true, true},
		{"the guest's last write", ft.FileStat{Inode: 7, Modified: 99*second + 1}, false, false},
		{"cp -a", ft.FileStat{Inode: 7, Modified: 50*second + 1}, false, true},
		{"mv", ft.FileStat{Inode: 8, Modified: 99*second + 1}, false, true},
		{"tar", ft.FileStat{Inode: 7, Modified: 50 * second}, false, true},
	} {
		ctx, stat := t.Context(), ft.FileStat{Inode: 7, Modified: 97*second + 1}
		shutdownRecords, _ := shutdownrecord.Open(new(statefile.Memory), "boot", func(context.Context, string) (ft.FileStat, error) {
			if stat.Modified%second == 0 {
				return stat, errors.New("its time is in whole seconds")
			}
			return stat, nil
		})
		facts := processFacts{watchedUntil: end.AliveAt, layouts: map[string]datapath.Layout{"vda": {Files: []string{"image"}}}}
		facts.fileStats = (&processTable{shutdownRecords: shutdownRecords}).fileStatsOf(ctx, facts)
		if stat = tt.then; tt.runs {
			facts.fileStats = (&processTable{shutdownRecords: shutdownRecords}).fileStatsOf(ctx, facts)
		}
		n, err := shutdownRecordOf(ctx, shutdownRecords, relay.Guest{Ending: &end}, facts)
		outdates, compares := shutdownRecords.Changed(ctx, n, nil) != "", shutdownRecords.Check(ctx, n) != nil
		if err != nil || outdates != tt.changed || compares != tt.changed {
			t.Errorf("%s: %v; the replica is outdated: %t, and compared: %t; want %t", tt.name, err, outdates, compares, tt.changed)
		}
	}
}

func TestAVolumeIsRepairedBeforeItsShutdownRecord(t *testing.T) {
	const volume = "/dev/vg/web"
	end := relay.Ending{AliveAt: time.Unix(100, 0), Generation: 1, Missing: map[string][]relay.Span{"vda": {}}}
	facts := processFacts{watchedUntil: end.AliveAt, layouts: map[string]datapath.Layout{"vda": {Files: []string{volume}}}}
	shutdownRecords, _ := shutdownrecord.Open(new(statefile.Memory), "boot", func(context.Context, string) (ft.FileStat, error) {
		return ft.FileStat{Device: "boot/1", Inode: 5, Bytes: 512}, errors.New("it is a block device")
	})
	for want, written := range map[string][]string{"": nil, volume: {volume}} {
		record, err := shutdownRecordOf(t.Context(), shutdownRecords, relay.Guest{Ending: &end, Written: written}, facts)
		if got := shutdownRecords.Changed(t.Context(), record, nil); err != nil || got != want {
			t.Errorf("got the changed image %q and the error %v, want %q", got, err, want)
		}
	}
}
