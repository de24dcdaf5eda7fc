package replicas

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
)

// waitReportDelay is how long a wait may last before its reason is reported.
const waitReportDelay = time.Second

// Watch follows the leader's attempts to fulfil some requests for replicas. The leader keeps trying until a request is met, refused or
// cancelled. Until then, the request is open. Each attempt is a move in one of the leader's plans, which may also contain the moves
// of other guests.
type Watch struct {
	Batch
	leader Leader
	run    *operation.Run
	began  time.Time

	lastAttempt *wire.RunView // lastAttempt is the most recent attempt, without the moves of other guests.
	// followedMoves holds the moves that have already been followed.
	followedMoves map[ft.MoveRef]bool
}

// watched is what a watch has seen of one guest.
type watched struct {
	// Progress is the last state of the guest's request for replicas.
	Progress   wire.ReplicaProgress
	firstCount int       // firstCount is the number of replicas with which the watch began.
	placedOn   ft.HostID // placedOn is the host on which the guest was seen to get a secondary.
	// set is zero unless the guest has, had or is to have several replicas.
	set         summary.Set
	shownReason string // shownReason is the last reason for a wait that was shown.
}

// watch waits until the requested replicas exist and protect their guests. It first follows the leader's attempts to create
// them. A replica that has caught up may then still be compared with the guest's disks, and protects the guest only afterwards,
// so watch also waits for that comparison. Finally, it waits until guests with several replicas have all of them.
func (w *Watch) watch(ctx context.Context) error {
	sayItContinues(w.run)
	if err := w.followAttempts(ctx, w.awaitsFirstReplicas); err != nil || w.Detach {
		return err
	}
	for _, g := range w.Guests {
		if p := operation.PairOf(w.run.Status, g.Spec.Pair); p != nil && p.Protection != nil && p.Protection.Uncompared {
			if err := w.awaitCompared(ctx, *p); err != nil {
				return err
			}
			g.Progress.State = ft.RequestMet
		}
	}
	return w.followAttempts(ctx, w.awaitsCounts)
}

// leaderContinues returns the error for Ctrl-C while the leader is creating replicas, and no plan is being followed.
func leaderContinues() *exit.Error {
	return exit.New(exit.Interrupted, "stopped watching; the leader continues", "ftctl status shows what it is waiting for; run ftctl cancel to stop it")
}

func sayItContinues(r *operation.Run) {
	stopped := leaderContinues()
	r.IfInterrupted(stopped.Text, stopped.Hint)
}

// followAttempts displays the leader's attempts until awaits returns no guest. It also returns if the leader has attempted nothing for
// a minute, not counting the time for which awaits says that it is blocked. With Detach, it returns as soon as there is an attempt.
func (w *Watch) followAttempts(ctx context.Context, awaits func(waited time.Duration) (_ []*Guest, isBlocked bool)) error {
	for isFresh := true; ; {
		var attempted *Guest
		var queryErr error
		began, lastActiveAt := time.Now(), time.Now()
		_, err := w.run.AwaitWork(ctx, operation.NoLimit, func() bool {
			if !isFresh {
				queryErr = w.refresh(ctx)
			}
			isFresh = false
			pending, isBlocked := awaits(time.Since(began))
			if isBlocked {
				lastActiveAt = time.Now()
			}
			if i := slices.IndexFunc(pending, w.hasNewAttempt); i >= 0 {
				attempted = pending[i]
				return true
			}
			return len(pending) == 0 || time.Since(lastActiveAt) > operation.PairChangeTimeout || operation.IsPermanent(queryErr)
		})
		if err != nil || attempted == nil || w.Detach {
			return cmp.Or(err, queryErr)
		}
		if err := w.followAttempt(ctx, attempted); err != nil {
			return err
		}
	}
}

func (w *Watch) hasNewAttempt(g *Guest) bool {
	return g.Progress.Plan != "" && !w.followedMoves[g.Progress.Move]
}

