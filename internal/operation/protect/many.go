package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/replicas"
)

// Many is the goal of protecting the guests of a survey, in batches that stay within the migration limits.
type Many struct {
	operation.Scope
	operation.Outcome[ManyResult]
	// Survey has the eligible guests, in the order of the scope. Requests has the request that protects each of them.
	Survey   wire.ProtectAll       `json:"survey"`
	Requests []wire.ProtectRequest `json:"requests"`
	Replicas int                   `json:"replicas,omitempty"` // as in Survey

	work    replicas.Work
	guestOf map[*wire.Protectable]*replicas.Guest // guestOf has an entry for each guest of the result.
}

// ManyResult is the result of a Many.
type ManyResult struct {
	Guests []wire.Protectable `json:"guests"` // the guests of the goal, in the same order, with what was done
	// Degraded is the number of guests that have got their replicas, but are degraded by their setup.
	Degraded int `json:"degraded"`
	// IsComplete is true if every guest was tried.
	IsComplete bool `json:"is_complete"`
}

func (g *Many) String() string { return "protect " + g.Names() }

// Action implements operation.Goal.
func (g *Many) Action() string { return operation.ActionProtectAll }

// Plan is the goal's operation.Planner.
func (g *Many) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if len(g.Requests) != len(g.Guests) || len(g.Survey.Guests) != len(g.Guests) {
		return e, &ft.Fault{Code: ft.FaultInput, Text: "each guest needs a request"}
	}
	if s.Phase == operation.Running {
		if batch, _ := nextBatch(g.remaining(s), g.Survey.Limits); len(batch) > 0 {
			e.Add(g.batchStep(ctx, l, s, batch))
		}
		g.work.HandleCancellation(l, s, &e)
		e.Finish = g.finish
		return e, nil
	}
	pairs := replicas.PairsIn(&s.Status)
	for _, guest := range g.Guests {
		e.Add(replicas.Step([]*replicas.Guest{{Ref: guest, Spec: ft.ReplicaSpec{Count: g.Replicas}}}, pairs.Of, nil))
	}
	if s.Phase == operation.Previewing {
		g.preview(ctx, l, s, &e)
	}
	return e, operation.ErrorIfPaused(operation.PauseOf(s.Status))
}

func (g *Many) preview(ctx context.Context, l Leader, s *operation.State, e *operation.Effect) {
	for _, guest := range g.Guests {
		notes.KeptCopies(e.Log(), s.Status, guest.Name, "") // Any host may get the replica, because the leader chooses again.
	}
	each := ""
	if g.Replicas > 0 {
		each = fmt.Sprintf(" with %s each, and delete any further ones", phrase.Count(g.Replicas, "replica"))
	}
	e.Question = fmt.Sprintf("Protect %s%s?", phrase.Count(len(g.Guests), "guest"), each)
	if s.IsDryRun {
		g.warnOfShortfalls(ctx, l, s, e.Log())
	}
}

// warnOfShortfalls names the guests whose second or third replica no host can take. The survey has placed only the first replica. Each
// guest is checked separately, so the further replicas of all guests together may still not fit.
func (g *Many) warnOfShortfalls(ctx context.Context, l Leader, s *operation.State, log operation.Log) {
	pairs := replicas.PairsIn(&s.Status)
	shortfalls := make([]*wire.ReplicaShortfall, len(g.Guests))
	operation.InParallel(len(g.Guests), func(i int) {
		request := g.Requests[i]
		request.To = g.Survey.Guests[i].To
		shortfalls[i] = replicas.Shortfall(ctx, l, &s.Status, pairs.Of(g.Guests[i]), request, g.Replicas)
	})
	var remedies []string
	for i, shortfall := range shortfalls {
		if shortfall == nil {
			continue
		}
		log.Warn("%s", replicas.DescribeShortfall(g.Guests[i].Name, shortfall))
		if shortfall.Remedy != "" && !slices.Contains(remedies, shortfall.Remedy) {
			remedies = append(remedies, shortfall.Remedy)
		}
	}
	for _, remedy := range remedies {
		log.Warn("hint: %s", remedy)
	}
}

// remaining returns the guests of the result that still need a step. It gives the others their states, if no step has done so.
func (g *Many) remaining(s *operation.State) (todo []*wire.Protectable) {
	if g.guestOf == nil {
		g.begin(s)
	}
	pairs := replicas.PairsIn(&s.Status)
	mayHaveEndedUnseen := s.IsResumed || s.IsEnding()
	for i, guest := range g.work.Guests {
		switch result, pair := &g.Result.Guests[i], pairs.Of(guest.Ref); {
		case result.State != wire.EligibilitySkipped:
		case !s.Holds(guest.Ref):
			result.State, result.Why = wire.EligibilityFailed, operation.LeftAlone(guest.Ref).Error()
		case mayHaveEndedUnseen && guest.HasReplicas(&s.Status, pair):
			result.State, result.To = wire.EligibilityProtected, summary.SetOf(pair).Hosts()[0]
		default:
			todo = append(todo, result)
		}
	}
	return todo
}

