package replicas

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// The leader adds replicas until a guest has the requested number, and deletes those beyond it. A cancelled operation therefore lowers a
// number that it has raised, but not below the copies that are finished or may still finish. It also ends a protection that it has begun,
// if the guest has got no replica.

// HandleCancellation gives an effect its Stop. If an operator has cancelled the goal before it was reached, it also adds the steps that
// follow. Call it after all other steps have been added.
func (w *Work) HandleCancellation(l Leader, s *operation.State, e *operation.Effect) {
	e.Stop = func(ctx context.Context, r *operation.Run) error { return w.stop(ctx, l, r) }
	isCancelled := s.IsWithdrawn() || s.IsInterrupted()
	if !isCancelled || len(e.Steps) == 0 || len(w.Guests) == 0 {
		return
	}
	await := func(ctx context.Context, r *operation.Run) error { return w.awaitCopies(ctx, l, r) }
	undo := func(ctx context.Context, r *operation.Run) error { return w.undo(ctx, l, r) }
	e.Add(operation.Step{Name: "the end of the copies", Kind: operation.UnderWay, Do: await})
	e.Add(operation.Step{Name: "the withdrawal of the unmet requests", Kind: operation.Closing, Do: undo})
}

// saveRaisedCounts saves the earlier number of replicas of each guest of a Work that is about to get a higher one.
func saveRaisedCounts(ctx context.Context, r *operation.Run, guests []*Guest) error {
	counts := map[string]int{}
	for _, g := range guests {
		count := g.Spec.Count
		if g.IsNew {
			count = cmp.Or(count, r.Status.DefaultReplicas)
		}
		earlier := summary.SetOf(operation.PairOf(r.Status, g.Spec.Pair)).Wanted
		if count > earlier && g.work != nil {
			counts[g.Spec.Pair] = earlier
		}
	}
	if len(counts) == 0 {
		return nil
	}
	maps.Copy(counts, r.Saved.ReplicaCounts)
	r.Saved.ReplicaCounts = counts
	return r.Save(ctx)
}

// attempt is a move that gives a guest a replica.
type attempt struct {
	from, to ft.HostID
	phase    ft.MovePhase
}

func (a attempt) isRunning() bool { return a.to != "" && !a.phase.Ended() }

func (a attempt) hasFailed() bool { return a.phase.Ended() && a.phase != ft.MoveDone }

// latestAttempts returns the last attempt for each pair in the current run, unless that run ended before the operation began.
func latestAttempts(ctx context.Context, l Leader, r *operation.Run) map[string]attempt {
	attempts := map[string]attempt{}
	view, _ := l.Run(ctx, operation.CurrentRun) // It fails if no plan has run yet.
	run := view.Run
	if run.Outcome != ft.RunRunning && run.Ended.Before(r.At) {
		return attempts
	}
	for i, m := range run.Plan.Moves {
		if m.To != "" && !m.Unpaired {
			attempts[m.Pair] = attempt{m.From, m.To, run.Moves[i].Phase}
		}
	}
	return attempts
}

// stop calls withdraw for all guests, once.
func (w *Work) stop(ctx context.Context, l Leader, r *operation.Run) error {
	if w.hasStopped {
		return nil
	}
	w.hasStopped = true
	return w.withdraw(ctx, l, r, w.held(&r.State))
}

// noticeWithdrawal lowers the raised numbers after ftctl cancel without an ID, which ends the plan itself and so does not call
// Effect.Stop. That must happen before the running copy ends, or the leader would begin the next one. w may be nil.
func (w *Work) noticeWithdrawal(ctx context.Context, l Leader, r *operation.Run) {
	isUnnoticed := r.IsWithdrawn() && !r.Cancel.StopsWork
	if w == nil || !isUnnoticed || len(r.Saved.ReplicaCounts) == 0 {
		return
	}
	if err := w.stop(ctx, l, r); err != nil {
		r.Warn("the leader may still add replicas, because %v", err)
	}
}