// awaitsFirstReplicas returns the guests whose requests are open, and that have not been seen to get a replica.
func (w *Watch) awaitsFirstReplicas(waited time.Duration) (pending []*Guest, isBlocked bool) {
	for _, g := range w.Guests {
		if g.placedOn == "" && (g.Progress.Open() || w.hasNewAttempt(g)) {
			pending = append(pending, g)
		}
	}
	if len(pending) == 0 || slices.ContainsFunc(pending, w.hasNewAttempt) {
		return pending, false
	}
	first := pending[0]
	if why := first.Progress.Waits; why != "" && why != first.shownReason && waited >= waitReportDelay {
		first.shownReason = why
		w.run.Note(w.run.Status.Called(first.Spec.Pair), why)
	}
	return pending, first.Progress.Held
}

// followAttempt displays the watch's own moves in the plan of a guest's latest attempt, until these moves have ended.
func (w *Watch) followAttempt(ctx context.Context, attempted *Guest) error {
	planContinues := plans.StoppedWatching(attempted.Progress.Plan)
	w.run.ReplaceInterruption(leaderContinues(), planContinues)
	defer w.run.ReplaceInterruption(planContinues, leaderContinues())
	v, err := plans.FollowPart(ctx, w.leader, w.run, attempted.Progress.Plan, func(run ft.Run) ft.Run {
		attempted.work.noticeWithdrawal(ctx, w.leader, w.run)
		return w.ownPart(run)
	})
	w.followedMoves[attempted.Progress.Move] = true
	if ft.HasCode(err, ft.FaultInput) { // Another plan has replaced this one. The progress of the requests has the results.
		return nil
	} else if err != nil {
		return err
	}
	w.lastAttempt = &v
	for _, g := range w.Guests {
		i := v.Run.NewReplica(g.Spec.Pair)
		if i < 0 {
			continue
		}
		w.followedMoves[v.Run.Ref(i)] = true
		if v.Run.Moves[i].Phase == ft.MoveDone {
			g.placedOn = v.Run.Plan.Moves[i].To
		}
	}
	return nil
}

// ownPart returns the part of a run that has the new attempts for the guests. The whole run may last for hours.
func (w *Watch) ownPart(run ft.Run) ft.Run {
	var own []int
	for _, g := range w.Guests {
		i := run.NewReplica(g.Spec.Pair)
		if i < 0 {
			continue
		}
		// Keep a move that has not been followed yet, and that the leader has begun for this request or after it.
		if m := run.Ref(i); !w.followedMoves[m] && (g.Progress.Plan != "" || m.Follows(g.Progress.After)) {
			own = append(own, i)
		}
	}
	if w.onFirstPlan != nil && len(own) == len(run.Moves) {
		w.onFirstPlan(run.Plan)
		w.onFirstPlan = nil
	}
	return plans.PartOf(run, own...)
}

// refresh updates the progress of the requests.
func (w *Watch) refresh(ctx context.Context) error {
	all, err := progressOf(ctx, w.leader, Pairs{}, w.Guests)
	for i, progress := range all {
		w.Guests[i].Progress = progress
	}
	return err
}

// awaitCompared waits until the comparison of a guest's replica has finished. It returns an error if the guest or its replica
// disappears first.
func (w *Watch) awaitCompared(ctx context.Context, p overview.PairStatus) error {
	w.run.Note(p.Called(), p.Protection.Reason)
	isLost := false
	_, err := w.run.AwaitWork(ctx, operation.NoLimit, func() bool {
		current := operation.PairOf(w.run.Status, p.Name)
		hasBothInstances := current != nil && current.Primary != nil && len(current.Secondaries) > 0
		isLost = !hasBothInstances || current.Protection == nil
		return isLost || current.Protection.State.State().HasReplica()
	})
	if isLost {
		return exit.New(exit.Failed, fmt.Sprintf("%s is not protected: the comparison of its replica stopped early", p.Called()), "see ftctl status")
	}
	return err
}
