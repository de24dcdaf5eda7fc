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

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
	"ftagent/internal/qmp"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// mirrorShapes are guests that can be mirrored. Their packets may use vhost.
var mirrorShapes = map[string]qemusim.Definition{
	"one disk": qemusim.Ordinary(guestUUID, "web", 1, 1),
	"by an I/O thread": func() qemusim.Definition {
		d := qemusim.Ordinary(guestUUID, "web", 1, 1)
		d.Threads = true
		return d
	}(),
	"by the I/O thread of a SCSI controller": func() qemusim.Definition {
		d := qemusim.Ordinary(guestUUID, "web", 2, 1)
		d.Pinned = true
		return d
	}(),
	"by vhost, several disks": func() qemusim.Definition {
		d := qemusim.Ordinary(guestUUID, "web", 3, 1)
		d.NICs[0].VHost, d.UEFI = true, true
		return d
	}(),
}

func mirrorOrder(from, to ft.HostID) ft.Order {
	o := coloOrder(from, to)
	o.Pair.Mechanism = ft.MechanismMirror
	return o
}

// written returns the generations of the copies that receive each write of the guest.
func written(q *qemusim.QEMU, disks int) (all []int) {
	made := map[int]bool{}
	for _, node := range q.Nodes() {
		made[generationOf(node, "nbd")] = true
	}
	delete(made, 0)
	for _, g := range slices.Sorted(maps.Keys(made)) {
		every, any := true, false
		for n := range disks {
			if all := writesTo(q, n); len(all) > 0 { // else the disk was detached
				every, any = every && slices.Contains(all, Link{Generation: g}.node(n)), true
			}
		}
		if every && any {
			all = append(all, g)
		}
	}
	return all
}

// stale returns the name of a copy that could be started although the running guest writes without it, or an empty
// string. The world must be locked.
func (w *world) stale(disks int) string {
	q := w.primary()
	if q == nil || q.Run != "running" {
		return ""
	}
	for _, at := range []ft.HostID{"x", "y"} {
		d := w.hosts[at].dom()
		if d == nil || d.QEMU == nil || d.Mark() == nil || d.Mark().Role != ft.RoleSecondary {
			continue
		}
		m := d.Mark().Replication
		if m.State == ft.ProtectionProtected && !m.Outdated && m.Generation > w.over && !slices.Contains(written(q, disks), m.Generation) {
			return fmt.Sprintf("that of generation %d on %s", m.Generation, at)
		}
	}
	return ""
}

// wantMirror checks that the guest runs, and that each write goes to the copy on this host and to no other.
func (w *world) wantMirror(t *testing.T, at ft.HostID, disks int, what string) {
	t.Helper()
	q, d := w.primary(), w.hosts[at].dom()
	if d == nil || d.QEMU == nil {
		t.Fatalf("%s: %s has no copy", what, at)
	}
	m, o := w.hosts["p"].mark().Replication, d.Mark().Replication
	if q.Run != "running" || d.QEMU.Run != "inmigrate" || m.State != ft.ProtectionProtected || o.State != ft.ProtectionProtected || o.Outdated || m.Peer.Host != at || m.Generation != o.Generation {
		t.Errorf("%s: guest %s, %+v; copy %s, %+v: want a pair", what, q.Run, m, d.QEMU.Run, o)
	}
	if all := written(q, disks); !slices.Equal(all, []int{m.Generation}) {
		t.Errorf("%s: writes go to generations %v, want %d alone", what, all, m.Generation)
	}
	for id := range q.Jobs {
		// If job-dismiss failed, the next move removes the job.
		if id != (Link{Generation: m.Generation}).vars() && !strings.Contains(what, "job-dismiss") {
			t.Errorf("%s: the job %s is left", what, id)
		}
	}
	if _, copied := q.Jobs[Link{Generation: m.Generation}.vars()]; copied != w.hosts["p"].dom().Definition().UEFI {
		t.Errorf("%s: the firmware's variables are copied: %v", what, copied)
	}
}

