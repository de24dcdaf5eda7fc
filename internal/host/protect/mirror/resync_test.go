package mirror_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// A new replica that misses a write before it becomes required is removed, and the old replica stays in use.
func TestANewReplicaMissesAWrite(t *testing.T) {
	for _, at := range []string{"transaction", "job-dismiss", "Latch"} {
		t.Run("before "+at, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := withReplica(t, qemusim.Ordinary(protecttest.GuestUUID, "web", 1, 1))
				full := func(step string) {
					if y := w.Hosts["y"].Dom(); step == at && y != nil {
						y.QEMU.DiskError = "No space left on device"
					}
				}
				w.Primary().Before, w.Hosts["p"].Relay().Before = full, full
				_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false)
				if err == nil || !strings.Contains(err.Error(), "No space left") || w.Hosts["y"].Dom() != nil {
					t.Errorf("%v, and y has %+v: want the reason, and nothing left", err, w.Hosts["y"].Dom())
				}
				if no, refused := errors.AsType[*ft.Refusal](err); !refused || no.Code != ft.RefusedDisk {
					t.Errorf("got %#v, want a refusal that sends the replica elsewhere", err)
				}
				wantMirror(t, w, "x", 1, "rolled back")
			})
		})
	}
}

// After a crash only a limited number of generations is outdated, so no replica gets one beyond these, however many orders fail.
func TestGenerationsStayWithinReach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, protecttest.MirrorShapes["one disk"])
		p := w.Hosts["p"]
		if err := p.Relay().Drop(t.Context(), protecttest.GuestUUID, 1+ft.UnseenGenerations); err != nil { // the last that was rolled back
			t.Fatal(err)
		}
		e := w.Engine(t, "p")
		err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("x", "y"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if protecttest.WantCode(t, err, ft.RefusedBusy); e.ShortfallOf(p.Described(t)).Useless == "" {
			t.Error("the guest does not ask for the resync after which it can count on")
		}
		wantMirror(t, w, "x", 1, "refused")
		loseCopy(t, w)
		w.Told = func() error {
			booted, err := p.Metadata().Apply(ft.Reboot{})
			if made := w.Hosts["y"].Metadata().Replication.Generation; booted.Replication.Generation < made {
				t.Errorf("the replica is of generation %d, and the guest counts %d", made, booted.Replication.Generation)
			}
			return err
		}
		mustOrder(t, w, "", "y")
		wantMirror(t, w, "y", 1, "standalone")
	})
}

// A replica that was disconnected gets only what has changed since, every time. A replica on another host, or of a guest that
// was restarted, is made in full.
func TestAReplicaIsBroughtUpToDate(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := protecttest.NewWorld(t, d), len(d.Disks)
				protect := func(at ft.HostID, whole bool, what string) {
					t.Helper()
					if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", at), false); err != nil {
						t.Fatalf("%s: %v", what, err)
					}
					wantMirror(t, w, at, disks, what)
					if _, copied := w.Primary().WritesTo(w.Hosts[at].Host, w.Hosts["p"].Metadata().Replication.Generation); !copied {
						t.Errorf("%s: the replica lacks something", what)
					}
					if sentInFull(w) != whole {
						t.Errorf("%s: all of it is copied: %v, want %v", what, !whole, whole)
					}
				}
				protect("x", true, "first")
				for late := range 2 {
					loseCopy(t, w)
					w.Late = late
					protect("x", false, "away and back")
				}
				loseCopy(t, w)
				w.Primary().Fail["transaction"] = "no"
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err == nil {
					t.Error("what has changed is not sent, and nobody says so")
				}
				w.Primary().Fail = map[string]string{}
				protect("x", false, "after a failure") // The failed order has not deleted the only complete copy.
				if !maps.Equal(w.Hosts["x"].Dom().Contents(), w.Hosts["p"].Dom().Contents()) {
					t.Error("after a failure: the replica differs from the guest")
				}
				loseCopy(t, w)
				protect("y", true, "elsewhere")
				if w.Hosts["x"].Dom() != nil || len(w.Hosts["x"].Images) > 0 {
					t.Errorf("the old host keeps %+v, %v", w.Hosts["x"].Dom(), w.Hosts["x"].Images)
				}
			})
		})
	}
}

