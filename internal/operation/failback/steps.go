package failback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
)

// progress is how far one run has got.
type progress struct {
	hasEnded     map[string]bool // hasEnded has the pairs that are in the result. It is nil until the run begins.
	hasRequested bool
	open         []wire.FailbackMove // open has the failbacks that the leader is executing.
	shownDetails map[string]string   // shownDetails has the last progress that was shown, by pair.
}

// begin prepares a run. After a change of leader, it finds the guests that have returned, and the failbacks that are under way.
func (g *Guests) begin(ctx context.Context, l Leader, s *operation.State) {
	g.hasEnded, g.shownDetails = map[string]bool{}, map[string]string{}
	g.Mover.OnFailure = func(r *operation.Run, failed *move.Move, err error) {
		g.addFailed(r, g.shownFor(failed), text.Unchained(err.Error()))
	}
	g.Result = wire.FailbackPlan{Version: g.Shown.Version, Moves: []wire.FailbackMove{}, Staying: append([]wire.FailbackStays{}, g.Shown.Staying...)}
	if !s.IsResumed {
		return
	}
	for _, m := range g.Shown.Moves {
		view, _ := l.FailoverStatus(ctx, m.Pair) // After an error, the request finds out where the guest is.
		if view.Record.Failback.Open() {
			g.open = append(g.open, m)
		} else if view.Record.Host == m.To {
			g.addReturned(m)
		}
	}
}

// unended returns the failbacks that were shown, and are not in the result yet.
func (g *Guests) unended() []wire.FailbackMove {
	return slices.DeleteFunc(slices.Clone(g.Shown.Moves), func(m wire.FailbackMove) bool { return g.hasEnded[m.Pair] })
}

func (g *Guests) shownFor(shared *move.Move) wire.FailbackMove {
	return g.Shown.Moves[slices.IndexFunc(g.Shown.Moves, func(m wire.FailbackMove) bool { return m.Pair == shared.Pair })]
}

// steps returns the remaining steps. The mover gets the guests on shared storage from the response to the request.
func (g *Guests) steps(ctx context.Context, l Leader, s *operation.State) []operation.Step {
	steps := g.Mover.Steps(ctx, l, s)
	if len(g.open) > 0 {
		steps = append(steps, operation.Step{Name: "the failbacks that have begun", Kind: operation.UnderWay, Do: func(ctx context.Context, r *operation.Run) error {
			return g.watch(ctx, l, r)
		}})
	}
	if held := g.held(s); !g.hasRequested && len(held) > 0 {
		steps = append(steps, g.request(l, s, held))
	}
	return steps
}

// held returns the unended failbacks whose guests the operation still claims.
func (g *Guests) held(s *operation.State) []wire.FailbackMove {
	return slices.DeleteFunc(g.unended(), func(m wire.FailbackMove) bool { return !s.Holds(g.guestOf(m)) })
}

// request returns the step that requests some failbacks, and watches those that the leader executes.
func (g *Guests) request(l Leader, s *operation.State, moves []wire.FailbackMove) operation.Step {
	var step operation.Step
	var destinations []string
	for _, m := range moves {
		destinations = append(destinations, fmt.Sprintf("%s to %s", m.Guest, m.To))
		step.Guests = append(step.Guests, g.guestOf(m))
		if m.Overwrites != "" {
			step.Harms = append(step.Harms, fmt.Sprintf("overwrite the old copy of %s on %s", m.Guest, m.To))
		}
		if m.Leaves != "" && !m.Shared {
			step.Harms = append(step.Harms, move.DeletesReplica(s, m.Guest, m.Leaves))
		}
	}
	step.Name = "the failback of " + phrase.SomeOf(destinations)
	step.Do = func(ctx context.Context, r *operation.Run) error {
		held := g.held(&r.State) // A newer request may have taken a guest since the plan.
		request := g.requestFor(held)
		request.By, request.Reason = r.By, r.Reason
		plan, err := l.Failback(ctx, request)
		if err != nil {
			return operation.AgainIf(operation.IsUnsettled, err, operation.SettleTimeout)
		}
		g.take(r, held, plan)
		return g.watch(ctx, l, r)
	}
	return step
}

