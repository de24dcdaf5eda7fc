package mirror_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
	"ftagent/internal/protect/protecttest"
)

// An order was stopped when its replica had just been declared complete, and the metadata still name the old one. Whoever makes the guest
// continue without any replica must first have the leader rule out the new one, too.
func TestAGuestLeavesAReplicaThatItsMetadataDoNotName(t *testing.T) {
	between := func(t *testing.T) *protecttest.World {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		w.Told = func() error {
			cancel()
			return ctx.Err()
		}
		if _, err := w.Execute(ctx, t, protecttest.MirrorOrder("x", "y"), false); err == nil {
			t.Fatal("the order was not stopped")
		}
		if all := written(w.Primary(), 1); !slices.Equal(all, []int{1, 2}) || w.Hosts["p"].Metadata().Replication.Generation != 1 {
			t.Fatalf("it writes to %v, and its metadata say %+v", all, w.Hosts["p"].Metadata().Replication)
		}
		return w
	}
	synctest.Test(t, func(t *testing.T) {
		w := between(t)
		p, e := w.Hosts["p"], w.Engine(t, "p")
		if err := e.PausePrimary(t.Context(), protecttest.GuestUUID); err != nil {
			t.Fatal(err)
		}
		mark, m := *p.Metadata(), *p.Metadata().Replication
		m.State, mark.Replication = ft.ProtectionUnprotected, &m // by whoever has the leader's permission to leave generation 1
		if err := p.SetPair(t.Context(), protecttest.GuestUUID, &mark); err != nil {
			t.Fatal(err)
		}
		if err := e.ResumePrimary(t.Context(), protecttest.GuestUUID); !errors.Is(err, mirror.ErrNewerCopy) || w.Primary().Run != "paused" || p.Metadata().Replication.Generation != 2 {
			t.Errorf("%v, it is %s, and its metadata say %+v: want it paused, and the new replica named", err, w.Primary().Run, p.Metadata().Replication)
		}
		if !new(lease.Lease).MustRelease(p.Described(t)) {
			t.Error("the leader is not asked about the new replica")
		}
		if err := e.ResumePrimary(t.Context(), protecttest.GuestUUID); err != nil || w.Primary().Run != "running" || len(written(w.Primary(), 1)) > 0 {
			t.Errorf("asked again: %v, it is %s, and writes to %v", err, w.Primary().Run, written(w.Primary(), 1))
		}
	})
	synctest.Test(t, func(t *testing.T) { // the next order finds that the mirroring was suspended before
		w := between(t)
		p := w.Hosts["p"]
		mark, m := *p.Metadata(), *p.Metadata().Replication
		m.Suspended, mark.Replication = &ft.Suspension{}, &m
		if err := p.SetPair(t.Context(), protecttest.GuestUUID, &mark); err != nil {
			t.Fatal(err)
		}
		w.Told = nil
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), true); err != nil || w.Over != 2 {
			t.Errorf("%v, and the leader knows that generation %d is over: want 2", err, w.Over)
		}
		wantMirror(t, w, "y", 1, "made again")
	})
	synctest.Test(t, func(t *testing.T) { // the pair is ended, and the leader answers only the second time
		w := between(t)
		w.Told, w.Freed = nil, errors.New("no leader")
		w.Primary().Before = func(command string) {
			if s := staleReplica(w, 1); s != "" {
				t.Errorf("before %s a stale replica could be started: %s", command, s)
			}
		}
		for range 2 {
			_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", ""), true)
			if !errors.Is(err, w.Freed) {
				t.Errorf("%v, want %v", err, w.Freed)
			}
			w.Freed = nil
		}
		if x, y := w.Hosts["x"].Dom(), w.Hosts["y"].Dom(); x != nil || y != nil {
			t.Errorf("replicas are left behind: %+v, %+v", x, y)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := between(t)
		over := 0
		watch, err := protect.NewWatch(protect.WatchOptions{
			Drivers:    protecttest.Bare(mirror.Options{}),
			Hypervisor: w.Hosts["p"], Settings: protect.Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, FenceAfter: 10 * time.Second},
			Vouches: func(context.Context, ft.HostID, string) bool { return true },
			ReleaseSecondary: func(_ context.Context, _ string, m ft.PairMark) error {
				over = m.Replication.Generation
				return nil
			},
			Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := watch.Run(ctx); err != nil || over != 2 || len(written(w.Primary(), 1)) > 0 {
			t.Errorf("%v, it writes to %v, and the leader knows that generation %d is over: want 2", err, written(w.Primary(), 1), over)
		}
	})
}
