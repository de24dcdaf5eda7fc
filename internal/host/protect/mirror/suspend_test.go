package mirror_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/worker"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// suspendFor asks a new engine to suspend the mirroring for some time; 0 ends it.
func suspendFor(ctx context.Context, t *testing.T, w *protecttest.World, d time.Duration) error {
	t.Helper()
	s := ft.Suspension{By: "ann@p"}
	if d > 0 {
		s.Until = time.Now().Add(d)
	}
	return w.Engine(t, "p").Suspend(ctx, protecttest.Lease(), wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}, s)
}

// While the mirroring is suspended, libvirt can work on the disks as on those of any guest. Then the replica gets what has
// changed, or everything if the disk is another one.
func TestLibvirtsWorkOnAMirroredGuest(t *testing.T) {
	tier.Check(t)
	shapes := maps.Clone(protecttest.MirrorShapes)
	shapes["by an I/O thread of a newer QEMU"] = protecttest.MirrorShapes["by an I/O thread"]
	for shape, d := range shapes {
		for _, tt := range []struct {
			name  string
			first func(q *qemusim.QEMU, disk int)
			work  func(q *qemusim.QEMU, disk int)
			whole bool
		}{
			{name: "nothing"},
			{name: "blockcommit", first: (*qemusim.QEMU).Snapshot, work: (*qemusim.QEMU).Commit},
			{name: "snapshot and blockcommit", work: func(q *qemusim.QEMU, disk int) { q.Snapshot(disk); q.Commit(disk) }},
			{name: "a snapshot that stays", work: (*qemusim.QEMU).Snapshot, whole: true},
			{name: "blockcopy", work: (*qemusim.QEMU).Copy, whole: true},
			{name: "blockresize", work: func(q *qemusim.QEMU, disk int) { q.Resize(disk, 2<<20) }},
			{name: "blockresize that the replica cannot follow", work: func(q *qemusim.QEMU, disk int) { q.Resize(disk, 2<<20) }, whole: true},
		} {
			t.Run(shape+", "+tt.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, disks := protecttest.NewWorld(t, d), len(d.Disks)
					if tt.whole {
						w.Hosts["x"].Fail["resize"] = errors.New("cannot grow device files")
					}
					newer := strings.HasSuffix(shape, "newer QEMU")
					if newer {
						w.Primary().Version = [3]int{10, 0, 4}
					}
					if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					q := w.Primary()
					for n := 0; tt.first != nil && n < disks; n++ {
						tt.first(q, n)
					}
					if err := suspendFor(t.Context(), t, w, time.Hour); err != nil {
						t.Fatal(err)
					}
					if s := staleReplica(w, disks); s != "" || q.Run != "running" || !strings.HasPrefix(q.Drives()[0], "libvirt-") {
						t.Errorf("suspended: guest %s on %v, a replica that could be started: %q", q.Run, q.Drives(), s)
					}
					for n := 0; tt.work != nil && n < disks; n++ {
						tt.work(q, n)
					}
					_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false)
					if no := new(ft.Refusal); !errors.As(err, &no) || !strings.Contains(no.Detail, "by ann@p") {
						t.Errorf("a replica is made in the middle: %v", err)
					}
					if err := suspendFor(t.Context(), t, w, 0); err != nil {
						t.Fatal(err)
					}
					q.Said = nil
					if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					wantMirror(t, w, "x", disks, "afterwards")
					if w.Hosts["p"].Metadata().Replication.Suspended != nil {
						t.Error("the metadata still say that the mirroring is suspended")
					}
					if sentInFull(w) != tt.whole {
						t.Errorf("all of the disks is copied: %v, want %v", !tt.whole, tt.whole)
					}
				})
			})
		}
	}
}

