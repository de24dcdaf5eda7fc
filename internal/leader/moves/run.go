package moves

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/replicas"
	"ftagent/internal/leader/round"
	"ftagent/internal/leader/stale"
)

// Executor starts and ends the moves of the running plan.
type Executor struct {
	*round.Round
	needs    *replicas.Needs
	repairer *replicas.Repairer
	remover  *stale.Remover

	anyInBackoff bool               // some move is waiting for its next attempt
	closedMoves  map[int]ft.MoveRun // by move ID, the results that this Step has proposed
	// catchUps has the start time of each open move that is a catch-up, by move ID.
	catchUps map[int]time.Time
	// unprotectedMS is how long the move being closed left its pair unprotected.
	unprotectedMS int64
}

// NewExecutor returns an Executor for one Step.
func NewExecutor(r *round.Round) *Executor {
	return &Executor{Round: r, needs: replicas.NewNeeds(r.Cluster), repairer: replicas.NewRepairer(r), remover: stale.NewRemover(r)}
}

// AdvanceRun processes each move of the running plan.
func (x *Executor) AdvanceRun() {
	run := x.Run
	x.catchUps = map[int]time.Time{}
	for i := range run.Moves {
		if run.Moves[i].Phase == ft.MoveIntent {
			x.settleMove(run.Plan.Moves[i], run.Moves[i])
			if _, closed := x.closedMoves[run.Moves[i].Move]; !closed {
				x.OpenMoves = append(x.OpenMoves, run.Plan.Moves[i])
			}
			if progress := run.Moves[i]; progress.CatchUp {
				x.catchUps[progress.Move] = progress.Started
			}
		}
		x.anyInBackoff = x.anyInBackoff || run.Moves[i].Phase == ft.MoveWaiting && run.Moves[i].Attempt > 0
	}
	x.skipCancelledMoves()
	x.startWaiting()
	x.endRunIfFinished()
}

// proposeResult proposes the outcome of an attempt at a move, and updates the guest's repair state and replica request.
func (x *Executor) proposeResult(m ft.Move, phase ft.MovePhase, code string, detail ft.Reason) {
	if x.closedMoves == nil {
		x.closedMoves = map[int]ft.MoveRun{}
	}
	x.closedMoves[m.ID] = ft.MoveRun{Move: m.ID, Phase: phase, Code: code}
	if phase == ft.MoveDone {
		x.State.LastDone[m.Pair] = leader.DoneMove{Move: m, Ended: x.Now}
	}
	switch failed := phase == ft.MoveFailed || phase == ft.MoveSkipped; {
	case m.Kind == ft.KindProtect && failed && x.whyReplan(m).IsZero():
		x.repairer.RecordFailure(m, phase, code, detail)
	case m.Kind == ft.KindProtect && phase == ft.MoveDone:
		x.repairer.RecordSuccess(m)
	case m.Kind == ft.KindShrink && failed:
		x.repairer.ShrinkFailed(m, code, detail)
	}
	delete(x.State.Blocked, m.ID)
	delete(x.State.DoubtSince, m.ID)
	delete(x.State.RetryAt, m.ID)
	x.ProposeForRun(ledger.Entry{Kind: ledger.EntryResult, Move: m.ID, Phase: phase, Code: code, Detail: detail.String(), UnprotectedMS: x.unprotectedMS})
	if m.Kind == ft.KindProtect && phase.Ended() {
		x.repairer.RecordAttemptInRequest(m, phase, code, detail)
	}
}

// progressOf returns the phase and the code of a move, including changes made by this call.
func (x *Executor) progressOf(id int) ft.MoveRun {
	if progress, ok := x.closedMoves[id]; ok {
		return progress
	}
	for _, progress := range x.Run.Moves {
		if progress.Move == id {
			return progress
		}
	}
	return ft.MoveRun{Move: id}
}

// endRunIfFinished proposes the end of the running plan once all of its moves have ended.
func (x *Executor) endRunIfFinished() {
	end := ledger.Entry{Kind: ledger.EntryEnd, Outcome: ft.RunDone}
	wentAsPlanned := true
	for i := range x.Run.Moves {
		progress := x.progressOf(x.Run.Moves[i].Move)
		wentAsPlanned = wentAsPlanned && progress.Phase == ft.MoveDone
		switch {
		case !progress.Phase.Ended():
			return
		case progress.Phase == ft.MoveDone, progress.IsUnneeded():
		// a repair that joined an operator's plan does not affect that plan's outcome
		case x.Run.Plan.Moves[i].Auto && x.Run.By != ft.AutoBy && !x.Run.Replenishes():
		case x.Run.Cancel != nil:
			end.Outcome = ft.RunCancelled
		default:
			end.Outcome = ft.RunPartly
		}
	}
	if !wentAsPlanned {
		end.Reached = new(x.reachedCompliance())
	}
	x.ProposeForRun(end)
}

// reachedCompliance returns the compliance at the end of the running plan. A plan can be cancelled while reports are missing, and
// the last recorded compliance is then more accurate than the view.
func (x *Executor) reachedCompliance() ft.Compliance {
	if samples := x.State.Ledger.Compliance.Samples; !x.View.Unsettled.IsZero() && len(samples) > 0 {
		return samples[len(samples)-1].Compliance
	}
	return x.PlacementTable().Compliance()
}
