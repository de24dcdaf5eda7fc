//go:build lab

package archive

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/archive/restore"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/points"
)

// The guest writes between the attempts, and has a second replica. The agent restarts each time, and the archive is killed once.
func TestAFirstCopyThatIsCutTenTimes(t *testing.T) {
	const data = 1536 * mib // a cut costs a few MiB, and a kill up to 100
	r := newRig(t)
	r.hosts = []ft.HostID{"host-b", "host-c"}
	r.start(2 << 30)
	for at := int64(0); at < data; at += 16 * mib {
		r.write(at, noise(16*mib))
	}
	r.join(r.serveReplica)
	kill := r.startProcess(oneRound)
	r.await("a part of the copy", func() bool { return r.read.Load() > 100*mib })
	kill()
	r.cutAfter = 128 * mib
	for n := range int64(9) {
		r.source = points.NewSource(r, func() int64 { return 0 }, zerolog.Nop())
		r.write(0, noise(8*mib))
		r.write(n*100*mib, noise(block))
		if _, _, err := r.tryPull(); err == nil {
			t.Fatal("the pull was not cut")
		}
	}
	r.cutAfter = 0
	run(t, "qemu-img", "compare", "-U", r.file("vda"), r.chain(r.pull(), 0).Files[0])
	share := float64(r.read.Load()) / data
	if t.Logf("the host has read %.2f times the data", share); share > 1.2 || slices.Contains(r.asked, "host-c") {
		t.Errorf("want at most 1.2, from one of %v", r.asked)
	}
}

func TestAnotherReplicaIsUsedWhenTheFirstKeepsFailing(t *testing.T) {
	r := newRig(t)
	r.hosts = []ft.HostID{"host-b", "host-c"}
	r.history(1)
	r.cutAfter, r.asked = 1, nil
	for range 3 {
		r.clock = r.clock.Add(3 * time.Minute)
		r.tryPull()
	}
	if want := []ft.HostID{"host-b", "host-b", "host-b", "host-c"}; !slices.Equal(r.asked, want) {
		t.Errorf("got %v, want %v", r.asked, want)
	}
}

func TestCutsThatAdvanceKeepTheReplica(t *testing.T) {
	r := newRig(t)
	r.hosts = []ft.HostID{"host-b", "host-c"}
	r.history(1)
	r.write(0, noise(4*mib))
	for r.cutAfter = mib; len(r.points()) == 1 && !slices.Contains(r.asked, "host-c"); r.tryPull() {
		r.clock = r.clock.Add(time.Hour)
	}
	if slices.Contains(r.asked, "host-c") {
		t.Errorf("got %v, want one host", r.asked)
	}
}

// The replica's file changes where QEMU does not see it: in its data, in a hole, and to a hole.
func TestTheComparisonIsSpreadOverThePulls(t *testing.T) {
	const size, pulls = 16 * mib, 8
	r := newRig(t)
	r.clock, r.settings.CheckEvery = monday, pulls*r.settings.Every
	r.start(size)
	r.write(0, noise(12*mib))
	last := r.pull()
	must(t, overwrite(r.file("vda"), 5*mib, noise(8)))
	must(t, overwrite(r.file("vda"), size-8, noise(8)))
	run(t, "fallocate", "--punch-hole", "--offset=9M", "--length=1M", r.file("vda"))
	for n := range pulls {
		r.clock = r.clock.Add(r.settings.Every)
		r.read.Store(0)
		if last = r.pull(); r.read.Load() > size/pulls {
			t.Errorf("pull %d has read %d bytes", n, r.read.Load())
		}
	}
	if want, _ := os.ReadFile(r.file("vda")); !bytes.Equal(r.content(last, 0), want) {
		t.Error("a wrong block has outlasted check_every")
	}
}

func TestASkippedDiskComesBackEmpty(t *testing.T) {
	r := newRig(t)
	want := r.history(1)
	r.name, r.settings.Guests = "db", []config.GuestSchedule{{Pattern: "d*", Schedule: r.settings.Schedule, SkipDisks: []string{"vda"}}}
	r.read.Store(0)
	for range 2 {
		r.write(0, noise(mib))
		point := r.pull()
		guest, err := restore.Export(t.Context(), restore.Request{Guest: r.guest, Point: point, Name: "db"}, t.TempDir()+"/db")
		if want[point.Number] = make([]byte, 4*mib); err != nil || !strings.Contains(strings.Join(guest.Notes, ""), "vda is empty") || r.read.Load() > 0 {
			t.Errorf("got %+v, %v after reading %d bytes", guest, err, r.read.Load())
		}
	}
	r.settings.Guests = nil
	r.pullEqual("with the disk again", mib)
	r.tidy(keepAll)
	r.wantSound(want)
}
