package mirror_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/sim/protecttest"
)

func addOrder(to ft.HostID) ft.Order {
	o := protecttest.MirrorOrder("", to)
	o.Pair.Replicas = 2
	return o
}

func shrinkOrder(goes, stays ft.HostID) ft.Order {
	o := protecttest.MirrorOrder(goes, stays)
	o.Move.Kind, o.Pair.Replicas = ft.KindShrink, 1
	return o
}

// withSet returns a guest with one disk, and with replicas on some hosts.
func withSet(t *testing.T, on ...ft.HostID) *protecttest.World {
	t.Helper()
	w := protecttest.NewWorld(t, withVariables(1))
	for _, at := range on {
		w.Hosts[at].Secondaries.Record = func(context.Context, ft.LeaseHolder) (ft.FailoverRecord, error) {
			return ft.FailoverRecord{UUID: protecttest.GuestUUID, OutdatedUpTo: w.Over, Kept: w.Kept}, nil
		}
		if _, err := w.Execute(t.Context(), t, addOrder(at), false); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// loseOne has the replica on a host outdated and dropped, as package syncrep does.
func loseOne(t *testing.T, w *protecttest.World, at ft.HostID) {
	t.Helper()
	generation := w.Hosts[at].Metadata().Replication.Generation
	w.Outdate(w.Outdated().With(generation))
	if err := w.Hosts["p"].Relay().Drop(t.Context(), protecttest.GuestUUID, generation); err != nil {
		t.Fatal(err)
	}
	w.Primary().Said = nil
}

// protectors returns the hosts whose replicas get each write, and could be started.
func protectors(w *protecttest.World) (all []ft.HostID) {
	for _, at := range []ft.HostID{"x", "y"} {
		d := w.Hosts[at].Dom()
		if d == nil || d.Metadata() == nil || !d.Metadata().State().CanTakeOver() {
			continue
		}
		if g := d.Metadata().Replication.Generation; !w.Outdated().Has(g) && slices.Contains(written(w.Primary(), 1), g) {
			all = append(all, at)
		}
	}
	return all
}

// wantSet checks that ledger, relay, metadata and data agree that these hosts have the guest's replicas.
func wantSet(t *testing.T, w *protecttest.World, what string, want ...ft.HostID) {
	t.Helper()
	w.Lock()
	defer w.Unlock()
	p := w.Hosts["p"]
	named := p.Metadata().Replication.Replicas().Current()
	if got := protectors(w); !slices.Equal(got, want) || len(named) != len(want) || !slices.Equal(named.Generations(), written(w.Primary(), 1)) {
		t.Fatalf("%s: %v protect the guest, and its metadata name %+v; want %v", what, got, named, want)
	}
	for _, at := range want {
		if !maps.Equal(w.Hosts[at].Dom().Contents(), p.Dom().Contents()) {
			t.Errorf("%s: the replica on %s lacks data", what, at)
		}
	}
}

// Whichever step fails, the replica that the order leaves alone protects the guest throughout, and no stale one can be started.
func TestAChangeOfASetMayFailAnywhere(t *testing.T) {
	tier.Long(t)
	both := []ft.HostID{"x", "y"}
	for name, tt := range map[string]struct {
		had, want   []ft.HostID
		lost, stays ft.HostID
		order       ft.Order
	}{
		"a second replica":      {had: both[:1], order: addOrder("y"), stays: "x", want: both},
		"the older one returns": {had: both, lost: "x", order: addOrder("x"), stays: "y", want: both},
		"the newer one returns": {had: both, lost: "y", order: addOrder("y"), stays: "x", want: both},
		"the older one goes":    {had: both, order: shrinkOrder("x", "y"), stays: "y", want: both[1:]},
		"the newer one goes":    {had: both, order: shrinkOrder("y", "x"), stays: "x", want: both[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			withEachFault(t, func(t *testing.T, f *fault) {
				w := withSet(t, tt.had...)
				if tt.lost != "" {
					loseOne(t, w, tt.lost)
				}
				keepConnected(t, w)
				ctx := f.arm(t, w, func() string {
					if !slices.Contains(protectors(w), tt.stays) {
						return "it has left the replica that was to stay"
					}
					return staleReplica(w, 1)
				})
				_, err := w.Execute(ctx, t, tt.order, false)
				if f.disarm(); err != nil {
					if _, again := w.Execute(t.Context(), t, tt.order, true); again != nil {
						t.Errorf("%v: %v; given again: %v", f, err, again)
					}
				}
				wantSet(t, w, f.String(), tt.want...)
			})
		})
	}
}

func TestAReplicaOfASetCatchesUp(t *testing.T) {
	for name, outdate := range map[string]func(*testing.T, *protecttest.World){
		"it was lost":               func(t *testing.T, w *protecttest.World) { loseOne(t, w, "y") },
		"it was outdated unnoticed": func(_ *testing.T, w *protecttest.World) { w.Outdate(w.Outdated().With(2)); w.Primary().Said = nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := withSet(t, "x", "y")
			outdate(t, w)
			if _, err := w.Execute(t.Context(), t, addOrder("y"), false); err != nil || sentInFull(w) {
				t.Errorf("%s: got %v after %q, want only the changes sent", name, err, w.Primary().Said)
			}
			wantSet(t, w, name, "x", "y")
		})
	}
}

func TestTheRelayForgetsAReplicaThatIsRemoved(t *testing.T) {
	for name, tt := range map[string]struct{ first, then ft.Order }{
		"the only one moves": {protecttest.MirrorOrder("", "x"), protecttest.MirrorOrder("x", "y")},
		"one of a set moves": {addOrder("x"), protecttest.MirrorOrder("x", "y")},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := withSet(t)
			for _, o := range []ft.Order{tt.first, tt.then} {
				if _, err := w.Execute(t.Context(), t, o, false); err != nil {
					t.Fatal(err)
				}
			}
			w.Lock()
			defer w.Unlock()
			if got := w.Primary().Left(); got != 0 {
				t.Errorf("%s: the relay still records what generation %d lacks", name, got)
			}
		})
	}
}

func TestTheLastReplicaInSyncIsNotRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withSet(t, "x", "y")
		loseOne(t, w, "y")
		if _, err := w.Execute(t.Context(), t, shrinkOrder("x", "y"), false); err == nil {
			t.Error("the order has succeeded")
		}
		wantSet(t, w, "after the refusal", "x")
	})
}

// The copy from before a takeover may hold unique writes, so only the leader may remove it.
func TestUnprotectLeavesTheCopyFromBeforeATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withSet(t, "x", "y")
		loseOne(t, w, "x")
		loseOne(t, w, "y")
		y := w.Hosts["y"]
		y.End(protecttest.GuestUUID)
		y.Apply(t, ft.Outdate{})
		y.Apply(t, ft.Retire{})
		w.Hosts["p"].Apply(t, ft.Promote{Generation: 3, ReusableImagesOn: []ft.HostID{"y"}})
		mustOrder(t, w, "y", "")
		if y.Dom() == nil || y.Metadata().State() != ft.FormerPrimary {
			t.Error("the old guest was deleted")
		}
	})
}