// An outdated replica is the guest's last complete copy, so it stays until another replica is in sync.
func TestAnOutdatedReplicaOutlastsAFailedResync(t *testing.T) {
	failures := map[string]func(*testing.T, *protecttest.World){
		"the copy to another host fails": func(t *testing.T, w *protecttest.World) {
			t.Helper()
			w.Hosts["p"].Relay().Fail["Join"] = errors.New("no")
			mustFail(t, w, "y")
			clear(w.Hosts["p"].Relay().Fail)
		},
		"its own host refuses the resync": func(t *testing.T, w *protecttest.World) {
			t.Helper()
			e := w.Engine(t, "p")
			e.Peers = refusesReplicas{e.Peers}
			err := e.Execute(t.Context(), protecttest.Lease(), protecttest.MirrorOrder("", "x"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
			protecttest.WantCode(t, err, ft.RefusedCapacity)
		},
		"its resync was interrupted at the start": func(t *testing.T, w *protecttest.World) {
			t.Helper()
			w.Hosts["p"].Apply(t, ft.StartSync{On: "x"})
			w.Hosts["p"].Relay().Fail["Join"] = errors.New("no")
			mustFail(t, w, "y")
			clear(w.Hosts["p"].Relay().Fail)
		},
	}
	for name, fail := range failures {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := withReplica(t, protecttest.MirrorShapes["one disk"])
				loseCopy(t, w)
				fail(t, w)
				if x := w.Hosts["x"].Dom(); x == nil || x.Metadata().State() != ft.ReplicaOutdated {
					t.Fatalf("x has %+v, want the outdated replica", x)
				}
				mustOrder(t, w, "", "y")
				wantMirror(t, w, "y", 1, "afterwards")
				if x := w.Hosts["x"].Dom(); x != nil {
					t.Errorf("x keeps %+v, although it was replaced", x)
				}
			})
		})
	}
}

func mustFail(t *testing.T, w *protecttest.World, to ft.HostID) {
	t.Helper()
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", to), false); err == nil {
		t.Fatalf("the order for %s has succeeded", to)
	}
}

// refusesReplicas are hosts without free memory for a new replica.
type refusesReplicas struct{ protect.Peers }

func (refusesReplicas) BuildSecondary(context.Context, ft.HostID, wire.CreateSecondary) (wire.Endpoint, error) {
	return wire.Endpoint{}, protect.Refuse(ft.RefusedCapacity, "no free memory")
}

// The old replica of a guest that was renamed is replaced by one with the new name.
func TestARenamedGuestGetsAReplica(t *testing.T) {
	for name, d := range protecttest.MirrorShapes {
		synctest.Test(t, func(t *testing.T) {
			w := withReplica(t, d)
			loseCopy(t, w)
			guest := w.Hosts["p"].Dom()
			guest.Config.Name, guest.Live.Name = "数据库", "数据库"
			if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			wantMirror(t, w, "x", len(d.Disks), name)
			if got := w.Hosts["x"].Dom().Config.Name; got != "数据库" {
				t.Errorf("%s: its replica is called %s", name, got)
			}
		})
	}
}

// While only the replication network is cut, an order leaves the outdated replica as it is.
func TestNoResyncOverACutNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, protecttest.MirrorShapes["one disk"])
		loseCopy(t, w)
		reaches := w.Reaches
		w.Reaches = func(a, b ft.HostID) bool { return false }
		_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false)
		protecttest.WantCode(t, err, ft.RefusedUnreachable)
		if x := w.Hosts["x"].Dom(); x == nil || x.Metadata().State() != ft.ReplicaOutdated {
			t.Fatalf("x has %+v, want the outdated replica", x)
		}
		w.Reaches = reaches
		mustOrder(t, w, "", "x")
		if wantMirror(t, w, "x", 1, "mended"); sentInFull(w) {
			t.Error("all of the disk is copied")
		}
	})
}

func TestAResyncFindsAHostAtItsNewAddress(t *testing.T) {
	onReplicated(t, protecttest.MirrorShapes["one disk"], nil, func(r replicated) {
		loseCopy(r.t, r.World)
		r.x.Address = "10.9.9.9"
		there, e := r.x.RestartAgent(r.t), r.Engine(r.t, "p")
		e.Replica = func(context.Context, ft.HostID, string) (ft.Guest, error) {
			return there.WithReadiness(r.x.Described(r.t)), nil
		}
		err := e.Execute(r.t.Context(), protecttest.Lease(), protecttest.MirrorOrder("", "x"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
		if err != nil || sentInFull(r.World) {
			r.t.Fatalf("%v, copied in full: %v", err, sentInFull(r.World))
		}
		wantMirror(r.t, r.World, "x", 1, "at its new address")
	})
}
