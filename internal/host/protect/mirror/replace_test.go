package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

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
					if len(written(q, disks)) == 0 {
						t.Errorf("before %s: no replica", command)
					}
				}
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err != nil {
					t.Fatal(err)
				}
				q.Before = nil
				wantMirror(t, w, "y", disks, "moved")
				if o := w.Hosts["y"].QEMU().Objects(); len(o) != 2 || len(q.Objects()) != 0 {
					t.Errorf("the replica has %v, the guest %v: want certificates, and who may connect, only on the replica's side", o, q.Objects())
				}
				if w.Hosts["x"].Dom() != nil || len(w.Hosts["x"].Images) > 0 {
					t.Errorf("the old host keeps %+v, %v", w.Hosts["x"].Dom(), w.Hosts["x"].Images)
				}
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("y", ""), false); err != nil {
					t.Fatal(err)
				}
				wantOrdinary(t, w, "ended")
				p := w.Hosts["p"].Dom()
				if w.Primary() != q || q.Run != "running" || p.Metadata() != nil || p.Config.Doc() != doc || !slices.Equal(q.Drives(), drives) || w.Hosts["y"].Dom() != nil {
					t.Errorf("after the end: %s, on %v, %s: want the guest as it was", q.Run, q.Drives(), p.Config.Doc())
				}
			})
		})
	}
}

// Whichever command to QEMU or call of the relay fails, is the last before the agent is stopped, or follows a crash of the relay: the
// guest runs, and a replica that misses its writes can never be started.
func TestNoStaleReplicaCanBeStarted(t *testing.T) {
	tier.Long(t)
	scsi := protecttest.MirrorShapes["by the I/O thread of a SCSI controller"]
	for name, tt := range map[string]struct {
		d        qemusim.Definition
		from, to ft.HostID
		away     bool // the replica on x was lost, and is brought up to date
	}{
		"protect":   {d: withVariables(1), to: "x"},
		"move":      {d: withVariables(2), from: "x", to: "y"},
		"resync":    {d: withVariables(1), to: "x", away: true},
		"unprotect": {d: withVariables(1), from: "x"},
		"protect, by the I/O thread of a SCSI controller":   {d: scsi, to: "x"},
		"unprotect, by the I/O thread of a SCSI controller": {d: scsi, from: "x"},
	} {
		t.Run(name, func(t *testing.T) {
			d := tt.d
			withEachFault(t, func(t *testing.T, f *fault) {
				w := protecttest.NewWorld(t, d)
				if tt.from != "" || tt.away {
					mustOrder(t, w, "", "x")
				}
				if tt.away {
					loseCopy(t, w)
				}
				keepConnected(t, w)
				ctx := f.arm(t, w, func() string { return staleReplica(w, len(d.Disks)) })
				_, err := w.Execute(ctx, t, protecttest.MirrorOrder(tt.from, tt.to), false)
				if f.disarm(); tt.from != "" && tt.to != "" && len(written(w.Primary(), len(d.Disks))) == 0 {
					t.Errorf("%v: %v: a move has left the guest without a replica", f, err)
				}
				finish(t, w, f, err, tt.from, tt.to, len(d.Disks))
			})
		})
	}
}

// finish gives an order again if it has failed, and checks the result.
func finish(t *testing.T, w *protecttest.World, f *fault, err error, from, to ft.HostID, disks int) {
	t.Helper()
	if s := f.wrong(); s != "" || w.Primary().Run != "running" {
		t.Errorf("%v: %v: the guest is %s; wrong: %q", f, err, w.Primary().Run, s)
	}
	if err != nil && (to != "" || w.Hosts["p"].Metadata() != nil) {
		if _, err2 := w.Execute(t.Context(), t, protecttest.MirrorOrder(from, to), true); err2 != nil {
			t.Errorf("%v: %v; given again: %v", f, err, err2)
		}
	}
	if to == "" {
		wantOrdinary(t, w, f.String())
		return
	}
	wantMirror(t, w, to, disks, f.String())
}

