package mirror_test

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/sim/protecttest"
)

// offGuest is a guest on p, with a replica on x, whose images are watched.
type offGuest struct {
	*protecttest.World
	stat  ft.FileStat // of each file; zero: there is none. Mu guards it.
	agent *protecttest.Agent
}

func newOffGuest(t *testing.T, crashed bool) *offGuest {
	g := &offGuest{World: protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"]), stat: ft.FileStat{Inode: 1, Bytes: 2, Modified: 3}}
	mustOrder(t, g.World, "", "x")
	err := g.Hosts["p"].Destroy(t.Context(), protecttest.GuestUUID)
	g.Hosts["p"].Dom().Killed = crashed
	shutdownRecords, err2 := shutdownrecord.Open(statefile.Dir(t.TempDir()), "boot", func(context.Context, string) (ft.FileStat, error) {
		g.Mu.Lock()
		defer g.Mu.Unlock()
		if g.stat == (ft.FileStat{}) {
			return g.stat, fs.ErrNotExist
		}
		return g.stat, nil
	})
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	d := g.Engine(t, "p", func(o *mirror.Options) { o.ShutdownRecords = shutdownRecords })
	t.Cleanup(clock.Go(t.Context(), func(ctx context.Context) { _ = d.Run(ctx) }))
	g.agent = d
	g.after(func() {})
	return g
}

// after lets some seconds pass after a change.
func (g *offGuest) after(change func()) {
	g.Mu.Lock()
	change()
	g.Mu.Unlock()
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

func (g *offGuest) wantOutdated(t *testing.T, want bool) {
	t.Helper()
	guest, replica := g.Hosts["p"].Metadata(), g.Hosts["x"].Metadata()
	if (g.Over > 0) != want || (guest.State() == ft.NeedsResync) != want || replica.State().Outdated() != want {
		t.Fatalf("the ledger has outdated generation %d, the guest is %v, its replica %v: want outdated %v", g.Over, guest.State(), replica.State(), want)
	}
	if s := guest.Replication.Suspended; want && !strings.HasSuffix(s.Why, "was changed while it was shut off") {
		t.Errorf("why: %q", s.Why)
	}
}

func TestAnImageChangesWhileItsGuestIsOff(t *testing.T) {
	written := ft.FileStat{Inode: 1, Bytes: 2, Modified: 4}
	for _, tt := range []struct {
		name          string
		stat          ft.FileStat
		crashed, want bool
	}{
		{name: "read", stat: ft.FileStat{Inode: 1, Bytes: 2, Modified: 3}},
		{name: "copied with its time", stat: ft.FileStat{Inode: 9, Bytes: 2, Modified: 3}},
		{name: "lost"},
		{name: "written", stat: written, want: true},
		{name: "resized", stat: ft.FileStat{Inode: 1, Bytes: 9, Modified: 3}, want: true},
		{name: "restored", stat: ft.FileStat{Inode: 9, Bytes: 2, Modified: 1}, want: true},
		{name: "read after a crash", stat: ft.FileStat{Inode: 1, Bytes: 2, Modified: 3}, crashed: true},
		{name: "written after a crash", stat: written, crashed: true, want: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newOffGuest(t, tt.crashed)
				g.after(func() { g.stat = tt.stat })
				g.wantOutdated(t, tt.want)
			})
		})
	}
}

// The guest may have been failed over, or its replica may be the only good one.
func TestAChangedImageWaitsForTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOffGuest(t, false)
		g.after(func() { g.stat.Modified, g.Freed = 4, errors.New("no leader") })
		g.wantOutdated(t, false)
		g.after(func() { g.Freed = nil })
		g.wantOutdated(t, true)
	})
}

// The leader keeps a copy that is reported in this way, if it turns out that the guest was failed over without the change.
func TestARepairThatNoLeaderKnowsOfMakesTheCopyUnique(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOffGuest(t, true)
		ranAlone := func() bool { return g.agent.Gate.CopyStates.Of(protecttest.GuestUUID).RanAlone() }
		g.after(func() { g.Freed = errors.New("no leader") })
		if ranAlone() {
			t.Fatal("the crash alone has made the copy unique")
		}
		g.after(func() { g.stat.Modified = 4 })
		if !ranAlone() {
			t.Error("the repaired copy could be deleted after a failover")
		}
	})
}

func TestAChangedImageIsPendingBeforeTheWatchHasSeenIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOffGuest(t, false)
		if change, err := g.agent.PendingChange(t.Context(), protecttest.GuestUUID); change != "" || err != nil {
			t.Errorf("before the change: got %q, %v; want nothing", change, err)
		}
		g.Mu.Lock()
		g.stat.Modified++
		g.Mu.Unlock()
		change, err := g.agent.PendingChange(t.Context(), protecttest.GuestUUID)
		if !strings.HasSuffix(change, "was changed while it was shut off") || err != nil {
			t.Errorf("at the instant of the change: got %q, %v; want the image", change, err)
		}
	})
}
