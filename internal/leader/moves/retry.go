package moves

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
	"ftagent/internal/planner"
)

// This file decides what happens after a move of the running plan has failed. The failure's code determines whether the same
// move is repeated after a delay, and whether a later plan may try again, possibly with another destination.

// failAttempt closes an attempt that has left the guest where it was. The move is retried later, or given
// up.
func (x *Executor) failAttempt(m ft.Move, progress ft.MoveRun, code string, detail ft.Reason) {
	switch {
	case !retry.OptionsOf(code).CanRepeat || x.Run.Cancel != nil || m.Auto: // a repair is retried according to its RepairState, so the run can end
		x.proposeResult(m, ft.MoveFailed, code, detail)
	case progress.Attempt < x.State.Settings.AttemptsMax():
		x.proposeResult(m, ft.MoveWaiting, code, detail)
	case progress.Attempt == 1:
		x.proposeResult(m, ft.MoveFailed, code, detail)
	default:
		x.proposeResult(m, ft.MoveFailed, code, reasons.AttemptsUsedUp.With(progress.Attempt, detail))
	}
}

// inBackoff reports whether a failed move is still in its backoff before the next attempt. A leader that did not see the failure
// waits for the full delay, because the clocks of two leaders are never compared.
func (x *Executor) inBackoff(progress ft.MoveRun) bool {
	if progress.Attempt == 0 {
		return false
	}
	at, ok := x.State.RetryAt[progress.Move]
	if !ok {
		at = x.Now.Add(retry.Backoff(progress.Attempt))
		x.State.RetryAt[progress.Move] = at
	}
	return x.Now.Before(at)
}

// endForbiddenMove ends a move that must not start any more: as skipped, or as failed if it was attempted
// before.
func (x *Executor) endForbiddenMove(m ft.Move, progress ft.MoveRun, code string, why ft.Reason) {
	if progress.Attempt == 0 {
		if x.isUnneeded(m, code) {
			code = ft.CodeUnneeded
		}
		x.proposeResult(m, ft.MoveSkipped, code, why)
		return
	}
	x.proposeResult(m, ft.MoveFailed, code, reasons.RetryForbidden.With(phrase.Count(progress.Attempt, "attempt"), progress.Code, why))
}

// isUnneeded reports whether a move that is skipped with the given code leaves nothing undone. That is so only for a move that the
// leader has planned automatically, for a guest that has changed since. An operator's move has a goal that the leader cannot judge.
func (x *Executor) isUnneeded(m ft.Move, code string) bool {
	p := x.PairNow(m.Pair)
	primaryIsAlive := p != nil && p.Primary != nil && reported.StateOf(x.View, p.Primary.Host) == ft.StateAlive
	hasChanged := code == ft.RefusedNotHere || code == ft.RefusedPrimary && primaryIsAlive
	switch {
	case !hasChanged:
		return false
	case m.Auto: // A guest that still lacks a replica gets a new repair.
		return true
	case x.Run.By != ft.AutoBy || x.Run.Failback || m.Unpaired:
		return false
	}
	return p == nil || x.isWellPlaced(p)
}

// isWellPlaced reports whether a pair is compliant, and has no secondary that is crowded or on a draining host.
func (x *Executor) isWellPlaced(p *ft.Pair) bool {
	table := x.PlacementTable()
	row := slices.IndexFunc(table.Snapshot.Pairs, func(other ft.Pair) bool { return other.Name == p.Name })
	isDraining := func(secondary ft.Instance) bool {
		host := reported.HostByName(x.View, secondary.Host)
		return host != nil && host.Draining
	}
	return table.Rows[row].Placed == ft.PairCompliant && !planner.Crowded(table, row) && !slices.ContainsFunc(p.Secondaries, isDraining)
}
