package protect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// suspend asks a new engine to suspend the mirroring for some time; 0 ends it.
func (w *world) suspend(ctx context.Context, t *testing.T, d time.Duration) error {
	t.Helper()
	s := ft.Suspension{By: "ann@p"}
	if d > 0 {
		s.Until = time.Now().Add(d)
	}
	return w.engine(t, "p").Suspend(ctx, wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: 1}, s)
}

// While the mirroring is suspended, libvirt can work on the disks as on those of any guest. Then the copy gets what has
// changed, or everything if the disk is another one.
func TestLibvirtsWorkOnAMirroredGuest(t *testing.T) {
	shapes := maps.Clone(mirrorShapes)
	shapes["by an I/O thread of a newer QEMU"] = mirrorShapes["by an I/O thread"]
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
			{name: "blockresize", work: func(q *qemusim.QEMU, disk int) { q.Resize(disk, 2<<20) }, whole: true},
		} {
			t.Run(shape+", "+tt.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, disks := newWorld(t, d), len(d.Disks)
					newer := strings.HasSuffix(shape, "newer QEMU")
					if newer {
						w.primary().Version = [3]int{10, 0, 4}
					}
					if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					q := w.primary()
					for n := 0; tt.first != nil && n < disks; n++ {
						tt.first(q, n)
					}
					if err := w.suspend(t.Context(), t, time.Hour); err != nil {
						t.Fatal(err)
					}
					if s := w.stale(disks); s != "" || q.Run != "running" || !strings.HasPrefix(q.Drives()[0], "libvirt-") {
						t.Errorf("suspended: guest %s on %v, a copy that could be started: %q", q.Run, q.Drives(), s)
					}
					for n := 0; tt.work != nil && n < disks; n++ {
						tt.work(q, n)
					}
					_, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false)
					if no := new(ft.Refusal); !errors.As(err, &no) || !strings.Contains(no.Detail, "by ann@p") {
						t.Errorf("a copy is made in the middle: %v", err)
					}
					if err := w.suspend(t.Context(), t, 0); err != nil {
						t.Fatal(err)
					}
					q.Said = nil
					if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					w.wantMirror(t, "x", disks, "afterwards")
					if w.hosts["p"].mark().Replication.Suspended != nil {
						t.Error("the metadata still say that the mirroring is suspended")
					}
					// QEMU 7.2 sends the changes of a guest with an I/O thread only while that is paused, and these are too many.
					if whole := tt.whole || (d.Threads || d.Pinned) && !newer; w.sends("blockdev-mirror") != whole {
						t.Errorf("all of the disks is copied: %v, want %v", !whole, whole)
					}
				})
			})
		}
	}
}

