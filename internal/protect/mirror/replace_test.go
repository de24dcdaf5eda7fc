package mirror_test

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
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
	"ftagent/internal/protect/protecttest"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// written returns the generations of the replicas that receive each write of the guest.
func written(q *qemusim.QEMU, disks int) (all []int) {
	made := map[int]bool{}
	for _, node := range q.Nodes() {
		made[protect.GenerationOf(node, "nbd")] = true
	}
	delete(made, 0)
	for _, g := range slices.Sorted(maps.Keys(made)) {
		every, any := true, false
		for n := range disks {
			if all := protecttest.WritesTo(q, n); len(all) > 0 { // else the disk was detached
				every, any = every && slices.Contains(all, protect.Link{Generation: g}.Node(n)), true
			}
		}
		if every && any {
			all = append(all, g)
		}
	}
	return all
}

// staleReplica returns the name of a replica that could be started although the running guest writes without it, or an empty
// string. The world must be locked.
func staleReplica(w *protecttest.World, disks int) string {
	q := w.Primary()
	if q == nil || q.Run != "running" {
		return ""
	}
	for _, at := range []ft.HostID{"x", "y"} {
		d := w.Hosts[at].Dom()
		if d == nil || d.QEMU == nil || d.Metadata() == nil || d.Metadata().Role != ft.RoleSecondary {
			continue
		}
		m := d.Metadata().Replication
		if m.State == ft.ProtectionProtected && !m.Outdated && m.Generation > w.Over && !slices.Contains(written(q, disks), m.Generation) {
			return fmt.Sprintf("that of generation %d on %s", m.Generation, at)
		}
	}
	return ""
}

// wantMirror checks that the guest runs, and that each write goes to the replica on this host and to no other.
func wantMirror(t *testing.T, w *protecttest.World, at ft.HostID, disks int, what string) {
	t.Helper()
	q, d := w.Primary(), w.Hosts[at].Dom()
	if d == nil || d.QEMU == nil {
		t.Fatalf("%s: %s has no replica", what, at)
	}
	m, o := w.Hosts["p"].Metadata().Replication, d.Metadata().Replication
	if q.Run != "running" || d.QEMU.Run != "inmigrate" || m.State != ft.ProtectionProtected || o.State != ft.ProtectionProtected || o.Outdated || m.Peer.Host != at || m.Generation != o.Generation {
		t.Errorf("%s: guest %s, %+v; replica %s, %+v: want a pair", what, q.Run, m, d.QEMU.Run, o)
	}
	if all := written(q, disks); !slices.Equal(all, []int{m.Generation}) {
		t.Errorf("%s: writes go to generations %v, want %d alone", what, all, m.Generation)
	}
	for id := range q.Jobs {
		// If job-dismiss failed, the next move removes the job.
		if id != mirror.VariablesOf(protect.Link{Generation: m.Generation}) && !strings.Contains(what, "job-dismiss") {
			t.Errorf("%s: the job %s is left", what, id)
		}
	}
	if _, copied := q.Jobs[mirror.VariablesOf(protect.Link{Generation: m.Generation})]; copied != w.Hosts["p"].Dom().Definition().UEFI {
		t.Errorf("%s: the firmware's variables are copied: %v", what, copied)
	}
}

// A running guest gets a replica, the replica moves while there is always one, and finally the guest becomes an ordinary one
// again.
func TestMirrorMoveAndEnd(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.NewWorld(t, d)
				q, doc, drives, disks := w.Primary(), d.Doc(), w.Primary().Drives(), len(d.Disks)
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				wantMirror(t, w, "x", disks, "protected")
				q.Before = func(command string) {
					if q.Run == "running" && len(written(q, disks)) == 0 {
						t.Errorf("before %s: no replica", command)
					}
				}
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err != nil {
					t.Fatal(err)
				}
				q.Before = nil
				wantMirror(t, w, "y", disks, "moved")
				if o := w.Hosts["y"].QEMU().Objects(); len(o) != 2 || len(q.Objects()) != 1 {
					t.Errorf("the replica has %v, the guest %v: want certificates on both sides, and who may connect", o, q.Objects())
				}
				if w.Hosts["x"].Dom() != nil || len(w.Hosts["x"].Images) > 0 {
					t.Errorf("the old host keeps %+v, %v", w.Hosts["x"].Dom(), w.Hosts["x"].Images)
				}
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("y", ""), false); err != nil {
					t.Fatal(err)
				}
				p := w.Hosts["p"].Dom()
				if w.Primary() != q || q.Run != "running" || p.Metadata() != nil || p.Config.Doc() != doc || !slices.Equal(q.Drives(), drives) || w.Hosts["y"].Dom() != nil {
					t.Errorf("after the end: %s, on %v, %s: want the guest as it was", q.Run, q.Drives(), p.Config.Doc())
				}
			})
		})
	}
}

