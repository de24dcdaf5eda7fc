package ledger

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Task is a stored operation. The leader works on it until it ends, and a new leader resumes it. The ledger only stores tasks.
// Package operation interprets them.
type Task struct {
	ID     string `json:"id"`
	Action string `json:"action"`
	// Guest, UUID and Pair describe the guest at the time of the request, if the task is about exactly one.
	Guest string `json:"guest"`
	UUID  string `json:"uuid"`
	Pair  string `json:"pair,omitempty"`
	// Goal is what the task is to achieve, as JSON. It is set when the task is added, and removed when it ends.
	Goal   string `json:"goal,omitempty"`
	Claims Claims `json:"claims,omitzero"`
	Role   string `json:"role,omitempty"` // the role with which the task's steps are made
	// Request is the body of the request to the published API, if there was one. State is what the task has saved for the next
	// leader. Both are JSON.
	Request string   `json:"request,omitempty"`
	State   string   `json:"state,omitempty"`
	Text    string   `json:"text"` // what was requested, in one line
	Notes   []string `json:"notes,omitempty"`
	Done    []string `json:"done,omitempty"` // the results of the latest steps
	// Released has the claimed guests that the task no longer changes. An update adds to the list.
	Released []string `json:"released,omitempty"`
	// Reclaims is set in an update whose Claims replace the earlier ones.
	Reclaims bool        `json:"reclaims,omitempty"`
	Cancel   *TaskCancel `json:"cancel,omitempty"` // Cancel is set once the task is to end early.
	ft.AuditInfo
	Term  ft.Term    `json:"term,omitempty"`  // Term is the term in which the task was accepted. The ledger sets it.
	Ended time.Time  `json:"ended,omitzero"`  // Ended is zero while the task is running.
	Error *TaskError `json:"error,omitempty"` // Error is nil unless the task has failed.
}

// TaskError is the part of an ft.Fault that the ledger stores.
type TaskError struct {
	Code       ft.FaultCode `json:"code"`
	Text       string       `json:"error"`
	Hint       string       `json:"hint,omitempty"`
	NotApplied bool         `json:"undone,omitempty"`
	Refusal    *ft.Refusal  `json:"refusal,omitempty"`
	Cause      ft.Cause     `json:"cause,omitempty"`
	Field      string       `json:"field,omitempty"`
}

// TaskErrorOf returns the stored form of a fault, which may be nil.
func TaskErrorOf(f *ft.Fault) *TaskError {
	if f == nil {
		return nil
	}
	return &TaskError{Code: f.Code, Text: f.Text, Hint: f.Hint, NotApplied: f.NotApplied, Refusal: f.Refusal, Cause: f.Cause, Field: f.Field}
}

// Fault returns the error as a new fault, or nil if e is nil.
func (e *TaskError) Fault() *ft.Fault {
	if e == nil {
		return nil
	}
	return &ft.Fault{Code: e.Code, Text: e.Text, Hint: e.Hint, NotApplied: e.NotApplied, Refusal: e.Refusal, Cause: e.Cause, Field: e.Field}
}

// Claims lists what a running task may change. They are set when the task is added, and removed when it ends.
type Claims struct {
	Guests []string    `json:"guests,omitempty"` // UUIDs, or the name of the pair where the UUID is unknown
	Hosts  []ft.HostID `json:"hosts,omitempty"`
}

// TaskCancel is a request to end a task early.
type TaskCancel struct {
	Cause ft.Cause `json:"cause"` // ft.CauseCancelled or ft.CauseReplaced
	Text  string   `json:"text"`  // who or what has ended the task, such as "it was cancelled by ann"
	// StopsWork also ends the plans, switchovers and copies that the task has begun. Abort even aborts its running migrations.
	StopsWork bool `json:"stops_work,omitempty"`
	Abort     bool `json:"abort,omitempty"`
	ft.AuditInfo
}

// Running reports whether the leader is still working on the task.
func (t Task) Running() bool { return t.Ended.IsZero() }

// endedTasksMax is the number of ended tasks that the ledger keeps, so that their callers can fetch the results.
const endedTasksMax = 256

// recordTasks applies Entry.Tasks.
func (l *Ledger) recordTasks(e Entry) {
	for _, task := range e.Tasks {
		var event *ft.Event
		if l.Tasks, event = WithTask(l.Tasks, task, e.Term); event != nil {
			l.addEvent(Entry{AuditInfo: ft.AuditInfo{At: e.At, By: task.By, Reason: task.Reason}}, *event)
		}
	}
}

// WithTask returns a copy of a list with a task added or updated, and an event if the task begins or ends. It ignores the update of
// a task that has ended.
func WithTask(all []Task, task Task, term ft.Term) ([]Task, *ft.Event) {
	i := slices.IndexFunc(all, func(t Task) bool { return t.ID == task.ID })
	switch {
	case i < 0 && task.Running():
		task.Term = term
		return append(slices.Clone(all), task), task.startEvent()
	case i < 0 || !all[i].Running():
		return all, nil
	}
	all = slices.Clone(all)
	all[i] = all[i].updatedBy(task)
	if task.Running() {
		return all, nil
	}
	return withoutOldestEnded(all), new(task.resultEvent())
}

// updatedBy returns a running task after an update. The task's own goroutine and the requests of operators update it concurrently,
// so an update changes only the fields that it sets.
func (t Task) updatedBy(update Task) Task {
	t.State = cmp.Or(update.State, t.State)
	t.Cancel = cmp.Or(update.Cancel, t.Cancel)
	t.Released = slices.Concat(t.Released, update.Released)
	if update.Reclaims {
		t.Claims = update.Claims
	}
	if len(update.Done) > 0 {
		t.Done = update.Done
	}
	if !update.Running() {
		t.Ended, t.Error = update.Ended, update.Error
		t.Goal = ""
		t.Claims, t.Released = Claims{}, nil
	}
	return t
}

// startEvent returns the event for a new task. It returns nil for a task without a goal, which only version 5 has stored.
func (t Task) startEvent() *ft.Event {
	if t.Goal == "" {
		return nil
	}
	return &ft.Event{Kind: ft.EventOperator, Pair: t.Pair, Text: "the request to " + t.Text + " has begun as operation " + t.ID}
}

// resultEvent returns the event for a task that has ended. Its outcome makes ftctl audit show it as the result of the request.
func (t Task) resultEvent() ft.Event {
	event := ft.Event{Kind: ft.EventOperator, Pair: t.Pair, Outcome: ft.OutcomeDone, Text: "the request to " + t.Text + " was completed"}
	if len(t.Done) == 1 {
		event.Text += "; " + t.Done[0]
	}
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
