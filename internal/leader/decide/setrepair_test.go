package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/planner"
)

// endsWith ends the order of the run, and leaves web with a set.
func (w *world) endsWith(at ft.HostID, set ...ft.Replica) {
	w.t.Helper()
	w.report(at, ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderDone})
	w.want() // the view does not show it yet
	w.runsWith(at, set...)
	w.want("result 1 done ", "end done")
}

func (w *world) plansOn(want ft.HostID) {
	w.t.Helper()
	if at := w.plans(); at != want {
		w.t.Fatalf("got a replica on %s, want %s", at, want)
	}
}

func (w *world) lacksOne(why string) {
	w.t.Helper()
	if w.want(); !strings.Contains(w.webLine().Reason, why) {
		w.t.Fatalf("got the reason %q, want %q", w.webLine().Reason, why)
	}
}

// failedOverToD has web on host-d. Its old host is silent, and the view is not settled.
func (w *world) failedOverToD() *world {
	f := ft.Failover{Pair: "web", UUID: uuidOf("web"), From: "host-b", To: "host-d", ReplicaGeneration: 3, Generation: 5, Phase: ft.FailoverDone, Ended: w.now}
	r := &w.ledger.FailoverRecords[0]
	r.Host, r.OutdatedUpTo, r.Kept, r.Failover = "host-d", 5, nil, &f
	w.ledger.Ownership = nil // The next step imports the record again.
	w.runsWith("host-d", outdatedOn("host-b", 5), outdatedOn("host-f", 5))
	w.webOn("host-d").Health.TrackedOn = []ft.HostID{"host-b", "host-f"}
	w.hosts["host-b"].silent, w.since = true, w.now
	return w
}

func TestTheOtherReplicaRejoinsAtOnce(t *testing.T) {
	w := twoReplicas(t).failedOverToD()
	w.want() // the leader records the guest's new host
	w.plansOn("host-f")
	if !w.ledger.Run.Moves[0].CatchUp || w.orders[0].Pair.Replicas != 2 {
		t.Errorf("got %+v and %+v, want a catch-up for one of two replicas", w.ledger.Run.Moves, w.orders)
	}
	w.endsWith("host-d", outdatedOn("host-b", 5), currentOn("host-f", 6))
	w.lacksOne("1 of 2 replicas; it will be protected again later")
	w.hosts["host-b"].state = ft.StateDead
	w.after(time.Second)
	w.step()
	w.step()
	if m := w.ledger.Run.Plan.Moves[0]; m.To != "host-a" {
		t.Errorf("got %v, want a small guest not to wait for its old host", m)
	}
}

func TestAWaitingCopyMakesWayForAReplicaThatRejoins(t *testing.T) {
	w := twoReplicas(t)
	w.asksFor(ft.ReplicaSpec{Count: 3})
	w.step()
	w.failedOverToD().want("result 1 skipped "+ft.CodeUnneeded, "end done")
	w.plansOn("host-f")
}

func TestAReplicaThatWasOutdatedUnnoticedIsResynced(t *testing.T) {
	w := twoReplicas(t)
	w.keepsOnly("host-b", 4, 3)
	w.lacksOne("host-f is outdated")
	w.after(dropReportTimeout)
	w.plansOn("host-f")
}

func TestNoReplicaRejoins(t *testing.T) {
	for name, prevent := range map[string]func(*world){
		"during a pause":     func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) },
		"on a cordoned host": func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: "host-f"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := twoReplicas(t).failedOverToD()
			prevent(w)
			w.want()
			w.want()
			w.waits("it will be protected again later")
		})
	}
}

func TestASetWaitsForARebootingHost(t *testing.T) {
	for _, back := range []bool{true, false} {
		w := twoReplicas(t)
		w.hosts["host-d"].state, w.hosts["host-d"].guests = ft.StateDead, nil
		w.want() // the guest has not left that replica yet
		w.runsWith("host-b", outdatedOn("host-d", 3), currentOn("host-f", 4))
		w.after(rebuildAfter - time.Second)
		w.lacksOne("1 of 2 replicas; it is waiting for host-d until")
		if back {
			w.hosts["host-d"].state = ft.StateAlive
			w.want() // the ledger records what the host reports
			w.plansOn("host-d")
		} else {
			w.after(time.Second)
			w.plansOn("host-c")
		}
	}
}

func TestOneReplicaReturnsWhileAnotherIsAwaited(t *testing.T) {
	w := twoReplicas(t)
	w.hosts["host-d"].state, w.hosts["host-d"].guests = ft.StateDead, nil
	w.runsWith("host-b", outdatedOn("host-d", 3), outdatedOn("host-f", 4))
	w.plansOn("host-f")
	w.endsWith("host-b", outdatedOn("host-d", 3), currentOn("host-f", 5))
	w.lacksOne("it is waiting for host-d until")
	w.runsWith("host-b", outdatedOn("host-d", 3), outdatedOn("host-f", 5))
	w.waits("lost immediately")
}

func TestNoReplicaIsAddedBeforeOneIsCompared(t *testing.T) {
	w := twoReplicas(t)
	w.runsWith("host-b", outdatedOn("host-d", 3), currentOn("host-f", 4))
	w.webOn("host-b").Pair.Replication.Uncompared = true
	w.want()
	w.webOn("host-b").Pair.Replication.Uncompared = false
	w.plansOn("host-d")
}