// Whichever QEMU command fails, or is the last before the agent is stopped: a replica that misses writes of the guest can
// never be started.
//
//test:long
func TestNoStaleReplicaCanBeStarted(t *testing.T) {
	for _, name := range []string{"by vhost, several disks", "by the I/O thread of a SCSI controller"} {
		t.Run(name, func(t *testing.T) { noStaleCopyCanBeStarted(t, protecttest.MirrorShapes[name]) })
	}
}

func noStaleCopyCanBeStarted(t *testing.T, d qemusim.Definition) {
	t.Helper()
	disks := len(d.Disks)
	for i, o := range []ft.Order{protecttest.MirrorOrder("", "x"), protecttest.MirrorOrder("x", "y"), protecttest.MirrorOrder("x", ""), protecttest.MirrorOrder("", "x")} {
		away := i == 3 // the replica on x was disconnected, and is brought up to date
		for _, stopped := range []bool{false, true} {
			for n, more := 0, true; more; n++ {
				synctest.Test(t, func(t *testing.T) {
					w := protecttest.NewWorld(t, d)
					if o.Move.From != "" || away {
						if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
							t.Fatal(err)
						}
					}
					if away {
						loseCopy(t, w)
					}
					q := w.Primary()
					ctx, kill := context.WithCancel(t.Context())
					defer kill()
					i, name := 0, ""
					what := func() string {
						return fmt.Sprintf("%s -> %s, stopped %v, command %d (%s)", o.Move.From, o.Move.To, stopped, n, name)
					}
					breaks := protecttest.Breaking(q, n, stopped, kill, &i, &name)
					q.Before = func(command string) {
						if s := staleReplica(w, disks); s != "" {
							t.Errorf("%s: before %s a stale replica could be started: %s", what(), command, s)
						}
						if qemusim.Changes(command) {
							breaks(command)
						}
					}
					_, err := w.Execute(ctx, t, o, false)
					more = i > n
					q.Fail = map[string]string{}
					if s := staleReplica(w, disks); s != "" || q.Run != "running" {
						t.Errorf("%s: %v: the guest is %s; a stale replica could be started: %q", what(), err, q.Run, s)
					}
					again := o
					if m := w.Hosts["p"].Metadata(); m != nil && m.Replication.State == ft.ProtectionUnprotected && o.Move.To != "" {
						again = protecttest.MirrorOrder("", o.Move.To)
					}
					if m := w.Hosts["p"].Metadata(); err != nil && (m != nil || o.Move.To != "") {
						if _, err := w.Execute(t.Context(), t, again, true); err != nil {
							t.Errorf("%s: %v; given again: %v", what(), name, err)
						}
					}
					if o.Move.To != "" {
						wantMirror(t, w, o.Move.To, disks, what())
					}
				})
			}
		}
	}
}

// An old replica that may still be started receives all writes until the leader says that nobody will start it.
func TestNoReplicaIsLeftWithoutARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		w.Freed = errors.New("no leader")
		for _, to := range []ft.HostID{"y", ""} {
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", to), false); !errors.Is(err, w.Freed) {
				t.Errorf("to %q: %v, want the leader's silence", to, err)
			}
			wantMirror(t, w, "x", 1, "without a word")
		}
	})
}

