package failback

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader"
	"ftagent/internal/leader/plans"
	"ftagent/internal/leader/round"
	"ftagent/internal/planner"
)

// The replicas that are rebuilt while a host is lost go to hosts whose reserve is short, and a failback returns only the guests. On
// full hosts, some guests then stay degraded until their replicas move too. After ftctl failback, the status advises ftctl rebalance.
// After an automatic failback, this file makes that plan. As for any repair, the maintenance windows and the move budget of the
// automatic mode do not apply.

const (
	// reserveRepairPeriod is for how long after an automatic failback the leader may repair the reserve. A much later leader must not
	// start moves that nobody expects any more.
	reserveRepairPeriod = 24 * time.Hour
	// reserveRetryDelay is how long the leader waits after a plan in which a move has failed.
	reserveRetryDelay = 10 * time.Minute
)

// ReserveRepairer moves replicas after automatic failbacks, until the reserve is complete again.
type ReserveRepairer struct {
	*round.Round
	health *healthTracker
	plans  *plans.Planner
}

// NewReserveRepairer returns a ReserveRepairer for one Step.
func NewReserveRepairer(r *round.Round) *ReserveRepairer {
	return &ReserveRepairer{Round: r, health: newHealthTracker(r), plans: plans.NewPlanner(r)}
}

// RepairReserve starts a plan that moves replicas away from the hosts that could not start them, once automatic failbacks have ended.
func (r *ReserveRepairer) RepairReserve() {
	repair := &r.State.ReserveRepair
	ended := r.endOfAutomaticFailbacks()
	if ended.IsZero() || ended.Equal(repair.DoneFor) || r.Now.Before(repair.NextPlan) {
		return
	}
	hasSettled := r.Ago(ended) >= leader.ReportLagMax
	if !hasSettled || r.Ago(ended) > reserveRepairPeriod || !r.mayRepairReserve() {
		return
	}
	repair.NextPlan = r.Now.Add(plans.AutoPlanInterval)
	if !reserve.Of(r.View.Snapshot).AnyShortage() {
		repair.DoneFor = ended
		return
	}
	snapshot, awaitsHost := r.reserveRepairSnapshot()
	// The empty lists keep the plan from also repairing groups or creating secondaries.
	plan, err := planner.Plan(snapshot, planner.Options{Groups: []string{}, Protect: planner.ProtectOptions{Pairs: []string{}}})
	switch {
	case err != nil:
	case len(plan.Moves) > 0:
		r.BeginRun(plan, nil, ft.Run{By: ft.AutoBy})
	case !awaitsHost:
		repair.DoneFor = ended
	}
}

// endOfAutomaticFailbacks returns when the latest automatic failback was completed. It returns the zero time if there was none, while
// any failback is open, and if auto.failback is off.
func (r *ReserveRepairer) endOfAutomaticFailbacks() (ended time.Time) {
	if r.State.Settings.Auto.Failback == 0 {
		return time.Time{}
	}
	for i := range r.State.Ledger.FailoverRecords {
		f := &r.State.Ledger.FailoverRecords[i].Failback
		if f.Open() {
			return time.Time{}
		}
		if f.Auto && f.State == ft.FailbackDone && f.Ended.After(ended) {
			ended = f.Ended
		}
	}
	return ended
}

// mayRepairReserve reports whether nothing more important is under way, and the last plan gives no reason to wait.
func (r *ReserveRepairer) mayRepairReserve() bool {
	if !r.MayPlan() || r.State.HasPendingRepairs() || !r.State.Ledger.Controls.Maintenance.Over() {
		return false
	}
	switch last := r.State.Ledger.Run; {
	case last == nil:
	case last.Outcome == ft.RunCancelled:
		return r.Ago(last.Ended) >= r.State.Settings.Auto.Cooldown
	case last.Outcome == ft.RunPartly:
		return r.Ago(last.Ended) >= reserveRetryDelay
	}
	return true
}

// reserveRepairSnapshot returns the snapshot for the plan. Only replicas may move in it, because the move of any other secondary
// migrates a guest or interrupts its protection. A host that has not been healthy for long enough is cordoned, so that replicas do not
// take the capacity of the guests that will return to it. awaitsHost is true if there is such a host that is online.
func (r *ReserveRepairer) reserveRepairSnapshot() (s ft.Snapshot, awaitsHost bool) {
	s, _ = r.plans.PinnedSnapshot(nil, nil)
	for i := range s.Pairs {
		if !s.Pairs[i].Mechanism.Has(ft.DiskReplica) {
			s.Pairs[i].Pinned = true
		}
	}
	s.Hosts = slices.Clone(s.Hosts)
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.Open() && !r.health.whyHostIsUnproven(h.Name).IsZero() {
			h.Cordoned = true
			awaitsHost = true
		}
	}
	return s, awaitsHost
}
