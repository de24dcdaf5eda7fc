package decide

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

func (w *world) newest(h ft.HostID) *ft.Guest { return &w.hosts[h].guests[len(w.hosts[h].guests)-1] }

// behind adds a guest on host-a whose replica on host-e is outdated.
func (w *world) behind(name string, tracked bool) {
	w.standalone(name, "host-a", "host-e")
	w.newest("host-a").Health.Tracked = tracked
	w.namedInstance(name, "host-e", ft.RoleSecondary, 3, viaRelay, outdatedInstance)
}

// started takes some steps, and returns the pairs of the open moves.
func (w *world) started() (pairs []string) {
	for range 5 {
		w.step()
	}
	for i, m := range w.ledger.Run.Plan.Moves {
		if w.ledger.Run.Moves[i].Phase == ft.MoveIntent {
			pairs = append(pairs, m.Pair)
		}
	}
	return pairs
}

// crowded makes a move of vm-1 take the cluster's only place, before some others.
func (w *world) crowded(others ...ft.Move) {
	w.policy.Limits.Cluster, w.with.Reprotect.Always = 1, true
	w.apply(append([]ft.Move{move(1, "vm-1", "host-b", "host-c")}, others...)...)
	w.started()
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderMigrating})
}

func TestCatchUpsHavePlacesOfTheirOwn(t *testing.T) {
	w := newWorld(t)
	w.crowded()
	for i := range 6 {
		w.behind(fmt.Sprint("db", i), i > 0)
	}
	want := []string{"vm-1", "db1", "db2", "db3", "db4"}
	if got := w.started(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	w.after(catchUpSlotTimeout)
	if got, want := w.started(), append(want, "db5"); !slices.Equal(got, want) {
		t.Errorf("later: got %v, want %v", got, want)
	}
}

func TestAWaitingMoveMakesWayForACatchUp(t *testing.T) {
	for name, queue := range map[string]func(*world){
		"its replica was to be moved": func(w *world) {
			w.putInstance("host-a", ft.RolePrimary, 3, viaRelay, withPeer("host-e"))
			w.putInstance("host-e", ft.RoleSecondary, 3, viaRelay, withPeer("host-a"))
			w.crowded(secondaryMove(2, "web", "host-e", "host-f", ft.KindMove))
			w.behind("web", true)
		},
		"its old host is back": func(w *world) {
			w.crowded()
			w.behind("web", true)
			w.hosts["host-e"].state = ft.StateDead
			w.started()
			w.hosts["host-e"].state = ft.StateAlive
		},
	} {
		w := newWorld(t)
		queue(w)
		w.started()
		w.after(repairDelayFirst)
		if got := w.started(); !slices.Contains(got, "web") || len(w.ledger.Run.Moves) != 3 {
			t.Errorf("%s: got %v of %v, want a second move for web", name, got, w.ledger.Run.Plan.Moves)
		}
	}
}

func TestALargeGuestReturnsToItsOldImages(t *testing.T) {
	for _, tt := range []struct {
		gib   int64
		waits bool
	}{{1000, true}, {50, false}} {
		w := repairWorld(t, leader.FailoverOff)
		w.standalone("web", "host-b", "")
		w.newest("host-b").CopyGiB = tt.gib
		w.putInstance("host-f", ft.RoleSecondary, 3, viaRelay, outdatedInstance, stopped)
		w.ledger.FailoverRecords = []ft.FailoverRecord{{
			Pair: "web", UUID: uuidOf("web"), Host: "host-b", OutdatedUpTo: 3, Revision: 1,
			Failover: &ft.Failover{Pair: "web", UUID: uuidOf("web"), From: "host-f", To: "host-b", Generation: 3, Phase: ft.FailoverDone},
		}}
		w.hosts["host-f"].state = ft.StateDead
		if w.want(); tt.waits {
			w.waits("it is waiting for host-f")
			w.hosts["host-f"].state = ft.StateAlive
		}
		if at := w.plans(); (at == "host-f") != tt.waits {
			t.Errorf("%d GiB: on %s", tt.gib, at)
		}
	}
}

func TestALargeGuestIsPatientWithItsOldHost(t *testing.T) {
	w := repairWorld(t, leader.FailoverOff)
	w.newest("host-b").CopyGiB = 1000
	began := w.now
	for w.plans() == "host-d" && w.now.Sub(began) < time.Hour {
		w.syncFails(ft.RefusedUnreachable)
		w.now = w.state.Repairs["web"].RetryAt
	}
	if took := w.now.Sub(began); took < rebuildAfter || took > rebuildAfter+2*repairDelayMax {
		t.Errorf("got another host after %v", took)
	}
}

func TestALongCopyOutlastsTheSilenceOfItsHosts(t *testing.T) {
	w := repairWorld(t, leader.FailoverOff)
	at := w.plans()
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderMigrating})
	w.after(5 * time.Hour)
	for _, h := range []ft.HostID{at, "host-b"} {
		w.hosts[at].state, w.hosts[h].state = ft.StateAlive, ft.StateDead
		w.want()
		w.after(executingHostWaitMax - time.Second)
		w.want()
	}
	w.after(time.Second)
	w.want("result 1 failed host-down", "end partly")
}

func TestAnOutdatedReplicaIsNotInItsOwnWay(t *testing.T) {
	w := newWorld(t)
	w.behind("web", true)
	w.hosts["host-e"].free = ft.Resources{}
	if at := w.plans(); at != "host-e" {
		t.Errorf("on %s, want it where it is", at)
	}
}