// A running guest gets a copy, the copy moves while there is always one, and finally the guest becomes an ordinary one
// again.
func TestMirrorMoveAndEnd(t *testing.T) {
	for name, d := range mirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, d)
				q, doc, drives, disks := w.primary(), d.Doc(), w.primary().Drives(), len(d.Disks)
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				w.wantMirror(t, "x", disks, "protected")
				q.Before = func(command string) {
					if q.Run == "running" && len(written(q, disks)) == 0 {
						t.Errorf("before %s: no copy", command)
					}
				}
				if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), false); err != nil {
					t.Fatal(err)
				}
				q.Before = nil
				w.wantMirror(t, "y", disks, "moved")
				if o := w.hosts["y"].qemu().Objects(); len(o) != 2 || len(q.Objects()) != 1 {
					t.Errorf("the copy has %v, the guest %v: want certificates on both sides, and who may connect", o, q.Objects())
				}
				if w.hosts["x"].dom() != nil || len(w.hosts["x"].Images) > 0 {
					t.Errorf("the old host keeps %+v, %v", w.hosts["x"].dom(), w.hosts["x"].Images)
				}
				if _, err := w.carry(t.Context(), t, mirrorOrder("y", ""), false); err != nil {
					t.Fatal(err)
				}
				p := w.hosts["p"].dom()
				if w.primary() != q || q.Run != "running" || p.Mark() != nil || p.Config.Doc() != doc || !slices.Equal(q.Drives(), drives) || w.hosts["y"].dom() != nil {
					t.Errorf("after the end: %s, on %v, %s: want the guest as it was", q.Run, q.Drives(), p.Config.Doc())
				}
			})
		})
	}
}

// Whichever QEMU command fails, or is the last before the agent is stopped: a copy that misses writes of the guest can
// never be started.
//
//test:long
func TestNoStaleCopyCanBeStarted(t *testing.T) {
	for _, name := range []string{"by vhost, several disks", "by the I/O thread of a SCSI controller"} {
		t.Run(name, func(t *testing.T) { noStaleCopyCanBeStarted(t, mirrorShapes[name]) })
	}
}

func noStaleCopyCanBeStarted(t *testing.T, d qemusim.Definition) {
	t.Helper()
	disks := len(d.Disks)
	for i, o := range []ft.Order{mirrorOrder("", "x"), mirrorOrder("x", "y"), mirrorOrder("x", ""), mirrorOrder("", "x")} {
		away := i == 3 // the copy on x was disconnected, and is brought up to date
		for _, stopped := range []bool{false, true} {
			for n, more := 0, true; more; n++ {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t, d)
					if o.Move.From != "" || away {
						if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
							t.Fatal(err)
						}
					}
					if away {
						w.loseCopy(t)
					}
					q := w.primary()
					ctx, kill := context.WithCancel(t.Context())
					defer kill()
					i, name := 0, ""
					what := func() string {
						return fmt.Sprintf("%s -> %s, stopped %v, command %d (%s)", o.Move.From, o.Move.To, stopped, n, name)
					}
					breaks := breaking(q, n, stopped, kill, &i, &name)
					q.Before = func(command string) {
						if s := w.stale(disks); s != "" {
							t.Errorf("%s: before %s a stale copy could be started: %s", what(), command, s)
						}
						if qemusim.Changes(command) {
							breaks(command)
						}
					}
					_, err := w.carry(ctx, t, o, false)
					more = i > n
					q.Fail = map[string]string{}
					if s := w.stale(disks); s != "" || q.Run != "running" {
						t.Errorf("%s: %v: the guest is %s; a stale copy could be started: %q", what(), err, q.Run, s)
					}
					again := o
					if m := w.hosts["p"].mark(); m != nil && m.Replication.State == ft.ProtectionUnprotected && o.Move.To != "" {
						again = mirrorOrder("", o.Move.To)
					}
					if m := w.hosts["p"].mark(); err != nil && (m != nil || o.Move.To != "") {
						if _, err := w.carry(t.Context(), t, again, true); err != nil {
							t.Errorf("%s: %v; given again: %v", what(), name, err)
						}
					}
					if o.Move.To != "" {
						w.wantMirror(t, o.Move.To, disks, what())
					}
				})
			}
		}
	}
}