// withdraw lowers the raised numbers of some guests, and then withdraws their requests and cancels their plan.
func (w *Work) withdraw(ctx context.Context, l Leader, r *operation.Run, guests []*Guest) error {
	pairs, attempts := PairsIn(&r.Status), latestAttempts(ctx, l, r)
	request := wire.WantReplicas{By: r.By}
	var refs []operation.Guest
	for _, g := range guests {
		pair := pairs.nameOf(g)
		refs = append(refs, operation.Guest{UUID: g.Ref.UUID, Name: g.Ref.Name, Pair: pair})
		if earlier, isRaised := r.Saved.ReplicaCounts[pair]; isRaised && !g.HasEnded {
			kept := keptReplicas(pairs.Of(g.Ref), attempts[pair], r.Cancel.Abort)
			request.Specs = append(request.Specs, ft.ReplicaSpec{Pair: pair, Count: max(earlier, kept)})
		}
	}
	var err error
	if len(request.Specs) > 0 {
		_, err = l.WantReplicas(ctx, request)
	}
	return errors.Join(err, r.StopGuests(ctx, refs))
}

// keptReplicas returns how many replicas a guest has when its last attempt has ended. The status may or may not list that one's replica.
func keptReplicas(p *overview.PairStatus, last attempt, aborts bool) int {
	hosts := summary.SetOf(p).Hosts()
	if last.from != "" { // The move of a replica does not change their number.
		return min(len(hosts), summary.SetOf(p).Wanted)
	}
	others := len(slices.DeleteFunc(hosts, func(h ft.HostID) bool { return h == last.to }))
	if last.phase == ft.MoveDone || last.isRunning() && !aborts {
		return others + 1
	}
	return others
}

// awaitCopies waits until no copy is being made for the guests, and until the status shows the finished ones and the new pairs.
func (w *Work) awaitCopies(ctx context.Context, l Leader, r *operation.Run) error {
	sayItContinues(r)
	w.noticeWithdrawal(ctx, l, r)
	var attempts map[string]attempt
	none := func(isPending func(*Guest, *overview.PairStatus, attempt) bool) bool {
		pairs := PairsIn(&r.Status)
		return !slices.ContainsFunc(w.held(&r.State), func(g *Guest) bool {
			return !g.HasEnded && isPending(g, pairs.Of(g.Ref), attempts[pairs.nameOf(g)])
		})
	}
	isUnreported := func(g *Guest, p *overview.PairStatus, last attempt) bool {
		if p == nil {
			return r.WantsProtection(g.Ref.UUID)
		}
		return last.phase == ft.MoveDone && !slices.Contains(summary.SetOf(p).InSync(), last.to)
	}
	// An attempt can be matched with its guest only when the status shows the guest's pair.
	if _, err := r.AwaitWork(ctx, operation.SettleTimeout, func() bool { return none(isUnreported) }); err != nil {
		return err
	}
	if _, err := r.AwaitWork(ctx, operation.NoLimit, func() bool {
		attempts = latestAttempts(ctx, l, r)
		return none(func(_ *Guest, _ *overview.PairStatus, last attempt) bool { return last.isRunning() })
	}); err != nil {
		return err
	}
	_, err := r.AwaitWork(ctx, operation.SettleTimeout, func() bool { return none(isUnreported) })
	return err
}

// undo ends the new protections that have got no replica, and takes back the copies that withdraw has counted and that have failed since.
func (w *Work) undo(ctx context.Context, l Leader, r *operation.Run) error {
	guests := w.held(&r.State)
	pairs, attempts := PairsIn(&r.Status), latestAttempts(ctx, l, r)
	var failed []*Guest
	requests, _ := progressOf(ctx, l, pairs, guests) // Only a host that no longer leads fails here.
	for i, request := range requests {
		g, last := guests[i], attempts[request.Pair]
		if g.HasEnded || isAlive(request) || last.isRunning() {
			continue
		}
		hasReplica := last.phase == ft.MoveDone || len(summary.SetOf(pairs.Of(g.Ref)).InSync()) > 0
		hasBegun := r.HasBegun(g.Ref) && r.WantsProtection(g.Ref.UUID)
		switch {
		case hasBegun && !hasReplica && !w.IsOfRule:
			g.Spec.Pair = request.Pair
			if g.isUndone = rollBack(ctx, l, r, g); g.isUndone {
				r.Done(g.Ref, g.Ref.Name+" is not protected, as before")
			}
		case last.hasFailed() && r.IsWithdrawn() && !r.Cancel.Abort:
			failed = append(failed, g)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return w.withdraw(ctx, l, r, failed)
}
