package replicas

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// Work has the guests for which one run requests replicas, so a goal keeps one Work. The zero value is ready for use.
type Work struct {
	Guests []*Guest
	// IsOfRule is true for the operation of a standing rule. The leader itself ends its protections after a cancellation.
	IsOfRule bool

	hasStopped bool
}

// Add adds a guest of the goal, and returns it. Call it in the first plan.
func (w *Work) Add(s *operation.State, g *Guest) *Guest {
	g.work = w
	if s.Phase == operation.Running && g.Ref.Pair == "" {
		g.IsNew = s.HasBegun(g.Ref) || isUnprotected(s, g.Ref)
	}
	w.Guests = append(w.Guests, g)
	return g
}

func isUnprotected(s *operation.State, g operation.Guest) bool {
	if g.UUID != "" {
		return !s.WantsProtection(g.UUID)
	}
	p, _ := operation.Lookup(s.Status, g.Name) // The leader refuses an ambiguous name.
	return p == nil
}

// markNew saves which guests of a Work are about to get a new protection. Any other protection is that of another request, and the
// operation must not end it.
func markNew(ctx context.Context, r *operation.Run, guests []*Guest) error {
	var refs []operation.Guest
	for _, g := range guests {
		if g.work == nil || !g.IsNew || r.HasBegun(g.Ref) {
			continue
		}
		if g.IsNew = isUnprotected(&r.State, g.Ref); g.IsNew {
			refs = append(refs, g.Ref)
		}
	}
	if len(refs) == 0 {
		return nil
	}
	return r.MarkBegun(ctx, refs...)
}

// Pairs finds the pairs of many guests in a status.
type Pairs struct {
	byName map[string]*overview.PairStatus
	byUUID map[string]string
}

// PairsIn returns the index of a status.
func PairsIn(s *overview.Status) Pairs {
	pairs := Pairs{s.PairsByName(), map[string]string{}}
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Pair != "" && g.UUID != "" {
			pairs.byUUID[g.UUID] = g.Pair
		}
	}
	return pairs
}

// Of returns the pair of a goal's guest, or nil if the status shows none.
func (p Pairs) Of(g operation.Guest) *overview.PairStatus {
	return p.byName[cmp.Or(p.byUUID[g.UUID], g.Pair)]
}

// nameOf returns the name of a guest's pair, which the status may not show yet. It is empty if the guest is not known to have one.
func (p Pairs) nameOf(g *Guest) string {
	return cmp.Or(g.Spec.Pair, p.byUUID[g.Ref.UUID], g.Ref.Pair)
}

// HasReplicas reports whether the status shows the guest with the requested number of replicas, all in sync. p is its pair, or nil.
func (g *Guest) HasReplicas(s *overview.Status, p *overview.PairStatus) bool {
	if p == nil {
		return false
	}
	set := summary.SetOf(p)
	if g.IsNew {
		set.Wanted = Wanted(s, nil, p.Mechanism, g.Spec.Count)
	}
	set.Wanted = cmp.Or(g.Spec.Count, set.Wanted)
	return set.Complete()
}

// Requested returns those of some guests whose replicas an earlier leader has requested for this operation. Arrange only watches them.
func Requested(ctx context.Context, l Leader, s *operation.State, guests ...*Guest) (requested []*Guest) {
	if !s.IsResumed {
		return nil
	}
	all, _ := progressOf(ctx, l, PairsIn(&s.Status), guests) // Only a host that no longer leads fails here.
	for i, p := range all {
		g := guests[i]
		isOwn := !p.At.Before(s.At) && cmp.Or(g.Spec.Count, p.Count) == p.Count
		if isOwn && isAlive(p) {
			g.Spec.Pair = p.Pair
			g.Spec.Count = p.Count
			g.isRequested = true
			requested = append(requested, g)
		}
	}
	return requested
}

// progressOf returns the progress of each guest's latest request. pairs may be zero if the specs of all guests name their pairs.
func progressOf(ctx context.Context, l Leader, pairs Pairs, guests []*Guest) ([]wire.ReplicaProgress, error) {
	var query wire.ReplicaQuery
	for _, g := range guests {
		query.Pairs = append(query.Pairs, pairs.nameOf(g))
	}
	return l.ReplicaProgress(ctx, query)
}

// isAlive reports whether a request has succeeded or can still succeed.
func isAlive(p wire.ReplicaProgress) bool { return p.Open() || p.State == ft.RequestMet }

func areRequested(guests []*Guest) bool {
	return !slices.ContainsFunc(guests, func(g *Guest) bool { return !g.isRequested })
}

// Step returns the step that gives some guests their replicas. pairOf returns a guest's pair as it is now, or nil. do calls Arrange or
// ArrangeOne.
func Step(guests []*Guest, pairOf func(operation.Guest) *overview.PairStatus, do func(context.Context, *operation.Run) error) operation.Step {
	step := operation.Step{Do: do}
	for _, g := range guests {
		step.Guests = append(step.Guests, g.Ref)
		// Each deleted replica is a harm of its own, so that a confirmation does not cover those that another request has added since.
		for n := summary.SetOf(pairOf(g.Ref)).Wanted; g.Spec.Count > 0 && n > g.Spec.Count; n-- {
			step.Harms = append(step.Harms, fmt.Sprintf("delete one of the %d replicas of %s", n, g.Ref.Name))
		}
		if g.Spec.Restart {
			step.Harms = append(step.Harms, "restart "+g.Ref.Name)
		}
	}
	step.Name = "the protection of " + (&operation.Scope{Guests: step.Guests}).Names()
	if areRequested(guests) { // The earlier leader has compared the harms.
		step.Kind, step.Harms = operation.UnderWay, nil
	}
	return step
}

// RecordRest records which replicas each guest has that has no result yet. It is for Effect.Finish.
func (w *Work) RecordRest(r *operation.Run) {
	pairs := PairsIn(&r.Status)
	for _, g := range w.held(&r.State) {
		if g.HasEnded || g.isUndone {
			continue
		}
		p := pairs.Of(g.Ref)
		line := g.Ref.Name + " has no replica"
		if hosts := summary.SetOf(p).InSync(); len(hosts) > 0 {
			line = fmt.Sprintf("%s has %s, on %s", g.Ref.Name, phrase.Count(len(hosts), "replica"), phrase.SomeHosts(hosts))
		}
		if g.HasReplicas(&r.Status, p) {
			r.Say("%s", line)
		}
		r.Record(g.Ref, line)
	}
}

// held returns the guests that the operation still claims.
func (w *Work) held(s *operation.State) []*Guest {
	return slices.DeleteFunc(slices.Clone(w.Guests), func(g *Guest) bool { return !s.Holds(g.Ref) })
}

// CheckMayBegin is Run.MayBegin with the reason: ErrStopped after a cancellation, or the error for a guest that a newer request has taken.
func CheckMayBegin(r *operation.Run, g operation.Guest) error {
	switch {
	case r.MayBegin(g):
		return nil
	case r.Cancel != nil:
		return operation.ErrStopped
	}
	return operation.LeftAlone(g)
}