// Whichever command fails, or is the last before the agent is stopped: no stale replica can be started, the guest runs, and
// a replica that gets only the changes gets all of them.
func TestSuspendMayFailAnywhere(t *testing.T) {
	tier.Long(t)
	d := withVariables(2)
	disks := len(d.Disks)
	for name, back := range map[string]bool{"the suspension": false, "the way back": true} {
		t.Run(name, func(t *testing.T) {
			withEachFault(t, func(t *testing.T, f *fault) {
				w := withReplica(t, d)
				if back {
					if err := errors.Join(suspendFor(t.Context(), t, w, time.Hour), suspendFor(t.Context(), t, w, 0)); err != nil {
						t.Fatal(err)
					}
				}
				keepConnected(t, w)
				ctx := f.arm(t, w, func() string { return staleReplica(w, disks) })
				if back {
					_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", "x"), false)
					f.disarm()
					finish(t, w, f, err, "", "x", disks)
					return
				}
				err := suspendFor(ctx, t, w, time.Hour)
				f.disarm()
				if err2 := suspendFor(t.Context(), t, w, time.Hour); err2 != nil || w.Primary().UsesRelay() {
					t.Errorf("%v: %v; asked again: %v, on %v", f, err, err2, w.Primary().Drives())
				}
				if err := suspendFor(t.Context(), t, w, 0); err != nil {
					t.Errorf("%v: ended: %v", f, err)
				}
				mustOrder(t, w, "", "x")
				wantMirror(t, w, "x", disks, f.String())
			})
		})
	}
}

// The disks of a guest are left where they are while libvirt works on them, and while an order does.
func TestNoSuspensionInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		refused := func(err error, why string) {
			t.Helper()
			if no := new(ft.Refusal); !errors.As(err, &no) || no.Code != ft.RefusedBusy || !strings.Contains(no.Detail, why) {
				t.Errorf("%v: want it refused: %s", err, why)
			}
			wantMirror(t, w, "x", 1, why)
		}
		q := w.Primary()
		q.Jobs["backup-vda-libvirt-1"] = &qemusim.Job{Status: "running"}
		err := suspendFor(t.Context(), t, w, time.Hour)
		delete(q.Jobs, "backup-vda-libvirt-1")
		refused(err, "backup-vda-libvirt-1")
		e := w.Engine(t, "p")
		protecttest.Occupy(t, e.Workers, worker.Order)
		refused(e.Suspend(t.Context(), protecttest.Lease(), wire.SecondaryRef{Pair: "web", UUID: protecttest.GuestUUID}, ft.Suspension{Until: time.Now().Add(time.Hour)}), "a resync or move of its replica")
		w.Freed = errors.New("no leader")
		if err := suspendFor(t.Context(), t, w, time.Hour); !errors.Is(err, w.Freed) || !slices.Equal(written(q, 1), []int{1}) {
			t.Errorf("%v, replicas %v: want the replica kept until the leader says that nobody starts it", err, written(q, 1))
		}
	})
}

// A guest that is off keeps its replica during a backup. One that was shut down during its backup is not suspended after its next start.
func TestSuspendingAGuestThatIsOff(t *testing.T) {
	for _, before := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
			mustOrder(t, w, "", "x")
			ctx, p := t.Context(), w.Hosts["p"]
			if err := errors.Join(suspendFor(ctx, t, w, before), p.Destroy(ctx, protecttest.GuestUUID), suspendFor(ctx, t, w, time.Hour)); err != nil {
				t.Fatal(err)
			}
			if got := p.Metadata().State(); got.HasReplica() != (before == 0) {
				t.Errorf("suspended for %v while it ran: it is %v", before, got)
			}
			err := suspendFor(ctx, t, w, 0)
			if s := p.Metadata().Replication.Suspended; err != nil || s != nil && !s.Over(time.Now()) {
				t.Errorf("suspended for %v while it ran: %v, %v: want that ended", before, s, err)
			}
		})
	}
}

// New metadata would say that the guest has never had a replica, while its replica can still take over.
func TestAGuestWithoutMetadataIsNotSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["by an I/O thread"])
		if err := suspendFor(t.Context(), t, w, time.Minute); !errors.As(err, new(*ft.Refusal)) {
			t.Errorf("got %v, want a refusal", err)
		}
		if m := w.Hosts["p"].Metadata(); m != nil {
			t.Errorf("the guest has got the metadata %+v", m)
		}
	})
}

// A failed order can leave a replica in the relay while the metadata say that the guest has none. If all of the guest's disks
// are on shared storage, its block graph does not show that replica either.
func TestASuspensionLeavesNoReplicaOfAGuestOnSharedStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, onShared(0))
		w.Shared = map[string]bool{lunImage: true}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.Hosts["p"].Apply(t, ft.GoStandalone{})
		if err := suspendFor(t.Context(), t, w, time.Hour); err != nil {
			t.Fatal(err)
		}
		if required, _ := w.Primary().RequiredReplicas(); required > 0 {
			t.Errorf("the suspended guest has %d required replicas", required)
		}
	})
}