// An old copy that may still be started receives all writes until the leader says that nobody will start it.
func TestNoCopyIsLeftWithoutAWord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.freed = errors.New("no leader")
		for _, to := range []ft.HostID{"y", ""} {
			if _, err := w.carry(t.Context(), t, mirrorOrder("x", to), false); !errors.Is(err, w.freed) {
				t.Errorf("to %q: %v, want the leader's silence", to, err)
			}
			w.wantMirror(t, "x", 1, "without a word")
		}
	})
}

// The host of a new copy is cut off just when it has been told that the copy is complete. The guest's writes wait for the copy then, and
// the leader must rule it out before they fail.
func TestANewCopyIsDisownedBeforeWritesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		e := w.engine(t, "p")
		e.o.Settings.FenceAfter = 10 * time.Second
		began := time.Time{}
		w.told = func() error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.cut["x"] = true; began.IsZero() {
				began = time.Now()
			}
			return &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}
		}
		err := e.Carry(t.Context(), mirrorOrder("", "x"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if took := time.Since(began); err == nil || w.over != 1 || took > e.o.Settings.FenceAfter {
			t.Errorf("%v; after %v copies up to generation %d are ruled out: want 1, within %v", err, took, w.over, e.o.Settings.FenceAfter)
		}
	})
}

// When its host is asked to promote a copy, the guest starts with the definition of its user.
func TestCopyTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := mirrorShapes["by vhost, several disks"]
		w := newWorld(t, d)
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		x := w.hosts["x"]
		r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: guestUUID, Generation: 1}
		if err := x.halves.Promote(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		if err := x.halves.Promote(t.Context(), r); err != nil {
			t.Errorf("asked again: %v", err)
		}
		q, m := x.qemu(), x.mark()
		if q.Run != "running" || m.Role != ft.RolePrimary || m.Mechanism != ft.MechanismMirror || !strings.HasPrefix(strings.Join(q.Drives(), " "), "libvirt-") {
			t.Errorf("%s, %+v, on %v: want the guest, on its own disks", q.Run, m, q.Drives())
		}
		def := *x.dom().Config
		if def.Pair = nil; def.Doc() != d.Doc() {
			t.Errorf("its definition is %s, want %s", def.Doc(), d.Doc())
		}
	})
}

// If a copy is missing, or its process died before its host was told that it is complete, no new copy may be made and
// declared complete: it would be empty, and could be started.
func TestNoEmptyCopyIsWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := mirrorShapes["one disk"]
		w := newWorld(t, d)
		b := buildRequest(d, 1)
		b.Mark.Mechanism = ft.MechanismMirror
		if _, err := w.hosts["x"].halves.Build(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		w.hosts["x"].End(guestUUID)
		m := *b.Mark.Replication
		m.State, b.Mark.Replication = ft.ProtectionProtected, &m
		for _, at := range []ft.HostID{"x", "y"} {
			h := w.hosts[at]
			_, err := h.halves.Build(t.Context(), b)
			if no := new(ft.Refusal); !errors.As(err, &no) || h.dom() != nil && h.mark().Replication.State == ft.ProtectionProtected {
				t.Errorf("%s: %v, %+v: want it refused, and nothing that could be started", at, err, h.dom())
			}
		}
	})
}

// Failed writes to an old copy that is being left say nothing about the new one.
func TestAnOldCopyIsNotHeard(t *testing.T) {
	now := time.Now()
	mark := func(generation int) ft.PairMark {
		return ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: generation, State: ft.ProtectionProtected}}
	}
	bad := func(node string) qmp.Event {
		return qmp.Event{Event: "QUORUM_REPORT_BAD", Data: []byte(`{"node-name":"` + node + `","error":"Input/output error"}`)}
	}
	v := &Health{}
	v.Marked(mark(1))
	v.Poll(now, State{Run: "running", Running: true, Mode: "primary"})
	v.Event(now, bad("nbd1"))
	if v.Lost(now, 0) == "" {
		t.Error("writes to its copy fail: want it left")
	}
	v.Marked(mark(2))
	v.Event(now, bad("nbd1"))
	if why := v.Lost(now, 0); why != "" {
		t.Errorf("the new copy is left: %s", why)
	}
	if v.Event(now, bad("nbd2.1")); v.Lost(now, 0) == "" {
		t.Error("writes to the copy of its second disk fail: want it left")
	}
}

