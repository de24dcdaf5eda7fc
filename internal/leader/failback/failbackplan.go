package failback

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/movecapacity"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
	"ftagent/internal/leader/stale"
	"ftagent/internal/leader/switchover"
	"ftagent/internal/planner"
)

// A failback returns a guest to its preferred host. This file decides which guests can return, and predicts the work. ftctl
// failback, its dry run and the setting auto.failback all use it. failback.go executes the requests that result.

// advisor says which guests can return to their preferred hosts, and when.
type advisor struct {
	*round.Round
	health      *healthTracker
	needs       *replicas.Needs
	staleSurvey *stale.Survey
	switchovers *switchover.Checker
}

// newAdvisor returns an advisor for one Step.
func newAdvisor(r *round.Round) *advisor {
	return &advisor{Round: r, health: newHealthTracker(r), needs: replicas.NewNeeds(r.Cluster), staleSurvey: stale.NewSurvey(r.Cluster), switchovers: switchover.NewChecker(r.Cluster)}
}

// Plan returns how the guests of a request would return to their preferred hosts, and the changes to the ledger that make
// the leader begin. A request by ft.AutoBy begins only the failbacks that are still due.
func Plan(now time.Time, s leader.State, v *ft.View, r wire.FailbackRequest) (wire.FailbackPlan, []ledger.FailbackChange, error) {
	d := newAdvisor(&round.Round{Cluster: &assess.Cluster{Now: now, State: s, View: v}})
	if run := s.Ledger.Run; run != nil && run.Outcome == ft.RunRunning {
		d.Run = run
	}
	pairs, err := AwayFromPreferred(&s.Ledger, v, r.Target)
	if err != nil {
		return wire.FailbackPlan{}, nil, &ft.Fault{Code: ft.FaultInput, Text: err.Error()}
	}
	if !r.All {
		pairs = slices.DeleteFunc(pairs, func(pair string) bool { return !slices.Contains(r.Pairs, pair) })
	}
	plan, _ := d.planFailbacks(pairs, r)
	return plan, d.failbackRequests(plan, r), nil
}

// AwayFromPreferred returns the pairs whose guests are not on their preferred hosts. Unless target is empty, it returns only those
// that prefer this host, or a host in this fault domain.
func AwayFromPreferred(l *ledger.Ledger, v *ft.View, target string) (pairs []string, err error) {
	selected := map[ft.HostID]bool{}
	if target != "" {
		indexes, err := planner.Select(v.Snapshot, target)
		if err != nil {
			return nil, err
		}
		for _, h := range indexes {
			selected[v.Snapshot.Hosts[h].Name] = true
		}
	}
	for i := range v.Protected {
		record := l.FailoverRecord(v.Protected[i].Pair)
		if assess.IsAway(record) && (target == "" || selected[record.Hosts.Preferred]) {
			pairs = append(pairs, record.Pair)
		}
	}
	return pairs, nil
}

// failbackRequests returns the changes that open the failbacks of a plan. A guest on shared storage gets none, because it moves by
// ending its protection, which only ftctl does.
func (a *advisor) failbackRequests(plan wire.FailbackPlan, r wire.FailbackRequest) (changes []ledger.FailbackChange) {
	for _, m := range plan.Moves {
		if !m.Shared {
			request := ft.Failback{State: ft.FailbackOpen, To: m.To, Auto: r.By == ft.AutoBy, Overwrite: m.Overwrites != "", LeaveSnapshots: r.LeaveSnapshots}
			changes = append(changes, ledger.FailbackChange{Pair: m.Pair, UUID: a.State.Ledger.FailoverRecord(m.Pair).UUID, Failback: request})
		}
	}
	return changes
}

// inFailbackOrder returns the pairs in the order in which their guests would start if they were all down.
func (a *advisor) inFailbackOrder(pairs []string) []string {
	orders := ft.StartOrders{}
	for _, pair := range pairs {
		orders[pair] = a.State.Ledger.FailoverRecord(pair).Start
	}
	return slices.Concat(orders.Rounds()...)
}

// failbackForecast is the cluster as it will be once the running plan and the failbacks that were planned so far have ended.
type failbackForecast struct {
	*advisor
	snapshot ft.Snapshot
	running  *assess.StartMemory
}

// planFailbacks plans the failbacks of guests that are not on their preferred hosts. Guests that come earlier in the start order
// get the capacity first. Of the request, only the permissions and the author count. whyStays has the reasons of plan.Staying, by pair.
func (a *advisor) planFailbacks(pairs []string, r wire.FailbackRequest) (plan wire.FailbackPlan, whyStays map[string]ft.Reason) {
	whyStays = map[string]ft.Reason{}
	plan = wire.FailbackPlan{Version: 1, Moves: []wire.FailbackMove{}, Staying: []wire.FailbackStays{}}
	forecast := &failbackForecast{advisor: a, snapshot: a.snapshotAfterRun(), running: assess.StartMemoryOf(a.View, a.State.Ledger.FailoverRecords)}
	for _, pair := range a.inFailbackOrder(pairs) {
		record := a.State.Ledger.FailoverRecord(pair)
		move, err := forecast.addIfDue(record, r)
		if err != nil {
			whyStays[pair] = ft.ReasonOf(err)
			plan.Staying = append(plan.Staying, wire.FailbackStays{Pair: pair, Guest: a.View.Snapshot.Called(pair), To: record.Hosts.Preferred, Reason: err.Error(), ReasonCodes: whyStays[pair].Codes()})
			continue
		}
		plan.Moves = append(plan.Moves, move)
	}
	return plan, whyStays
}