// The host of a replica learns that the replica is in sync only after the relay has made it required. The old replica is
// dropped only after the ledger has outdated it.
func TestTheOrderOfACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, protecttest.MirrorShapes["one disk"])
		var seen []string
		w.Hosts["p"].Relay().Before = func(method string) { seen = append(seen, fmt.Sprint(method, " with ", w.Over, " outdated")) }
		w.Told = func() error {
			seen = append(seen, fmt.Sprint("in sync, with ", written(w.Primary(), 1), " latched"))
			return nil
		}
		mustOrder(t, w, "x", "y")
		want := []string{"Attach with 0 outdated", "Join with 0 outdated", "Latch with 0 outdated", "in sync, with [1 2] latched", "Drop with 1 outdated", "Forget with 1 outdated"}
		if !slices.Equal(seen, want) {
			t.Errorf("got %q, want %q", seen, want)
		}
	})
}

// The host of a new replica is cut off just when it is told that the replica is in sync. The guest's writes wait until the replica is
// dropped, and that must not be before the ledger has outdated it. Its generation is never used again.
func TestANewReplicaIsLostWhileItsHostIsTold(t *testing.T) {
	for name, byRequire := range map[string]bool{"the latch releases it": true, "the order does": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
				p := w.Hosts["p"]
				p.Relay().Before = func(method string) {
					if method == "Drop" && w.Over != 1 {
						t.Error("it is released, and may be promoted")
					}
				}
				w.Told = func() error {
					if w.Cut["x"] = true; byRequire {
						dropLost(t, w, 1)
					}
					return &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}
				}
				_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false)
				if m := p.Metadata(); err == nil || len(written(w.Primary(), 1)) > 0 || m.State() != ft.Unprotected || m.Replication.Generation != 1 {
					t.Errorf("%v, writes go to %v, %+v: want the guest standalone after generation 1", err, written(w.Primary(), 1), m.Replication)
				}
			})
		})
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
		if def.Pair = nil; def.Doc() != withErrorPolicy(d).Doc() {
			t.Errorf("its definition is %s, want %s", def.Doc(), withErrorPolicy(d).Doc())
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
		b.Metadata.Mechanism = ft.MechanismMirror
		if _, err := w.Hosts["x"].Secondaries.Build(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		w.Hosts["x"].End(protecttest.GuestUUID)
		m := *b.Metadata.Replication
		m.State, b.Metadata.Replication = ft.ProtectionProtected, &m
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
			meta, m := *p.Metadata(), *p.Metadata().Replication
			m.Generation, m.State, m.Next, m.Peer, m.Ports, meta.Replication = 0, ft.ProtectionSeeding, "x", ft.Peer{}, ft.Ports{}, &m
			p.End(protecttest.GuestUUID)
			if err := errors.Join(p.SetPair(t.Context(), protecttest.GuestUUID, &meta), p.Start(t.Context(), protecttest.GuestUUID)); err != nil {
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

// asksToFence is called before a request to fence a replica.
type asksToFence struct {
	protect.Peers
	before func(at ft.HostID)
}

func (a asksToFence) OutdateSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	a.before(at)
	return a.Peers.OutdateSecondary(ctx, at, r)
}

// Once the new replica protects the guest, the watch looks after it, even if the old host does not answer for long.
func TestTheWatchContinuesWhileAnOldReplicaIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		e, asked := w.Engine(t, "p"), false
		held := func() bool { return e.Workers.Has(protecttest.GuestUUID, worker.Order) }
		e.Peers = asksToFence{e.Peers, func(at ft.HostID) {
			if asked = true; at != "x" || held() || w.Hosts["p"].Metadata().Replication.Peer.Host != "y" {
				t.Errorf("%s is asked, held: %v, with %+v", at, held(), w.Hosts["p"].Metadata().Replication)
			}
		}}
		err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("x", "y"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if err != nil || !asked || held() {
			t.Errorf("%v, asked %v, held: %v", err, asked, held())
		}
	})
}