// Writes may be waiting from the first sign of trouble until the copy is known to be well again. This includes the time
// when nobody can tell, and a restart of the copy's process.
func TestHowLongWritesMayWait(t *testing.T) {
	at := time.Now()
	v := Health{Role: ft.RolePrimary, Mirror: true}
	for n, tt := range []struct {
		do    func(now time.Time)
		known bool
		want  time.Duration
	}{
		{func(time.Time) {}, true, 0},
		{func(now time.Time) { v.Hung(now, true) }, true, silentAfter}, // it has not answered for that long
		{func(time.Time) {}, false, silentAfter + time.Second},
		{func(now time.Time) { v.Hung(now, false); v.Closed(now, true) }, true, silentAfter + 2*time.Second},
		{func(now time.Time) { v.Renewed(now) }, true, silentAfter + 3*time.Second},
		{func(now time.Time) { v.Closed(now, false) }, false, silentAfter + 4*time.Second},
		{func(time.Time) {}, true, 0},
	} {
		now := at.Add(time.Duration(n) * time.Second)
		tt.do(now)
		v.Waits(now, tt.known)
		if got := v.Judge(now, time.Second).Apart; got != tt.want {
			t.Errorf("after %d s writes may have waited for %v, want %v", n, got, tt.want)
		}
	}
}

// The network is back, so the copy seems well. But its process had begun to hang before that, and the writes have waited all along.
func TestACopyThatHangsWhenTheNetworkIsBack(t *testing.T) {
	at := time.Now()
	v := Health{Role: ft.RolePrimary, Mirror: true}
	for s := range 30 {
		now := at.Add(time.Duration(s) * time.Second)
		v.Silence(now, s < 10)
		v.Hung(now, s >= 14 && s < 15 || s >= 28)
		v.Waits(now, true)
		want := map[int]time.Duration{9: 9 * time.Second, 10: 0, 14: 14 * time.Second, 15: 0, 28: silentAfter}
		if got, is := v.waited(now), want[s]; (is > 0 || s == 10 || s == 15) && got != is {
			t.Errorf("after %d s writes may have waited for %v, want %v", s, got, is)
		}
	}
}

// A copy that has one trouble after another is left before the guest must be halted because of it.
func TestACopyWithManyTroublesIsLeft(t *testing.T) {
	begin := time.Now()
	v := Health{}
	v.Marked(ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}})
	late := Settings{FenceAfter: 10 * time.Second}.leaveAfter()
	for s := range 10 {
		now := begin.Add(time.Duration(s) * time.Second)
		v.Poll(now, State{Run: "running", Running: true, Mode: "primary"})
		v.Silence(now, s < 3)
		v.Hung(now, s >= 3 && s < 6)
		v.Closed(now, s >= 6)
		v.Waits(now, true)
		if why := v.Lost(now, late); (why != "") != (s >= 7) {
			t.Errorf("after %d s: %q, want it left after 7 s", s, why)
		}
	}
}