// There are three racks, so the third replica shares one.
func TestARequestIsMetWithItsLastReplica(t *testing.T) {
	w := twoReplicas(t)
	w.hosts["host-f"].drop(uuidOf("web"))
	w.runsWith("host-b", currentOn("host-d", 3))
	w.asksFor(ft.ReplicaSpec{Count: 3, Host: "host-e", HostRequired: true})
	w.want() // the ledger records that the replica on host-f is gone
	w.plansOn("host-e")
	w.endsWith("host-b", currentOn("host-d", 3), currentOn("host-e", 5))
	w.requestIs(ft.RequestOpen)
	w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: "host-c"})
	w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: "host-f"})
	if w.plansOn("host-a"); w.orders[1].Level != ft.LevelHost {
		t.Errorf("got an order for the level %v, which its hosts would refuse", w.orders[1].Level)
	}
	w.endsWith("host-b", currentOn("host-d", 3), currentOn("host-e", 5), currentOn("host-a", 6))
	w.requestIs(ft.RequestMet)
}

func TestAMoveOfTheSecondReplicaHasTheCurrentNumber(t *testing.T) {
	w := twoReplicas(t)
	w.apply(secondaryMove(1, "web", "host-f", "host-e", ft.KindMove), secondaryMove(2, "web", "host-d", "host-c", ft.KindMove))
	w.want("intent 1") // one at a time
	w.asksFor(ft.ReplicaSpec{Count: 3})
	if w.want("order " + w.orderID(1)); w.orders[0].Pair.Replicas != 3 {
		t.Errorf("got an order for %d replicas, want 3", w.orders[0].Pair.Replicas)
	}
}

func TestAutomaticModeSpreadsReplicas(t *testing.T) {
	w := twoReplicas(t)
	w.with.Auto = leader.Auto{On: true, After: time.Hour, MovesPerHour: 20}
	w.hosts["host-f"].rack = w.hosts["host-d"].rack
	for _, wait := range []time.Duration{leader.ComplianceInterval, time.Hour - time.Second} {
		w.after(wait)
		if w.step(); w.ledger.Run != nil && slices.ContainsFunc(w.ledger.Run.Plan.Moves, func(m ft.Move) bool { return m.Pair == "web" }) {
			t.Fatalf("got %+v before auto.after", w.ledger.Run.Plan.Moves)
		}
		w.ledger.Run, w.state.AutoNext = nil, time.Time{} // that for the other pairs
	}
	if g := w.webLine(); g.Protection != overview.ProtectionLevelProtected || !strings.Contains(g.Reason, "could be farther apart") {
		t.Errorf("got %+v, want it protected, with a remark", g)
	}
	w.after(time.Second)
	w.step()
	if r := w.ledger.Run; r == nil || !slices.ContainsFunc(r.Plan.Moves, func(m ft.Move) bool { return m.Pair == "web" && m.To == "host-e" }) {
		t.Errorf("got %+v, want a replica to move to the third rack", r)
	}
}

func TestShrinking(t *testing.T) {
	d, f := currentOn("host-d", 3), currentOn("host-f", 4)
	for _, tt := range []struct {
		name        string
		change      func(*world)
		goes, stays ft.Replica
	}{
		{"the newest", func(*world) {}, f, d},
		{"not the one that was asked for", func(w *world) { w.asksFor(ft.ReplicaSpec{Count: 1, Host: "host-f"}) }, d, f},
		{"one in the guest's rack", func(w *world) { w.hosts["host-d"].rack = "fd1" }, d, f},
		{"one that is not ready, rather than one on a cordoned host", func(w *world) {
			w.webOn("host-d").Unready = "no bridge"
			w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: "host-f"})
		}, d, f},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := twoReplicas(t)
			w.asksFor(ft.ReplicaSpec{Count: 1})
			tt.change(w)
			w.hosts[tt.stays.Host].free = ft.Resources{}
			asked := w.ledger.Requests[0].Host
			plan, err := planner.Plan(w.view().Snapshot, planner.Options{Preferred: map[string]ft.HostID{"web": asked}})
			if err != nil || !slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Kind == ft.KindShrink && m.From == tt.goes.Host }) {
				t.Errorf("a dry run has the moves %v, %v; want the replica on %s removed", plan.Moves, err, tt.goes.Host)
			}
			w.want("run by auto round 0: web gives up its replica on " + string(tt.goes.Host))
			w.want("intent 1")
			w.want("order " + w.orderID(1))
			w.requestIs(ft.RequestOpen)
			w.endsWith("host-b", tt.stays)
			w.want("drop web at " + string(tt.goes.Host)) // this order has left it behind
			w.requestIs(ft.RequestMet)
		})
	}
}

func TestShrinkingSparesTheLastReplicaInSync(t *testing.T) {
	w := twoReplicas(t)
	w.asksFor(ft.ReplicaSpec{Count: 1})
	w.want("run by auto round 0: web gives up its replica on host-f")
	w.webOn("host-d").Unready = "no bridge"
	w.want("result 1 skipped "+ft.CodeUnneeded, "end done")
	w.want()
	w.after(repairDelayFirst)
	w.want("run by auto round 0: web gives up its replica on host-d")
}

func TestALostNumberIsTakenFromTheSet(t *testing.T) {
	w := twoReplicas(t)
	w.ledger.FailoverRecords[0].Replicas = 0
	w.want()
	if got := w.ledger.FailoverRecord("web").Replicas; got != 2 {
		t.Errorf("got %d replicas in the ledger, want 2", got)
	}
}
