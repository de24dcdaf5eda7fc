package ledger

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// addEvent appends an event to the event log that operators read, with the next sequence number and the time, author and reason
// of the entry. Only Apply creates events, so all voters have the same ones.
func (l *Ledger) addEvent(e Entry, ev ft.Event) {
	ev.Seq = 1
	ev.At = e.At
	ev.By = e.By
	ev.Reason = e.Reason
	if n := len(l.Events); n > 0 {
		ev.Seq = l.Events[n-1].Seq + 1
	}
	l.Events = keepLast(append(l.Events, ev), eventsMax)
}

// startText returns the text of the event for a run (an execution of a plan) that starts. If the run only concerns mirrored
// guests, the text names them.
func startText(r *ft.Run) string {
	if len(r.Moves) == 0 || !ft.OnlyMirrored(r.Pairs, r.Plan.Moves...) {
		return fmt.Sprintf("plan %s starts: %s, %v", r.Plan.ID, phrase.Count(len(r.Moves), "move"), r.Plan.Approach)
	}
	guests := make([]string, len(r.Plan.Moves))
	for i, m := range r.Plan.Moves {
		guests[i] = m.Domain
	}
	return fmt.Sprintf("plan %s starts, for the replicas of %s", r.Plan.ID, phrase.List(slices.Compact(phrase.InOrder(guests)), 4))
}

// moveEvent returns the event for a new state of a move.
func moveEvent(run *ft.Run, m ft.Move, progress ft.MoveRun) ft.Event {
	text := moveSubject(run, m) + ": "
	switch {
	case progress.Phase == ft.MoveIntent && progress.Attempt > 1:
		text += fmt.Sprintf("starts, attempt %d", progress.Attempt)
	case progress.Phase == ft.MoveIntent:
		text += "starts"
	case progress.Phase == ft.MoveWaiting:
		text += "failed, will be tried again"
	default:
		text += progress.Phase.String()
	}
	if progress.Detail != "" && progress.Phase != ft.MoveIntent {
		text += "; " + progress.Detail
	}
	wentWell := progress.Phase == ft.MoveIntent || progress.Phase == ft.MoveDone
	return ft.Event{Kind: ft.EventMove, Plan: run.Plan.ID, Pair: m.Pair, Host: m.From, Text: text, Caveat: !wentWell}
}

// moveSubject returns how events refer to a move. A move of a mirrored guest's replica is described by what happens to the
// disks.
func moveSubject(run *ft.Run, m ft.Move) string {
	switch {
	case !ft.OnlyMirrored(run.Pairs, m):
		return fmt.Sprintf("move %d %v", m.ID, m)
	case m.Kind == ft.KindShrink:
		return fmt.Sprintf("deleting the replica of %s on %s", m.Domain, m.From)
	case m.To == "":
		return "ending the protection of " + m.Domain
	case m.From == "":
		return fmt.Sprintf("copying %s to %s", m.Domain, m.To)
	}
	return fmt.Sprintf("copying %s to %s, in place of its replica on %s", m.Domain, m.To, m.From)
}