// If the guest's own disk fails to write, this is reported while the guest is paused because of it, and for some time
// after an error.
func TestOwnDiskThatFails(t *testing.T) {
	now := time.Now()
	mark := ft.PairMark{Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	v := &Health{}
	v.Marked(mark)
	v.Poll(now, State{Run: "running", Running: true, Mode: "primary"})
	bad := func(kind, node string) {
		v.Event(now, qmp.Event{Event: "QUORUM_REPORT_BAD", Data: []byte(`{"type":"` + kind + `","node-name":"` + node + `","error":"No space left on device"}`)})
	}
	bad("read", "libvirt-1-format") // the copy serves the read
	bad("write", "nbd0")            // an old copy
	if h := v.Judge(now, 0); h.OwnDisk != "" {
		t.Errorf("%+v", h)
	}
	bad("write", "libvirt-1-format")
	if h := v.Judge(now, 0); h.OwnDisk != "No space left on device" {
		t.Errorf("%+v", h)
	}
	if why := v.Lost(now, 0); why != "" {
		t.Errorf("its copy, which is well, is left: %s", why)
	}
	gone := mark
	gone.Role = ft.RoleSecondary
	if v.Marked(gone); v.Judge(now, 0).OwnDisk != "" {
		t.Error("the guest has gone to its copy, and its old disk is told")
	}
	v.Marked(mark)
	later := now.Add(ownFor)
	v.Poll(later, State{Run: "io-error", Mode: "primary"})
	if h := v.Judge(later, 0); h.OwnDisk == "" {
		t.Errorf("while it stands: %+v", h)
	}
	v.Poll(later, State{Run: "running", Running: true, Mode: "primary"})
	if h := v.Judge(later, 0); h.OwnDisk != "" {
		t.Errorf("after it went on: %+v", h)
	}
	mark.Replication = &ft.Replication{Generation: 2, State: ft.ProtectionProtected}
	v.Marked(mark)
	if h := v.Judge(now, 0); h.OwnDisk != "" {
		t.Errorf("with a new copy: %+v", h)
	}
}

// An order has failed when its copy was already written to, and nobody could confirm that the copy is never started. The
// next order is for another host, and takes the guest there.
func TestACopyThatAFailedOrderHasLeft(t *testing.T) {
	for _, from := range []ft.HostID{"", "y"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, mirrorShapes["one disk"])
			if from != "" {
				if _, err := w.carry(t.Context(), t, mirrorOrder("", from), false); err != nil {
					t.Fatal(err)
				}
			}
			w.freed = errors.New("no leader")
			w.told = func() error {
				w.cut["x"] = true
				return errors.New("no route to host")
			}
			if _, err := w.carry(t.Context(), t, mirrorOrder(from, "x"), false); !errors.Is(err, w.freed) {
				t.Fatalf("%v, want the leader's silence", err)
			}
			w.freed, w.told = nil, nil
			if _, err := w.carry(t.Context(), t, mirrorOrder(from, "y"), false); err != nil {
				t.Fatal(err)
			}
			w.wantMirror(t, "y", 1, "ordered to another host")
			if s := w.stale(1); s != "" {
				t.Errorf("a stale copy could be started: %s", s)
			}
		})
	}
}

// The guest's host crashed after a new copy was declared complete, and before the guest's own metadata said so. That copy
// lacks what the guest writes after its restart.
func TestACopyThatItsGuestDoesNotKnow(t *testing.T) {
	for _, cut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, mirrorShapes["one disk"])
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			p := w.hosts["p"]
			mark, m := *p.mark(), *p.mark().Replication
			m.Generation, m.State, m.Next, m.Peer, m.Ports, mark.Replication = 0, ft.ProtectionSeeding, "x", ft.Peer{}, ft.Ports{}, &m
			p.End(guestUUID)
			if err := errors.Join(p.SetPair(t.Context(), guestUUID, &mark), p.Start(t.Context(), guestUUID)); err != nil {
				t.Fatal(err)
			}
			w.cut["x"] = cut
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "y"), false); err != nil {
				t.Fatal(err)
			}
			w.wantMirror(t, "y", 1, "after a crash")
			if x := w.hosts["x"].dom(); x != nil && !x.Mark().Replication.Outdated && x.Mark().Replication.Generation > w.over {
				t.Errorf("cut off %v: the copy on x could be started: %+v", cut, x.Mark().Replication)
			}
		})
	}
}

