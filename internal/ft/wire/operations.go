package wire

import (
	"encoding/json"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

// An operation is a change that the leader completes in several steps, such as a drain. Package operation has the design.

// Submission asks the leader to begin an operation.
type Submission struct {
	// ID is chosen by the client, so that a repeated submission returns the same operation.
	ID     string `json:"id"`
	Action string `json:"action"`
	// Text describes the goal for the audit log of a refused request. An accepted one gets the leader's own description.
	Text   string `json:"text"`
	By     string `json:"by,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Confirmed is OperationStatus.Harms of the dry run. Unless it is nil, the leader refuses a goal that would do any other harm.
	Confirmed []string `json:"confirmed,omitzero"`
	// Goal is the JSON of a goal of package operation. The long values come last, because the audit log reads only the first bytes.
	Goal json.RawMessage `json:"goal"`
}

// OperationState is the progress of an operation.
type OperationState string

// The states of an operation.
const (
	OperationWaiting    OperationState = "waiting"
	OperationRunning    OperationState = "running"
	OperationCancelling OperationState = "cancelling"
	OperationDone       OperationState = "done"
	OperationFailed     OperationState = "failed"
	OperationCancelled  OperationState = "cancelled"
)

// OperationStatus describes a running or a recent operation.
type OperationStatus struct {
	ID     string `json:"id"`              // the operation's ID, which `ftctl cancel` takes
	Action string `json:"action"`          // the kind of change, such as `drain` or `switchover`
	Text   string `json:"text"`            // what was requested, in one line
	Guest  string `json:"guest,omitempty"` // the guest's name, if the operation is about exactly one
	// `waiting`, `running`, `cancelling`, `done`, `failed` or `cancelled`. An operation that a newer one has replaced is `cancelled`.
	State    OperationState `json:"state"`
	Progress string         `json:"progress,omitempty"` // the latest remark about an operation that has not ended
	Done     []string       `json:"done,omitempty"`     // the results of its latest steps
	Results  []GuestResult  `json:"results,omitempty"`  // what it has done for each guest
	// Finishing is the step that is being taken, if it can no longer be stopped. It finishes even after a cancellation.
	Finishing string `json:"finishing,omitempty"`
	// Harms says what the operation would delete, overwrite or stop. Only the response to a dry run has it.
	Harms   []string  `json:"harms,omitzero"`
	Error   *ft.Fault `json:"error,omitempty"`  // why it was not completed
	By      string    `json:"by,omitempty"`     // who requested it
	Reason  string    `json:"reason,omitempty"` // the reason that was given
	Started time.Time `json:"started,omitzero"` // when the leader accepted it
	Ended   time.Time `json:"ended,omitzero"`   // when it ended
}

// GuestResult is what an operation has done for one guest.
type GuestResult struct {
	Guest  string `json:"guest"`            // the guest's name at the time of the request
	UUID   string `json:"uuid,omitempty"`   // the guest's UUID
	Text   string `json:"text,omitempty"`   // the result, in one line; omitted if nothing was done for the guest
	Failed bool   `json:"failed,omitempty"` // true if the work on this guest has failed
}

// OperationList is the result of `ftctl operations`.
type OperationList struct {
	Version    int               `json:"version"`
	Operations []OperationStatus `json:"operations"` // the running and the recent operations, oldest first
}

// OperationCancel asks the leader to end an operation early.
type OperationCancel struct {
	ID string `json:"id"`
	// Interrupt leaves the plans, switchovers and copies running that the operation has begun.
	Interrupt bool `json:"interrupt,omitempty"`
	Abort     bool `json:"abort,omitempty"` // also abort running migrations
	// Finishing is OperationStatus.Finishing as the operator has seen it. The leader refuses the request if another step can no longer
	// be stopped.
	Finishing string `json:"finishing,omitempty"`
	By        string `json:"by,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// OperationWatch asks for the remarks of an operation that follow those that the client has got.
type OperationWatch struct {
	ID string `json:"id"`
	// Term and After are those of the previous OperationUpdate. Each leader numbers its remarks from the beginning.
	Term  ft.Term `json:"term,omitempty"`
	After int     `json:"after,omitempty"`
	// WaitMS is how long the leader may wait for a remark.
	WaitMS int64 `json:"wait_ms,omitempty"`
}

// OperationUpdate is the response to an OperationWatch.
type OperationUpdate struct {
	Status  OperationStatus `json:"status"`
	Term    ft.Term         `json:"term"`
	After   int             `json:"after"`
	Remarks []Remark        `json:"remarks,omitempty"`
	// IsSilent is true if the operation has ended, and this leader does not have its remarks.
	IsSilent bool `json:"is_silent,omitempty"`
}

// RemarkKind says what a remark shows.
type RemarkKind string

// The kinds of remarks. The comments name the fields that they use.
const (
	RemarkSay      RemarkKind = "say"      // Text
	RemarkWarn     RemarkKind = "warn"     // Text
	RemarkFailure  RemarkKind = "failure"  // Failure
	RemarkPlan     RemarkKind = "plan"     // Plan, Hosts, Pause
	RemarkEstimate RemarkKind = "estimate" // Plan, View, which is nil if no plan has run before
	RemarkConfirm  RemarkKind = "confirm"  // Plan
	RemarkProgress RemarkKind = "progress" // View, which is nil at the end of the display
	RemarkDetached RemarkKind = "detached" // Text
	RemarkDrains   RemarkKind = "drains"
	RemarkPrograms RemarkKind = "programs"
	RemarkResult   RemarkKind = "result" // Value, Text
	RemarkEnd      RemarkKind = "end"    // Value, Failure
)

// Remark is something that an operation shows to the clients that watch it.
type Remark struct {
	Kind RemarkKind `json:"kind"`
	// Changes counts the changes that the operation had made by then.
	Changes int                   `json:"changes,omitempty"`
	Text    string                `json:"text,omitempty"`
	Value   json.RawMessage       `json:"value,omitempty"`
	Plan    *ft.Plan              `json:"plan,omitempty"`
	Hosts   []overview.HostStatus `json:"hosts,omitempty"`
	Pause   *ft.Pause             `json:"pause,omitempty"`
	View    *RunView              `json:"view,omitempty"`
	Failure *Failure              `json:"failure,omitempty"`
	// Subject names the guest or the guests of a note. Clients do not get it, because Text begins with it.
	Subject string `json:"-"`
}

// Failure is an error of an operation, for ftctl and for programs.
type Failure struct {
	Exit  *exit.Error `json:"exit"`
	Fault *ft.Fault   `json:"fault"`
}

func (f *Failure) Error() string { return f.Exit.Text }

// Unwrap returns both forms of the error.
func (f *Failure) Unwrap() []error { return []error{f.Exit, f.Fault} }