// The host of a new replica is cut off just when it has been told that the replica is complete. The guest's writes wait for the replica then, and
// the leader must rule it out before they fail.
func TestANewReplicaIsOutdatedBeforeWritesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		e := w.Engine(t, "p")
		e.Settings.FenceAfter = 10 * time.Second
		began := time.Time{}
		w.Told = func() error {
			w.Mu.Lock()
			defer w.Mu.Unlock()
			if w.Cut["x"] = true; began.IsZero() {
				began = time.Now()
			}
			return &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}
		}
		err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("", "x"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if took := time.Since(began); err == nil || w.Over != 1 || took > e.Settings.FenceAfter {
			t.Errorf("%v; after %v replicas up to generation %d are ruled out: want 1, within %v", err, took, w.Over, e.Settings.FenceAfter)
		}
	})
}

// When its host is asked to promote a replica, the guest starts with the definition of its user.
func TestReplicaTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := protecttest.MirrorShapes["by vhost, several disks"]
		w := protecttest.NewWorld(t, d)
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		x := w.Hosts["x"]
		r := wire.SecondaryRef{Term: 3, By: "lead", Pair: "web", UUID: protecttest.GuestUUID, Generation: 1}
		if err := x.Secondaries.Promote(t.Context(), r, protecttest.Lease()); err != nil {
			t.Fatal(err)
		}
		if err := x.Secondaries.Promote(t.Context(), r, protecttest.Lease()); err != nil {
			t.Errorf("asked again: %v", err)
		}
		q, m := x.QEMU(), x.Metadata()
		if q.Run != "running" || m.Role != ft.RolePrimary || m.Mechanism != ft.MechanismMirror || !strings.HasPrefix(strings.Join(q.Drives(), " "), "libvirt-") {
			t.Errorf("%s, %+v, on %v: want the guest, on its own disks", q.Run, m, q.Drives())
		}
		def := *x.Dom().Config
		if def.Pair = nil; def.Doc() != d.Doc() {
			t.Errorf("its definition is %s, want %s", def.Doc(), d.Doc())
		}
	})
}

// If a replica is missing, or its process died before its host was told that it is complete, no new replica may be made and
// declared complete: it would be empty, and could be started.
func TestNoEmptyReplicaIsInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := protecttest.MirrorShapes["one disk"]
		w := protecttest.NewWorld(t, d)
		b := protecttest.BuildRequest(d, 1)
		b.Mark.Mechanism = ft.MechanismMirror
		if _, err := w.Hosts["x"].Secondaries.Build(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		w.Hosts["x"].End(protecttest.GuestUUID)
		m := *b.Mark.Replication
		m.State, b.Mark.Replication = ft.ProtectionProtected, &m
		for _, at := range []ft.HostID{"x", "y"} {
			h := w.Hosts[at]
			_, err := h.Secondaries.Build(t.Context(), b)
			if no := new(ft.Refusal); !errors.As(err, &no) || h.Dom() != nil && h.Metadata().Replication.State == ft.ProtectionProtected {
				t.Errorf("%s: %v, %+v: want it refused, and nothing that could be started", at, err, h.Dom())
			}
		}
	})
}

// An order has failed when its replica was already written to, and nobody could confirm that the replica is never started. The
// next order is for another host, and takes the guest there.
func TestAReplicaThatAFailedOrderHasLeft(t *testing.T) {
	for _, from := range []ft.HostID{"", "y"} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
			if from != "" {
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", from), false); err != nil {
					t.Fatal(err)
				}
			}
			w.Freed = errors.New("no leader")
			w.Told = func() error {
				w.Cut["x"] = true
				return errors.New("no route to host")
			}
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder(from, "x"), false); !errors.Is(err, w.Freed) {
				t.Fatalf("%v, want the leader's silence", err)
			}
			w.Freed, w.Told = nil, nil
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder(from, "y"), false); err != nil {
				t.Fatal(err)
			}
			wantMirror(t, w, "y", 1, "ordered to another host")
			if s := staleReplica(w, 1); s != "" {
				t.Errorf("a stale replica could be started: %s", s)
			}
		})
	}
}