// A guest that has just gone on where its copy was still has the verdict about that copy. To report it as alone would end
// its new copy.
func TestAGuestThatHasChangedPlacesIsNotAlone(t *testing.T) {
	const late = 7 * time.Second
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	mark := func(r ft.Role) *ft.PairMark {
		return &ft.PairMark{Name: "web", Role: r, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	}
	var v Health
	var w lease.Lease
	v.Marked(*mark(ft.RoleSecondary))
	v.Poll(now, State{Run: "running", Running: true, Mode: "none"}) // its mark is written last
	_ = v.Judge(now, late)
	v.Marked(*mark(ft.RolePrimary))
	for s := range 5 { // for so long QEMU is not asked again
		h := v.Judge(now.Add(time.Duration(s)*time.Second), late)
		g := ft.Guest{UUID: "u", State: ft.GuestRunning, Health: &h, Pair: mark(ft.RolePrimary)}
		if d := w.Next(lease.Observation{Guest: g, FenceAfter: 10 * time.Second}); d == lease.ActionRelease {
			t.Fatalf("after %d s it is reported as alone: %+v", s, h)
		} else if d == lease.ActionRequest {
			w.Grant(w.Request("a", "u", *g.Pair, d), ft.ServeRecord{})
		}
	}
	v.Poll(now.Add(5*time.Second), State{Run: "running", Running: true, Mode: "primary", Generation: 1})
	if h := v.Judge(now.Add(5*time.Second), late); h.Protection != ft.ProtectionProtected {
		t.Errorf("%+v, want protected", h)
	}
}

// A write to the copy fails, because its pool is full. The guest believes that the write is done, so it stands until the
// leader has confirmed that nobody starts the copy.
func TestAGuestStandsWhileItsCopyLacksAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		leaderless := time.Now().Add(8 * time.Second)
		asked := 0
		run := func() string {
			w.Lock()
			defer w.Unlock()
			return w.primary().Run
		}
		watch, err := NewWatch(WatchOptions{
			Hypervisor: w.hosts["p"], Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, HoldWrites: 30 * time.Second},
			Free: func(context.Context, string, ft.PairMark) error {
				if asked++; run() != "paused" {
					t.Errorf("question %d to the leader: the guest is %s", asked, run())
				}
				if time.Now().Before(leaderless) {
					return errors.New("no leader")
				}
				return nil
			},
			Connections: func(string, int) ([]uint64, error) { return []uint64{1}, nil },
			Vouches:     func(context.Context, ft.HostID, string) bool { return true }, Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- watch.Run(ctx) }()
		time.Sleep(4500 * time.Millisecond)
		w.Lock()
		w.primary().Emit("QUORUM_REPORT_BAD", `{"node-name":"nbd1","type":"write","error":"No space left on device"}`)
		w.Unlock()
		time.Sleep(10 * time.Millisecond)
		if is := run(); is != "paused" {
			t.Errorf("at once: %s", is)
		}
		time.Sleep(10 * time.Second)
		cancel()
		<-done
		if p := w.hosts["p"].dom(); asked < 2 || p.QEMU.Run != "running" || p.Mark().Replication.State != ft.ProtectionUnprotected {
			t.Errorf("asked %d times, then %s, %v: want a guest that serves alone", asked, p.QEMU.Run, p.Mark().Replication.State)
		}
	})
}

// asksToFence is called before a request to fence a secondary.
type asksToFence struct {
	*world
	before func(at ft.HostID)
}

func (w asksToFence) FenceSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	w.before(at)
	return w.world.FenceSecondary(ctx, at, r)
}

// Once the new copy protects the guest, the watch looks after it, even if the old host does not answer for long.
func TestTheWatchGoesOnWhileAnOldCopyIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		e, held, asked := w.engine(t, "p"), 0, false
		e.o.Hold = func(string) func() { held++; return func() { held-- } }
		e.o.Peers = asksToFence{w, func(at ft.HostID) {
			if asked = true; at != "x" || held > 0 || w.hosts["p"].mark().Replication.Peer.Host != "y" {
				t.Errorf("%s is asked, held %d times, with %+v", at, held, w.hosts["p"].mark().Replication)
			}
		}}
		err := e.Carry(t.Context(), mirrorOrder("x", "y"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if err != nil || !asked || held != 0 {
			t.Errorf("%v, asked %v, held %d times", err, asked, held)
		}
	})
}