// take sorts the guests of a request according to the leader's response.
func (g *Guests) take(r *operation.Run, requested []wire.FailbackMove, response wire.FailbackPlan) {
	g.hasRequested = true
	for _, m := range requested {
		i := slices.IndexFunc(response.Moves, func(o wire.FailbackMove) bool { return o.Pair == m.Pair })
		j := slices.IndexFunc(response.Staying, func(o wire.FailbackStays) bool { return o.Pair == m.Pair })
		switch guest := g.guestOf(m); {
		case j >= 0:
			r.Warn("%s", StaysText(response.Staying[j]))
			g.addStaying(r, response.Staying[j], guest, StaysText(response.Staying[j]))
		case i < 0:
			g.addReturned(m)
		case response.Moves[i].Shared:
			g.Mover.Moves = append(g.Mover.Moves, &move.Move{Guest: guest, Route: routesOf(response.Moves[i : i+1])[0]})
		default:
			g.open = append(g.open, response.Moves[i])
		}
	}
}

// watch shows the progress of the open failbacks until all have ended.
func (g *Guests) watch(ctx context.Context, l Leader, r *operation.Run) error {
	r.IfInterrupted("interrupted: the failback continues", "ftctl failback shows its progress again, and ftctl cancel stops it")
	_, err := r.AwaitWork(ctx, operation.NoLimit, func() bool {
		g.open = slices.DeleteFunc(g.open, func(m wire.FailbackMove) bool {
			guest := operation.GuestOf(r.Status, m.Pair)
			if detail := guest.FailbackDetail; guest.Failback.Open() && detail != "" && detail != g.shownDetails[m.Pair] {
				g.shownDetails[m.Pair] = detail
				r.Note(m.Guest, detail)
			}
			isUnknown := guest.Pair == "" && !r.Status.Settled
			return !guest.Failback.Open() && !isUnknown && g.addIfEnded(ctx, l, r, m, guest.Pair != "")
		})
		return len(g.open) == 0
	})
	return err
}

// addIfEnded adds a guest to the result if its failback has ended, and reports whether it has. It asks the leader, because the status
// may still have the result of the guest's previous failback.
func (g *Guests) addIfEnded(ctx context.Context, l Leader, r *operation.Run, m wire.FailbackMove, isListed bool) bool {
	view, err := l.FailoverStatus(ctx, m.Pair)
	failback := view.Record.Failback
	isStopped := failback.State == ft.FailbackCancelled && r.Cancel != nil
	switch {
	case !isListed:
		g.addFailed(r, m, "it was deleted, or its protection was ended")
	case err != nil && operation.IsTransient(err), failback.Open():
		return false
	case isStopped && isMoving(ctx, l, r, view):
		return false
	case failback.State == ft.FailbackDone, isStopped && view.Record.Host == m.To:
		g.addReturned(m)
		r.Done(g.guestOf(m), backText(m))
	case isStopped:
		g.addFailed(r, m, failback.Why)
		move.RecordPlace(ctx, l, r, g.guestOf(m))
	default:
		g.addFailed(r, m, cmp.Or(failback.Why, "its protection was ended"))
	}
	return true
}

// isMoving reports whether a guest's switchover or copy is still finishing.
func isMoving(ctx context.Context, l Leader, r *operation.Run, view wire.FailoverView) bool {
	return view.Record.FailoverInProgress() || plans.RunningFor(ctx, l, &r.State, func(m ft.Move) bool { return m.Pair == view.Pair }) != ""
}

func backText(m wire.FailbackMove) string { return fmt.Sprintf("%s is back on %s", m.Guest, m.To) }

func (g *Guests) addReturned(m wire.FailbackMove) {
	g.hasEnded[m.Pair] = true
	g.Result.Moves = append(g.Result.Moves, m)
}

func (g *Guests) addFailed(r *operation.Run, m wire.FailbackMove, why string) {
	line := fmt.Sprintf("the failback of %s to %s was not completed; %s", m.Guest, m.To, why)
	r.Warn("%s", line)
	g.addStaying(r, wire.FailbackStays{Pair: m.Pair, Guest: m.Guest, To: m.To, Reason: why}, g.guestOf(m), line)
}

func (g *Guests) addStaying(r *operation.Run, stays wire.FailbackStays, guest operation.Guest, line string) {
	g.hasEnded[stays.Pair] = true
	g.Result.Staying = slices.Insert(g.Result.Staying, g.incomplete(), stays)
	r.RecordFailure(guest, errors.New(line))
}