func (g *Many) begin(s *operation.State) {
	g.Result = ManyResult{Guests: slices.Clone(g.Survey.Guests)}
	g.guestOf = map[*wire.Protectable]*replicas.Guest{}
	for i := range g.Result.Guests {
		result := &g.Result.Guests[i]
		result.State = wire.EligibilitySkipped
		guest := g.work.Add(s, &replicas.Guest{Ref: g.Guests[i], Request: g.Requests[i], Spec: ft.ReplicaSpec{Count: g.Replicas, Host: result.To}})
		guest.IsNew = guest.IsNew && !result.Paired
		g.guestOf[result] = guest
	}
}

// batchStep returns the step that protects one batch of guests, and stores the outcome for each in the result.
func (g *Many) batchStep(ctx context.Context, l Leader, s *operation.State, batch []*wire.Protectable) operation.Step {
	var guests []*replicas.Guest
	for _, result := range batch {
		guests = append(guests, g.guestOf[result])
		update(s, g.guestOf[result], result)
	}
	replicas.Requested(ctx, l, s, guests...)
	step := replicas.Step(guests, replicas.PairsIn(&s.Status).Of, func(ctx context.Context, r *operation.Run) error {
		w, err := replicas.Arrange(ctx, l, r, replicas.Batch{Guests: guests, WaitsIfRefused: true})
		err = cmp.Or(err, w.ErrorIfCancelled("run ftctl protect --all to protect the remaining guests"))
		for i, result := range batch {
			recordOutcome(r, w, guests[i], result, err)
		}
		return err
	})
	step.OnFailure = func(r *operation.Run, err error) error {
		g.summarize(r)
		return err
	}
	return step
}

// update adapts the request for a guest to what has happened to the guest since the survey.
func update(s *operation.State, guest *replicas.Guest, result *wire.Protectable) {
	guest.Err = nil
	if guest.Ref.UUID == "" {
		return
	}
	now, p, err := s.Find(guest.Ref)
	guest.Request.Guest, guest.Err = cmp.Or(now.Name, result.Guest), err
	if p != nil && len(p.Secondaries) > 0 && !result.Paired {
		result.To, guest.Spec.Host = p.FirstSecondary().Host, ""
	}
}

// recordOutcome stores what a batch has done for a guest. w and batchErr are the results of the batch. A guest that has neither succeeded
// nor failed keeps its state.
func recordOutcome(r *operation.Run, w *replicas.Watch, guest *replicas.Guest, result *wire.Protectable, batchErr error) {
	switch {
	case errors.Is(guest.Err, operation.ErrStopped), guest.Err == nil && w == nil:
		return
	case guest.Err != nil:
		result.Why, result.Remedy = reasonOf(guest.Err)
	case guest.IsMet():
		guest.HasEnded = true
		result.State, result.To = wire.EligibilityProtected, cmp.Or(guest.FirstHost(), result.To)
		r.Record(guest.Ref, guest.Ref.Name+" "+notes.ProtectedText(r.Status, guest.Spec.Pair))
		return
	case r.Cancel != nil, batchErr != nil && guest.Progress.Open():
		return
	default:
		result.Why, result.Remedy = guest.WhyUnmet()
	}
	guest.HasEnded, result.State = true, wire.EligibilityFailed
	r.RecordFailure(guest.Ref, fmt.Errorf("%s was not protected: %s", guest.Ref.Name, result.Why))
}

func (g *Many) finish(_ context.Context, r *operation.Run) error {
	g.Result.IsComplete = len(g.remaining(&r.State)) == 0
	if protected := g.summarize(r); g.Result.IsComplete && protected < len(g.Guests) {
		return exit.New(exit.Failed, "not every guest is protected", "")
	}
	return nil
}

// summarize shows the notes about the guests that have got their replicas, and records and returns their number.
func (g *Many) summarize(r *operation.Run) int {
	pairs := replicas.PairsIn(&r.Status)
	var protected, withSeveralReplicas []string
	for i, guest := range g.work.Guests {
		if g.Result.Guests[i].State != wire.EligibilityProtected {
			continue
		}
		pair := cmp.Or(pairs.Of(guest.Ref), &overview.PairStatus{Name: guest.Spec.Pair})
		protected = append(protected, pair.Name)
		if summary.SetOf(pair).Wanted > 1 {
			withSeveralReplicas = append(withSeveralReplicas, pair.Name)
		}
	}
	for i := range r.Status.Guests {
		if guest := &r.Status.Guests[i]; guest.IfLost.Flaw.IsOfSetup() && slices.Contains(protected, guest.Pair) {
			g.Result.Degraded++
		}
	}
	if len(protected) > 0 {
		notes.Voters(r.Log, r.Status, withSeveralReplicas...)
		notes.Failovers(r.Log, r.Status, protected...)
	}
	g.work.RecordRest(r)
	r.RecordSummary(fmt.Sprintf("%d of %s protected", len(protected), phrase.Count(len(g.Guests), "guest")))
	return len(protected)
}
