package mirror

import (
	"context"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/activitylog"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/relay/activity"
)

var onlyDisk = ft.DiskSpec{Target: "vda", Image: "/images/web.raw"}

// oneImageHost is a libvirt whose guest has onlyDisk and no other.
type oneImageHost struct{ protect.Hypervisor }

type oneImageGuest struct{ protect.Definition }

func (oneImageHost) DomainXML(context.Context, string) (string, error)  { return "", nil }
func (oneImageHost) RunningXML(context.Context, string) (string, error) { return "", nil }
func (oneImageHost) ReadSpec(string) (protect.Definition, error)        { return oneImageGuest{}, nil }

func (oneImageGuest) Guest() ft.GuestSpec { return ft.GuestSpec{Disks: []ft.DiskSpec{onlyDisk}} }

// After a crash of its guest, a replica gets only the extents of the activity log. That is wrong if somebody has written to its image since.
func TestAReplicaThatHasChangedAfterACrashIsCompared(t *testing.T) {
	crash := time.Unix(10_000, 1)
	atCrash := ft.FileStat{Inode: 7, Bytes: 1 << 20, Modified: crash.UnixNano()}
	written, replaced := atCrash, atCrash
	written.Modified, replaced.Inode = crash.Add(time.Hour).UnixNano(), 8
	for name, test := range map[string]struct {
		now       ft.FileStat
		hasNote   bool // a power cut of the replica's host loses the shutdown record
		catchesUp bool
	}{
		"untouched, with a note":    {atCrash, true, true},
		"untouched, without a note": {atCrash, false, true},
		"written, with a note":      {written, true, false},
		"written, without a note":   {written, false, false},
		"replaced, without a note":  {replaced, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			shutdownRecords, err := shutdownrecord.Open(statefile.Dir(t.TempDir()), "boot", func(context.Context, string) (ft.FileStat, error) { return test.now, nil })
			if err != nil {
				t.Fatal(err)
			}
			recorded := shutdownrecord.Record{Role: ft.RoleSecondary, Generation: 3}
			if test.hasNote {
				recorded.Files = map[string]ft.FileStat{onlyDisk.Image: atCrash}
			}
			if err := shutdownRecords.Put("web", recorded); err != nil {
				t.Fatal(err)
			}
			attestation := wire.LogAttestation{Log: "log", Generation: 3}
			attestations := &activitylog.Attestations{Dir: statefile.Dir(t.TempDir())}
			images := activity.Images{"vda": {Path: onlyDisk.Image, Stat: atCrash}}
			if err := attestations.Give("web", activitylog.Attestation{LogAttestation: attestation, Primary: "p", Images: images}); err != nil {
				t.Fatal(err)
			}
			secondaries := &protect.Secondaries{}
			secondaries.Hypervisor = oneImageHost{}
			h := &Replicas{Secondaries: secondaries, ReplicaOptions: ReplicaOptions{ShutdownRecords: shutdownRecords, Logs: &Logs{Attestations: attestations}}}
			stored := &ft.Replication{Generation: 3, Images: []string{protect.DigestOf(onlyDisk)}}
			replica := ft.Guest{UUID: "web", Pair: &ft.PairMetadata{Replication: stored}}
			request := wire.CreateSecondary{Since: 3, Restarted: true, Log: &wire.LogUse{LogAttestation: attestation, Until: crash}}

			doubt := h.checkReplicaUnmodified(t.Context(), request, replica)
			if got := resync.Found(nil, doubt).Holds(); got != test.catchesUp {
				t.Errorf("it may catch up: %v, want %v; the doubt is %v", got, test.catchesUp, doubt)
			}
		})
	}
}
