package replicas

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// This file handles the number of replicas of a guest (ftctl protect --replicas N). summary.Set describes a guest's replicas:
// Wanted is their configured number, and All lists those that exist. The leader adds one replica per attempt, so a watch may have
// to follow several plans.

// awaitsCounts returns the guests that do not have the requested number of replicas, but can still get them.
func (w *Watch) awaitsCounts(waited time.Duration) (pending []*Guest, isBlocked bool) {
	s := w.run.Status
	for _, g := range w.Guests {
		if !w.updateSet(g) {
			continue
		}
		pending = append(pending, g)
		why := openEndedWaitReason(s, g)
		if why == "" || w.hasNewAttempt(g) {
			continue
		}
		isBlocked = true
		if g.shownReason == "" && waited >= waitReportDelay {
			g.shownReason = why
			w.run.Say("%s has %v: %s", s.Called(g.Spec.Pair), g.set, why)
		}
	}
	return pending, isBlocked
}

// NeedsCountChange reports whether a pair has to gain or lose replicas in order to have count of them. A count
// of 0 means the number that is already configured. p may be nil.
func NeedsCountChange(p *overview.PairStatus, count int) bool {
	set := summary.SetOf(p)
	return cmp.Or(count, set.Wanted) != set.Wanted || summary.HasReplicaCount(p) && !set.Complete()
}

// updateSet updates a guest's set from the status, and reports whether the guest can still reach its number of replicas.
func (w *Watch) updateSet(g *Guest) (isPending bool) {
	pair := operation.PairOf(w.run.Status, g.Spec.Pair)
	if max(g.Progress.Count, g.firstCount) <= 1 && !summary.HasReplicaCount(pair) {
		return false
	}
	g.set = summary.SetOf(pair)
	g.set.Wanted = cmp.Or(g.Progress.Count, g.set.Wanted) // The status may be older than the request.
	// A cancellation may have lowered the number, which does not fulfil the request.
	if w.run.IsWithdrawn() {
		g.set.Wanted = max(g.set.Wanted, g.firstCount)
		return !g.set.Complete() && w.hasNewAttempt(g)
	}
	return !g.set.Complete() && isAlive(g.Progress)
}

// openEndedWaitReason returns what a guest is waiting for before it has all its replicas, if that wait has no time limit.
// Otherwise it returns an empty string.
func openEndedWaitReason(s overview.Status, g *Guest) string {
	for _, r := range g.set.All {
		if slices.Contains(r.ReasonCodes, reasons.BeingCompared.Code) || !r.InSync && operation.RunningPlan(s) != "" {
			return r.Reason
		}
	}
	if p := g.Progress; p.Held || p.Open() && operation.RunningPlan(s) != "" {
		return cmp.Or(p.Waits, "it is waiting for plan "+operation.RunningPlan(s))
	}
	return ""
}
