package plans

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file turns the outcome of a run into a summary and an error.

// UnprotectedSuffix follows the name of a running guest whose protection has ended.
const UnprotectedSuffix = " is no longer protected; it keeps running"

// Report shows the summary of a run that has ended.
func Report(ctx context.Context, l Leader, log operation.Log, v wire.RunView) {
	if m := v.Run.Plan.Moves; len(m) == 1 && m[0].Kind == ft.KindUnprotect && countByPhase(v.Run)[ft.MoveDone] == 1 {
		log.ShowResult(v, m[0].Domain+UnprotectedSuffix)
		return
	}
	end := Tally(v.Run)
	if !ft.OnlyMirrored(v.Run.Pairs, v.Run.Plan.Moves...) {
		if s, err := l.Status(ctx); err == nil && s.Summary.Pairs > 0 { // Without the status, the summary only counts the moves.
			end += "; " + phrase.Compliant(s.Summary)
		}
	}
	if took := phrase.Took(v.Run.Started, v.Run.Ended); took != "" {
		end += "; it took " + took
	}
	log.Say("%s", end)
	log.ShowResult(v, "")
}

// countByPhase counts the moves of a run by their phase.
func countByPhase(run ft.Run) map[ft.MovePhase]int {
	n := map[ft.MovePhase]int{}
	for _, m := range run.Moves {
		n[m.Phase]++
	}
	return n
}

// Tally returns a summary such as "4 moves done, 0 failed". It adds the numbers of skipped and unfinished moves if there are
// any.
func Tally(run ft.Run) string {
	n := countByPhase(run)
	s := fmt.Sprintf("%s done, %d failed", phrase.Count(n[ft.MoveDone], "move"), n[ft.MoveFailed])
	if skipped := n[ft.MoveSkipped]; skipped > 0 {
		s += fmt.Sprintf(", %d skipped", skipped)
	}
	if open := n[ft.MoveWaiting] + n[ft.MoveIntent]; open > 0 {
		s += fmt.Sprintf(", %d unfinished", open)
	}
	return s
}

// FailedMovesError is the error of a run in which moves have failed.
type FailedMovesError struct {
	error
	Why string // Why is the reason why the first move failed, for callers that have not displayed the run.
}

func (f *FailedMovesError) Unwrap() error { return f.error }

// CancelledError is the error of a run that an operator has cancelled.
type CancelledError struct{ error }

func (c *CancelledError) Unwrap() error { return c.error }

// runError returns an error unless all moves of a run have succeeded. retriesUntil is the time until which the leader tries to
// continue the run, or zero if it does not.
func runError(run ft.Run, retriesUntil time.Time) error {
	n := countByPhase(run)
	notMade := fmt.Sprintf("%d of %s not completed", len(run.Moves)-n[ft.MoveDone], phrase.Count(len(run.Moves), "move"))
	switch {
	case run.Outcome == ft.RunDone && n[ft.MoveFailed]+n[ft.MoveSkipped] == 0:
		return nil
	case run.Outcome == ft.RunCancelled:
		hint := "run ftctl rebalance to plan the remaining moves"
		if run.Cancel != nil && run.Cancel.Undrain != "" {
			hint = "the leader creates a new plan for the other drains, if there are any"
		}
		return &CancelledError{exit.New(exit.Failed, DescribeCancellation(run)+"; "+notMade, hint)}
	case !retriesUntil.IsZero():
		return exit.New(exit.Failed, fmt.Sprintf("plan %s: %s yet", run.Plan.ID, notMade), phrase.Replans(retriesUntil)+"; run ftctl plan show --follow to watch, or ftctl cancel to stop")
	}
	f := &FailedMovesError{error: exit.New(exit.Failed, fmt.Sprintf("plan %s: %s", run.Plan.ID, notMade), "fix the cause, then run ftctl rebalance to plan again from the current state")}
	if i := slices.IndexFunc(run.Moves, func(m ft.MoveRun) bool { return m.Phase == ft.MoveFailed }); i >= 0 {
		f.Why = run.Moves[i].Detail
	}
	return f
}

// DescribeCancellation returns the message that a run was cancelled, and by whom.
func DescribeCancellation(run ft.Run) string {
	text := fmt.Sprintf("plan %s was cancelled", run.Plan.ID)
	if run.Cancel != nil {
		text += phrase.AuditInfo(run.Cancel.AuditInfo)
	}
	return text
}