// Whichever command fails, or is the last before the agent is stopped: no stale copy can be started, the guest runs, and
// a copy that gets only the changes gets all of them.
//
//test:long
func TestSuspendMayFailAnywhere(t *testing.T) {
	d := mirrorShapes["by vhost, several disks"]
	disks := len(d.Disks)
	for _, back := range []bool{false, true} { // what fails is the suspension, or the way back
		for _, stopped := range []bool{false, true} {
			for n, more := 0, true; more; n++ {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, d)
					if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
						t.Fatal(err)
					}
					if back {
						if err := errors.Join(w.suspend(t.Context(), t, time.Hour), w.suspend(t.Context(), t, 0)); err != nil {
							t.Fatal(err)
						}
					}
					q := w.primary()
					q.Said = nil
					ctx, kill := context.WithCancel(t.Context())
					defer kill()
					i, name, missed := 0, "", false
					what := func() string { return fmt.Sprintf("back %v, stopped %v, command %d (%s)", back, stopped, n, name) }
					breaks := breaking(q, n, stopped, kill, &i, &name)
					look := func() {
						if s := w.stale(disks); s != "" {
							t.Errorf("%s: a stale copy could be started: %s", what(), s)
						}
						missed = missed || q.Run == "running" && !q.Noted(bitmaps)
					}
					q.Before = func(command string) {
						look()
						if qemusim.Changes(command) {
							breaks(command)
						}
					}
					var err error
					if back {
						_, err = w.carry(ctx, t, mirrorOrder("", "x"), false)
					} else {
						err = w.suspend(ctx, t, time.Hour)
					}
					more = i > n
					q.Before, q.Fail = func(string) { look() }, map[string]string{}
					if q.Run != "running" {
						t.Fatalf("%s: %v: the guest is %s", what(), err, q.Run)
					}
					if back && err == nil {
						w.wantMirror(t, "x", disks, what())
						return
					}
					if err := w.suspend(t.Context(), t, time.Hour); err != nil && !back {
						t.Errorf("%s: %v; asked again: %v", what(), name, err)
					}
					if err := w.suspend(t.Context(), t, 0); err != nil {
						t.Errorf("%s: ended: %v", what(), err)
					}
					if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), true); err != nil {
						t.Errorf("%s: a new copy: %v", what(), err)
					}
					q.Before = nil
					w.wantMirror(t, "x", disks, what())
					if missed && !w.sends("blockdev-mirror") {
						t.Errorf("%s: the copy lacks what was written in between", what())
					}
				})
			}
		}
	}
}

// An agent that was stopped after it had noted a suspension leaves a copy that still gets every write. The watch of the
// next one leaves it.
func TestASuspensionThatWasInterrupted(t *testing.T) {
	now := time.Now()
	v := &Health{}
	mark := ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	v.Marked(mark)
	v.Poll(now, State{Run: "running", Running: true, Mode: "primary"})
	if why := v.Lost(now, 0); why != "" {
		t.Errorf("its copy is well, and is left: %s", why)
	}
	mark.Replication.Suspended = &ft.Suspension{Until: now.Add(time.Hour), By: "ann@p"}
	if v.Marked(mark); v.Lost(now, 0) == "" {
		t.Error("the copy is kept: the leader may have said that it is obsolete")
	}
	mark.Replication.State = ft.ProtectionUnprotected
	v.Marked(mark)
	v.Poll(now, State{Run: "running", Running: true, Mode: "none"})
	if h := v.Judge(now, 0); h.Protection != ft.ProtectionUnprotected || !strings.Contains(h.Reason, "by ann@p") {
		t.Errorf("%+v: want it told who has suspended the mirroring", h)
	}
}

// The disks of a guest are left where they are while libvirt works on them, and while an order does.
func TestNoSuspensionInTheMiddle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		refused := func(err error, why string) {
			t.Helper()
			if no := new(ft.Refusal); !errors.As(err, &no) || no.Code != ft.RefusedBusy || !strings.Contains(no.Detail, why) {
				t.Errorf("%v: want it refused: %s", err, why)
			}
			w.wantMirror(t, "x", 1, why)
		}
		q := w.primary()
		q.Jobs["backup-vda-libvirt-1"] = &qemusim.Job{Status: "running"}
		err := w.suspend(t.Context(), t, time.Hour)
		delete(q.Jobs, "backup-vda-libvirt-1")
		refused(err, "backup-vda-libvirt-1")
		e := w.engine(t, "p")
		if !e.take(guestUUID) {
			t.Fatal("nothing works on the guest")
		}
		refused(e.Suspend(t.Context(), wire.SecondaryRef{Pair: "web", UUID: guestUUID}, ft.Suspension{Until: time.Now().Add(time.Hour)}), "being made or moved")
		w.freed = errors.New("no leader")
		if err := w.suspend(t.Context(), t, time.Hour); !errors.Is(err, w.freed) || !slices.Equal(written(q, 1), []int{1}) {
			t.Errorf("%v, copies %v: want the copy kept until the leader says that nobody starts it", err, written(q, 1))
		}
	})
}