// snapshotAfterRun returns a snapshot with the replicas where the running plan puts them.
func (a *advisor) snapshotAfterRun() ft.Snapshot {
	after := &ft.View{Snapshot: movecapacity.Left(a.Round)}
	for i := 0; a.Run != nil && i < len(a.Run.Moves); i++ {
		m := a.Run.Plan.Moves[i]
		if to := reported.HostByName(after, m.To); to != nil && !a.Run.Moves[i].Phase.Ended() {
			movecapacity.PlaceReplica(ft.PairByName(after.Snapshot.Pairs, m.Pair), m, to, false)
		}
	}
	return after.Snapshot
}

// addIfDue is like add, but refuses a new automatic failback that is not due.
func (f *failbackForecast) addIfDue(record ft.FailoverRecord, r wire.FailbackRequest) (wire.FailbackMove, error) {
	if r.By == ft.AutoBy && !record.Failback.Open() {
		if why := f.whyNotAutomaticNow(record); !why.IsZero() {
			return wire.FailbackMove{}, why
		}
	}
	return f.add(record, r)
}

// add returns the work for one guest's failback and counts it in the forecast, or returns why the guest cannot return.
func (f *failbackForecast) add(record ft.FailoverRecord, r wire.FailbackRequest) (wire.FailbackMove, error) {
	p, to := f.PairNow(record.Pair), record.Hosts.Preferred
	move := wire.FailbackMove{Pair: p.Name, Guest: p.Called(), From: record.Host, To: to, Shared: f.View.ProtectedPair(p.Name).Protection.Shared}
	if record.FailoverInProgress() && record.Failback.Open() && record.Failover.To == to {
		return move, nil // The last step of its failback is under way.
	}
	if err := f.checkFailbackHost(p, to); err != nil {
		return move, err
	}
	if err := f.switchovers.CheckMovable(record); err != nil {
		return move, err
	}
	if err := f.checkLeavesNoSnapshots(record); err != nil && !r.LeaveSnapshots {
		return move, err
	}
	wasPermitted := record.Failback.Open() && record.Failback.Overwrite
	loss, err := f.checkOldCopy(record, wasPermitted || slices.Contains(r.Overwrite, record.Pair))
	if err != nil {
		return move, err
	}
	route, err := planner.RouteBack(f.snapshot, p.Name, to)
	if err != nil {
		return move, switchover.WhyRefused(err)
	}
	if p.HasSecondaryOn(to) && !move.Shared && f.IsProtected(f.View.ProtectedPair(p.Name)) {
		if _, err := f.switchovers.To(p.Name, to); err != nil && ft.CauseOf(err) == "" { // A refusal with a cause is temporary.
			return move, switchover.WhyRefused(err)
		}
	}
	if err := f.takeMemory(p, to); err != nil {
		return move, err
	}
	move.Overwrites = loss.String()
	move.Via = route.Via
	move.Leaves = route.Leaves
	move.CopyGiB = route.CopyGiB
	if route.Leaves != "" {
		move.OldImages = p.Mechanism.Has(ft.DiskReplica) && len(f.staleSurvey.CopiesOn(to, record.UUID)) > 0 && !reported.HasUniqueCopy(f.View, record.UUID, to)
		f.snapshot = planner.Apply(f.snapshot, ft.Plan{Moves: []ft.Move{{Pair: p.Name, Domain: route.Guest, From: route.Leaves, To: to}}})
	}
	if p.Mechanism.Has(ft.LockStep) {
		move.CopyGiB += p.CopyGiB * int64(1+leader.OneIf(route.Via != ""))
	}
	return move, nil
}

// takeMemory counts a running mirrored guest on its preferred host, or returns an error if it does not fit there.
func (f *failbackForecast) takeMemory(p *ft.Pair, to ft.HostID) error {
	host := f.running.Host(to)
	if host == nil || p.Off != nil || !p.Mechanism.Has(ft.DiskReplica) {
		return nil
	}
	if missing := ft.MiB(host.MissingToSwitch(p).MemoryMiB); missing > 0 {
		return reasons.NoMemoryToRun.With(to, missing)
	}
	host.Remove(p)
	host.Run(p.Demand.Compute())
	return nil
}

// checkFailbackHost returns an error if a guest must not return to a host.
func (a *advisor) checkFailbackHost(p *ft.Pair, to ft.HostID) error {
	if why := reported.WhyClosed(reported.HostByName(a.View, to), to); !why.IsZero() {
		return why
	}
	if !allowedhosts.IsAllowed(a.View, p, to) {
		return reasons.FailbackNotAllowed.With(to, p.Called())
	}
	if slices.Contains(a.needs.FailedDisks(p.Name), to) {
		return reasons.FailbackDiskFailed.With(to, p.Called())
	}
	return nil
}