// The guest's host crashed after a new replica was declared complete, and before the guest's own metadata said so. That replica
// lacks what the guest writes after its restart.
func TestAReplicaThatItsGuestDoesNotKnow(t *testing.T) {
	for _, cut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			p := w.Hosts["p"]
			mark, m := *p.Metadata(), *p.Metadata().Replication
			m.Generation, m.State, m.Next, m.Peer, m.Ports, mark.Replication = 0, ft.ProtectionSeeding, "x", ft.Peer{}, ft.Ports{}, &m
			p.End(protecttest.GuestUUID)
			if err := errors.Join(p.SetPair(t.Context(), protecttest.GuestUUID, &mark), p.Start(t.Context(), protecttest.GuestUUID)); err != nil {
				t.Fatal(err)
			}
			w.Cut["x"] = cut
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "y"), false); err != nil {
				t.Fatal(err)
			}
			wantMirror(t, w, "y", 1, "after a crash")
			if x := w.Hosts["x"].Dom(); x != nil && !x.Metadata().Replication.Outdated && x.Metadata().Replication.Generation > w.Over {
				t.Errorf("cut off %v: the replica on x could be started: %+v", cut, x.Metadata().Replication)
			}
		})
	}
}

// A write to the replica fails, because its pool is full. The guest believes that the write is done, so it is paused until the
// leader has confirmed that nobody starts the replica.
func TestAGuestIsPausedWhileItsReplicaLacksAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		leaderless := time.Now().Add(8 * time.Second)
		asked := 0
		run := func() string {
			w.Lock()
			defer w.Unlock()
			return w.Primary().Run
		}
		watch, err := protect.NewWatch(protect.WatchOptions{
			Drivers:    protecttest.Bare(mirror.Options{Connections: func(string, int) ([]uint64, error) { return []uint64{1}, nil }}),
			Hypervisor: w.Hosts["p"], Settings: protect.Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, HoldWrites: 30 * time.Second},
			ReleaseSecondary: func(context.Context, string, ft.PairMark) error {
				if asked++; run() != "paused" {
					t.Errorf("question %d to the leader: the guest is %s", asked, run())
				}
				if time.Now().Before(leaderless) {
					return errors.New("no leader")
				}
				return nil
			},
			Vouches: func(context.Context, ft.HostID, string) bool { return true }, Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- watch.Run(ctx) }()
		time.Sleep(4500 * time.Millisecond)
		w.Lock()
		w.Primary().Emit("QUORUM_REPORT_BAD", `{"node-name":"nbd1","type":"write","error":"No space left on device"}`)
		w.Unlock()
		time.Sleep(10 * time.Millisecond)
		if is := run(); is != "paused" {
			t.Errorf("at once: %s", is)
		}
		time.Sleep(10 * time.Second)
		cancel()
		<-done
		if p := w.Hosts["p"].Dom(); asked < 2 || p.QEMU.Run != "running" || p.Metadata().Replication.State != ft.ProtectionUnprotected {
			t.Errorf("asked %d times, then %s, %v: want a guest that serves alone", asked, p.QEMU.Run, p.Metadata().Replication.State)
		}
	})
}

// asksToFence is called before a request to fence a replica.
type asksToFence struct {
	*protecttest.World
	before func(at ft.HostID)
}

func (w asksToFence) OutdateSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	w.before(at)
	return w.World.OutdateSecondary(ctx, at, r)
}

// Once the new replica protects the guest, the watch looks after it, even if the old host does not answer for long.
func TestTheWatchContinuesWhileAnOldReplicaIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		e, held, asked := w.Engine(t, "p"), 0, false
		e.Hold = func(string) func() { held++; return func() { held-- } }
		e.Peers = asksToFence{w, func(at ft.HostID) {
			if asked = true; at != "x" || held > 0 || w.Hosts["p"].Metadata().Replication.Peer.Host != "y" {
				t.Errorf("%s is asked, held %d times, with %+v", at, held, w.Hosts["p"].Metadata().Replication)
			}
		}}
		err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("x", "y"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if err != nil || !asked || held != 0 {
			t.Errorf("%v, asked %v, held %d times", err, asked, held)
		}
	})
}
