package round

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// CancellationText returns who cancelled the run, and why.
func CancellationText(c *ft.Cancel) ft.Reason {
	cancelled := reasons.PlanCancelled.With()
	if c.By != "" {
		cancelled = reasons.PlanCancelledBy.With(c.By)
	}
	return ft.JoinReasons(": ", cancelled, ft.Verbatim(text.Verbatim(c.Reason)))
}

// BeginRun proposes the ledger entry that starts a plan. wanted holds the names of the pairs for which the plan was made. If a
// plan is already running, the new moves join it.
func (r *Round) BeginRun(plan ft.Plan, wanted map[string]bool, run ft.Run) {
	// The other pairs were pinned just for this plan, so do not report them as problems.
	plan.Unresolved = slices.DeleteFunc(plan.Unresolved, func(p ft.Problem) bool { return !wanted[p.Pair] })
	run.Plan, run.Pairs = plan, pairsMovedBy(plan, r.View.Snapshot.Movable())
	if r.Run != nil {
		run.Cancel = r.Run.Cancel
	}
	r.HasBegunRun = true
	r.ProposeForRun(ledger.Entry{Kind: ledger.EntryRun, Run: &run})
}

// pairsMovedBy returns those of the given pairs that the plan moves.
func pairsMovedBy(plan ft.Plan, pairs []ft.Pair) []ft.Pair {
	moved := map[string]bool{}
	for _, m := range plan.Moves {
		moved[m.Pair] = true
	}
	var out []ft.Pair
	for _, p := range pairs {
		if moved[p.Name] {
			out = append(out, p)
		}
	}
	return out
}

// PairOfRun returns a pair as it was when the running plan was made, or nil if the plan does not move it.
func (r *Round) PairOfRun(name string) *ft.Pair {
	return ft.PairByName(r.Run.Pairs, name)
}

// InRun reports whether the running plan still has a move for a pair.
func (r *Round) InRun(pair string) bool {
	if r.unfinished == nil && r.Run != nil {
		r.unfinished = map[string]bool{}
		for i, m := range r.Run.Plan.Moves {
			r.unfinished[m.Pair] = r.unfinished[m.Pair] || !r.Run.Moves[i].Phase.Ended()
		}
	}
	return r.unfinished[pair]
}

// ExecutingHost returns the host that executes a move of the running plan.
func (r *Round) ExecutingHost(m ft.Move) ft.HostID { return r.Run.ExecutingHost(m) }

// FitsBeside reports whether a move stays within policy.limits if it runs at the same time as the given moves.
func (r *Round) FitsBeside(underWay []ft.Move, m ft.Move) bool {
	limits, level := r.View.Snapshot.Policy.Limits, r.View.Snapshot.Policy.Separation
	if len(underWay) >= limits.Cluster {
		return false // checked first, without any look-up, because most moves of a long plan wait here
	}
	var hostOut, hostIn, domainOut, domainIn int
	sourceOf := func(m ft.Move) ft.HostID {
		if m.From == "" {
			return r.ExecutingHost(m) // a new secondary is copied from the primary's host
		}
		return m.From
	}
	domainOfHost := func(h ft.HostID) ft.Domain { return reported.DomainOf(r.View, h, level) }
	for _, o := range underWay {
		hostOut += leader.OneIf(sourceOf(o) == sourceOf(m))
		hostIn += leader.OneIf(o.To == m.To && m.To != "")
		domainOut += leader.OneIf(domainOfHost(sourceOf(o)) == domainOfHost(sourceOf(m)))
		domainIn += leader.OneIf(domainOfHost(o.To) == domainOfHost(m.To) && m.To != "")
	}
	sourceIsFree := hostOut < limits.HostOut && (limits.DomainOut == nil || domainOut < *limits.DomainOut)
	destIsFree := hostIn < limits.HostIn && (limits.DomainIn == nil || domainIn < *limits.DomainIn)
	return sourceIsFree && destIsFree
}

// copyMemory copies the repair states and the memory of the running plan, so that Step can change them without modifying its
// input. The memory of any other run is discarded.
func (r *Round) copyMemory(s leader.State) {
	r.State.Repairs = map[string]leader.RepairState{}
	maps.Copy(r.State.Repairs, s.Repairs)
	r.State.LastDone = map[string]leader.DoneMove{}
	maps.Copy(r.State.LastDone, s.LastDone)
	maps.DeleteFunc(r.State.LastDone, func(_ string, m leader.DoneMove) bool { return r.Ago(m.Ended) > leader.ReportLagMax })
	r.State.RunName = ""
	r.State.SentAt = nil
	r.State.Aborted = nil
	r.State.Blocked = nil
	r.State.DoubtSince = nil
	r.State.RetryAt = nil
	if s.Ledger.Run == nil || s.Ledger.Run.Outcome != ft.RunRunning {
		return
	}
	r.Run = s.Ledger.Run
	r.State.RunName = r.Run.Name()
	if s.RunName == r.State.RunName {
		r.State.SentAt, r.State.Aborted = maps.Clone(s.SentAt), maps.Clone(s.Aborted)
		r.State.Blocked = maps.Clone(s.Blocked)
		r.State.DoubtSince = maps.Clone(s.DoubtSince)
		r.State.RetryAt = maps.Clone(s.RetryAt)
	}
	for _, m := range []*map[string]time.Time{&r.State.SentAt, &r.State.Aborted} {
		if *m == nil {
			*m = map[string]time.Time{}
		}
	}
	for _, m := range []*map[int]time.Time{&r.State.Blocked, &r.State.DoubtSince, &r.State.RetryAt} {
		if *m == nil {
			*m = map[int]time.Time{}
		}
	}
}

// MayPlan reports whether the leader may start a plan of its own: none is running, and nothing holds moves back.
func (r *Round) MayPlan() bool {
	if r.Run != nil || r.HasBegunRun {
		return false
	}
	if r.HasUrgentWork() || r.MissesHost() {
		return false
	}
	return r.State.HoldReason.IsZero() && r.State.Brake == nil
}

// ProposeForRun proposes an entry about the running plan.
func (r *Round) ProposeForRun(e ledger.Entry) {
	e.RunName = r.State.RunName
	r.Propose(e)
}
