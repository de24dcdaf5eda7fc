package decide

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// firstWorld has the mirrored guest web on host-b, which has never had a replica.
func firstWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.namedInstance("web", "host-b", ft.RolePrimary, 0, is(ft.ProtectionUnprotected, "none"), func(g *ft.Guest) {
		g.Pair.Mechanism = ft.MechanismMirror
		g.Pair.Replication.State, g.Pair.Replication.Peer.Host = ft.ProtectionUnprotected, ""
	})
	w.want()
	return w
}

func (w *world) requests(spec ft.ReplicaSpec) {
	spec.Pair, spec.Count = "web", 1
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{At: w.now}, Specs: []ft.ReplicaSpec{spec}})
}

func (w *world) requestIs(want ft.RequestState) {
	w.t.Helper()
	if got := w.ledger.Request("web"); got.State != want {
		w.t.Fatalf("got the request %+v, want it %s", got, want)
	}
}

func TestARequestAfterAFailure(t *testing.T) {
	for _, tt := range []struct {
		name, code    string
		insist, there bool
		want          ft.RequestState
	}{
		{name: "it may pass", code: ft.RefusedUnreachable, insist: true, want: ft.RequestOpen, there: true},
		{name: "the preferred host refuses for good", code: ft.RefusedCPU, want: ft.RequestOpen},
		{name: "the only host refuses for good", code: ft.RefusedCPU, insist: true, want: ft.RequestWithdrawn},
		{name: "no host would help", code: ft.RefusedRestart, want: ft.RequestWithdrawn},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := firstWorld(t)
			w.requests(ft.ReplicaSpec{Host: "host-f", HostRequired: tt.insist})
			if at := w.plans(); at != "host-f" {
				t.Fatalf("on %s, want host-f", at)
			}
			w.syncFails(tt.code)
			w.requestIs(tt.want)
			w.waits("no luck")
			if w.after(repairDelayFirst); tt.want != ft.RequestOpen {
				w.want()
			} else if at := w.plans(); (at == "host-f") != tt.there {
				t.Errorf("again on %s", at)
			}
		})
	}
}

func TestARequestEndsWhenEveryHostHasRefused(t *testing.T) {
	w := firstWorld(t)
	w.requests(ft.ReplicaSpec{})
	for range 4 { // the hosts of the other racks
		w.plans()
		w.syncFails(ft.RefusedCPU)
		w.after(repairDelayMax)
	}
	w.want()
	w.requestIs(ft.RequestWithdrawn)
}

func TestARequestWithoutAPlace(t *testing.T) {
	w := firstWorld(t)
	w.requests(ft.ReplicaSpec{Host: "host-a", HostRequired: true}) // in the guest's own rack
	w.want()
	w.requestIs(ft.RequestUnplaced)
}

// A first replica waits for its host, also under the next leader, but its guest is not restarted so late.
func TestARequestWaitsForAHostThatHasFailed(t *testing.T) {
	w := firstWorld(t)
	w.requests(ft.ReplicaSpec{Host: "host-f", HostRequired: true, Restart: true})
	if w.plans(); !allowsRestarts(w.ledger.Run.Plan) {
		t.Error("the guest may not be restarted")
	}
	w.syncFails(ft.RefusedUnreachable)
	w.hosts["host-f"].state = ft.StateDead
	w.term, w.state = w.term+1, leader.State{}
	w.waits("host-f cannot take one")
	w.after(restartPermissionTimeout)
	w.hosts["host-f"].state = ft.StateAlive
	if at := w.plans(); at != "host-f" || allowsRestarts(w.ledger.Run.Plan) {
		t.Errorf("got %+v, want it on host-f without a restart", w.ledger.Run.Plan.Moves)
	}
}

// A request ends the wait for a lost host. If its own host fails, it does not keep the guest from another.
func TestARequestForALaterReplica(t *testing.T) {
	w := repairWorld(t, leader.FailoverAuto)
	w.hosts["host-d"].state, w.hosts["host-d"].guests = ft.StateDead, nil
	w.waits("it is waiting for host-d")
	w.requests(ft.ReplicaSpec{Host: "host-f", HostRequired: true})
	for range leader.FailuresBeforeAvoiding {
		w.plans()
		w.syncFails(ft.RefusedUnreachable)
		w.after(repairDelayMax)
	}
	w.requestIs(ft.RequestWithdrawn)
	if at := w.plans(); at == "host-f" {
		t.Errorf("again on %s", at)
	}
}

// What a step has decided about a request changes neither the next one, nor one that an operator has withdrawn meanwhile.
func TestALateChangeOfARequestIsDropped(t *testing.T) {
	w := firstWorld(t)
	change := func(r ft.ReplicaRequest, to ft.RequestState) {
		r.State = to
		w.commit(ledger.Entry{Kind: ledger.EntryObserved, Requests: []ft.ReplicaRequest{r}})
	}
	w.requests(ft.ReplicaSpec{})
	first := w.ledger.Request("web")
	change(first, ft.RequestWithdrawn)
	change(first, ft.RequestOpen)
	w.requestIs(ft.RequestWithdrawn)
	w.after(time.Second)
	w.requests(ft.ReplicaSpec{})
	change(first, ft.RequestWithdrawn)
	w.requestIs(ft.RequestOpen)
	w.commit(ledger.Entry{Kind: ledger.EntryForget, Target: "web"})
	w.requestIs("")
}

// The guest is unprotected and protected again before the leader has seen the replica that an order has made.
func TestAnOrderOfAnEarlierProtectionMeetsNoRequest(t *testing.T) {
	w := firstWorld(t)
	w.requests(ft.ReplicaSpec{})
	w.plans()
	w.asksFor(ft.ReplicaSpec{Count: 1})
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderDone})
	w.want("result 1 failed "+ft.RefusedBusy, "end partly")
	w.requestIs(ft.RequestOpen)
	w.after(repairDelayFirst)
	w.plans()
}

// allowsRestarts reports whether a plan was allowed to restart guests.
func allowsRestarts(p ft.Plan) bool {
	return slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.Restart })
}
