package ledger

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A run is one execution of a plan, whose moves create, move or remove replicas. This file applies the entries that change the
// current run. Each attempt at a move takes two entries: an intent, which is committed before the leader sends the order to a
// host, and a result. A new leader can therefore tell which orders may be in progress.

func moveIndex(r *ft.Run, move int) int {
	return slices.IndexFunc(r.Moves, func(m ft.MoveRun) bool { return m.Move == move })
}

// joinRun appends independent moves to the running run.
//
// If the run was cancelled, the moves are accepted only if the entry's copy of the run also has the cancel, which shows that
// the leader knew of it. Otherwise the cancel was committed after the leader's decision.
func (l *Ledger) joinRun(e Entry) error {
	r := l.Run
	isRunning := r != nil && r.Name() == e.RunName && r.Outcome == ft.RunRunning
	if !isRunning || r.Cancel != nil && e.Run.Cancel == nil {
		return fmt.Errorf("ledger: moves for run %q: it is not running, or cancelled", e.RunName)
	}
	// The cancel does not apply to the moves that join now, so record where they begin.
	if r.Cancel != nil && r.Cancel.SparesFrom == 0 {
		r.Cancel = new(*r.Cancel)
		r.Cancel.SparesFrom = len(r.Moves) + 1
	}
	r.Plan.Moves, r.Moves = slices.Clip(r.Plan.Moves), slices.Clip(r.Moves) // Clones of the ledger share these lists, so append must copy them.
	for _, m := range e.Run.Plan.Moves {
		m.ID = len(r.Moves) + 1
		m.After = []int{}
		r.Plan.Moves = append(r.Plan.Moves, m)
		r.Moves = append(r.Moves, ft.MoveRun{Move: m.ID})
	}
	others := slices.DeleteFunc(slices.Clone(r.Pairs), func(p ft.Pair) bool { return ft.PairByName(e.Run.Pairs, p.Name) != nil })
	r.Pairs = append(others, e.Run.Pairs...)
	slices.SortFunc(r.Pairs, func(a, b ft.Pair) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

// endRun records the outcome of a run. It returns an error if one of the run's moves has not ended.
func endRun(r *ft.Run, e Entry) error {
	for _, m := range r.Moves {
		if !m.Phase.Ended() {
			return fmt.Errorf("ledger end of run %q: move %d is %v", e.RunName, m.Move, m.Phase)
		}
	}
	r.Outcome, r.Ended = e.Outcome, e.At
	r.Reached = e.Reached
	return nil
}

// cancelRun cancels a run, and reports whether that changed anything. A cancel that comes from aborting one drain (Undrain)
// lets the other drains continue. A second cancel can only widen the first: it can abort running migrations, also stop those
// other drains, or cover the moves that have joined since.
func cancelRun(r *ft.Run, e Entry) bool {
	c := ft.Cancel{AuditInfo: e.AuditInfo, Abort: e.Abort, Undrain: e.Target}
	if earlier := r.Cancel; earlier != nil {
		c.Abort = c.Abort || earlier.Abort
		if earlier.Undrain == "" {
			c.Undrain = ""
		}
		sameDrainEffect := (c.Undrain == "") == (earlier.Undrain == "")
		if c.Abort == earlier.Abort && sameDrainEffect && earlier.SparesFrom == 0 {
			return false
		}
	}
	r.Cancel = &c
	return true
}

// howCancelled returns the end of the event text about a cancelled run.
func howCancelled(r *ft.Run) string {
	switch {
	case r.Outcome != ft.RunRunning:
		return ": no other plan follows it"
	case r.Cancel.Abort:
		return ", running migrations are aborted"
	}
	return ", running migrations continue"
}

// advanceMove applies an intent or a result to the progress of a move. It returns an error if the entry does not fit the move's
// phase, attempt or term.
func advanceMove(m *ft.MoveRun, e Entry) error {
	isOpenAttempt := m.Phase == ft.MoveIntent && e.Attempt == m.Attempt
	switch {
	case e.Kind == EntryIntent && m.Phase == ft.MoveWaiting && e.Attempt == m.Attempt+1:
		m.Phase = ft.MoveIntent
		m.Attempt = e.Attempt
		m.Term = e.Term
		m.Started = e.At
		m.Ended = time.Time{}
		m.CatchUp = e.CatchUp
	case e.Kind == EntryIntent && isOpenAttempt && e.Term > m.Term:
		m.Term = e.Term // A new leader takes over the open attempt.
	case e.Kind == EntryResult && allowsResult(*m, e.Phase):
		m.Phase = e.Phase
		m.Code = e.Code
		m.Detail = e.Detail
		m.Ended = e.At
		m.UnprotectedMS = e.UnprotectedMS
	default:
		return fmt.Errorf("ledger %v of move %d, attempt %d: it is %v, attempt %d, term %d", e.Kind, e.Move, e.Attempt, m.Phase, m.Attempt, m.Term)
	}
	return nil
}

// allowsResult reports whether a result may take a move from its current phase to the phase next.
func allowsResult(m ft.MoveRun, next ft.MovePhase) bool {
	switch {
	case m.Phase == ft.MoveIntent && next == ft.MoveWaiting: // The attempt has failed, and will be retried.
		return true
	case m.Phase == ft.MoveIntent:
		return next.Ended() && next != ft.MoveSkipped
	case m.Phase == ft.MoveWaiting && next == ft.MoveFailed: // The move is given up between two attempts.
		return m.Attempt > 0
	}
	return m.Phase == ft.MoveWaiting && next == ft.MoveSkipped
}

// acceptsEntry reports whether an entry may change a run. A run that has partly failed can still be cancelled, which prevents
// the leader from retrying its failed moves in a new run.
func acceptsEntry(r *ft.Run, e Entry) bool {
	if r == nil || r.Name() != e.RunName {
		return false
	}
	if r.Outcome == ft.RunPartly {
		return e.Kind == EntryCancel
	}
	return r.Outcome == ft.RunRunning
}
