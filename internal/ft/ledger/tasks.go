package ledger

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Task is a change of a guest that was requested through the published API. The leader works on it until it ends, and a new leader
// resumes it. The ledger only stores tasks. Package automation interprets them.
type Task struct {
	ID     string `json:"id"`
	Action string `json:"action"`
	Guest  string `json:"guest"` // the guest's name at the time of the request
	UUID   string `json:"uuid"`
	Pair   string `json:"pair,omitempty"` // the guest's pair at the time of the request, if it had one
	// Request is the body of the request, and State is what the task has saved for the next leader. Both are JSON.
	Request string   `json:"request,omitempty"`
	State   string   `json:"state,omitempty"`
	Text    string   `json:"text"` // what was requested, in one line
	Notes   []string `json:"notes,omitempty"`
	ft.AuditInfo
	Term  ft.Term   `json:"term,omitempty"`  // Term is the term in which the task was accepted. The ledger sets it.
	Ended time.Time `json:"ended,omitzero"`  // Ended is zero while the task is running.
	Error *ft.Fault `json:"error,omitempty"` // Error is nil unless the task has failed.
}

// Running reports whether the leader is still working on the task.
func (t Task) Running() bool { return t.Ended.IsZero() }

// endedTasksMax is the number of ended tasks that the ledger keeps, so that their callers can fetch the results.
const endedTasksMax = 256

// recordTasks applies Entry.Tasks. It ignores the update of a task that has ended, because a replaced task may still report a result.
func (l *Ledger) recordTasks(e Entry) {
	for _, task := range e.Tasks {
		all := slices.Clone(l.Tasks)
		switch i := slices.IndexFunc(all, func(t Task) bool { return t.ID == task.ID }); {
		case i < 0 && task.Running():
			task.Term = e.Term
			all = append(all, task)
		case i >= 0 && all[i].Running():
			all[i] = task
		default:
			continue
		}
		l.Tasks = withoutOldestEnded(all)
		if !task.Running() {
			l.addEvent(Entry{AuditInfo: ft.AuditInfo{At: e.At, By: task.By, Reason: task.Reason}}, task.resultEvent())
		}
	}
}

// resultEvent returns the event for a task that has ended. Its outcome makes ftctl audit show it as the result of the request.
func (t Task) resultEvent() ft.Event {
	event := ft.Event{Kind: ft.EventOperator, Pair: t.Pair, Outcome: ft.OutcomeDone, Text: "the request to " + t.Text + " was completed"}
	if t.Error != nil {
		event.Outcome = ft.OutcomeFailed
		event.Text = "the request to " + t.Text + " was not completed; " + t.Error.Text
	}
	return event
}

// withoutOldestEnded removes the task that ended first, if there are more than endedTasksMax ended ones.
func withoutOldestEnded(all []Task) []Task {
	ended := slices.DeleteFunc(slices.Clone(all), Task.Running)
	if len(ended) <= endedTasksMax {
		return all
	}
	oldest := slices.MinFunc(ended, func(a, b Task) int { return a.Ended.Compare(b.Ended) })
	return slices.DeleteFunc(all, func(t Task) bool { return t.ID == oldest.ID })
}
