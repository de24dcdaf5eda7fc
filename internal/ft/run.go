package ft

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/enum"
)

// Run is one execution of a plan, current or past.
type Run struct {
	Plan Plan `json:"plan"` // the plan that was applied
	// Number of the run, from 1. The same plan may be executed more than once.
	Number  uint64 `json:"number"`
	Pairs   []Pair `json:"pairs"`             // the pairs that move, as the plan saw them
	By      string `json:"by"`                // who applied the plan, as user@host, or `auto` for the automatic mode
	Term    Term   `json:"term"`              // the leader's term in which the plan was applied
	Follows string `json:"follows,omitempty"` // name of the run whose unfinished moves this one continues
	// Number of consecutive runs that continued unfinished moves. Omitted if an operator or the automatic mode applied this
	// run.
	Round  int       `json:"round,omitempty"`
	Drain  []string  `json:"drain,omitempty"`  // the hosts and fault domains that the plan was asked to drain
	Moves  []MoveRun `json:"moves"`            // the state of each move, in the plan's order
	Cancel *Cancel   `json:"cancel,omitempty"` // who cancelled the run, if it was cancelled
	// Failback is true if the leader started the run to move replicas to their guests' preferred hosts.
	Failback bool `json:"failback,omitempty"`
	// `done`: every move was made or no longer needed; `partly`: some moves failed or were skipped; `cancelled`: an operator ended the run.
	Outcome RunOutcome `json:"outcome"`
	Started time.Time  `json:"started,omitzero"` // when the run began, by the leader's clock
	Ended   time.Time  `json:"ended,omitzero"`   // Ended is when the run ended. Omitted while it is running.
	// The compliance when the run ended. Omitted while it is running, and if every move was made, so that the plan's own
	// prediction applies.
	Reached *Compliance `json:"reached,omitempty"`
}

// Cancel is an operator's command to start no more moves of a run, and no follow-up run for the remaining moves.
type Cancel struct {
	AuditInfo
	// Running migrations are aborted too. Their guests stay where they are.
	Abort bool `json:"abort,omitempty"`
	// The drain whose abort cancelled the run. Other drains continue. Omitted if an operator cancelled the run directly.
	Undrain string `json:"undrain,omitempty"`
	// The ID of the first move that the leader added after the cancellation, in order to protect guests. Moves from this ID on
	// are not cancelled. Omitted if there are none.
	SparesFrom int `json:"spares_from,omitempty"`
}

// Cancelled reports whether an operator has cancelled the move with an ID.
func (r *Run) Cancelled(move int) bool {
	return r.Cancel != nil && (r.Cancel.SparesFrom == 0 || move < r.Cancel.SparesFrom)
}

// HoldsDrains reports whether the run was cancelled after the latest drain was ordered. A drain moves guests away from a host
// automatically, which would defeat the cancel. So in that case no guest leaves a draining host until a plan is applied or
// another host is drained.
func (r *Run) HoldsDrains(controls Controls) bool {
	if r == nil || r.Cancel == nil {
		return false
	}
	if r.Cancel.Undrain != "" || r.Outcome == RunDone {
		return false
	}
	return !slices.ContainsFunc(controls.Drains, func(d Control) bool { return d.At.After(r.Cancel.At) })
}

// RunSummary is a run in one line.
type RunSummary struct {
	Plan     string   `json:"plan"`           // the plan's id
	Name     string   `json:"name,omitempty"` // the name of this run; the same plan may be executed more than once
	Approach Approach `json:"approach"`       // the approach that found its moves
	By       string   `json:"by"`             // who applied the plan, as user@host, or `auto` for the automatic mode
	// `done`: every move was made or no longer needed; `partly`: some moves failed or were skipped; `cancelled`: an operator ended the run.
	Outcome RunOutcome `json:"outcome"`
	Follows string     `json:"follows,omitempty"` // name of the run whose unfinished moves this one continues
	Moves   int        `json:"moves"`             // total number of moves
	Done    int        `json:"done"`              // number of moves that were made
	Failed  int        `json:"failed"`            // number of moves that failed, or were skipped although they were needed
	Running int        `json:"running"`           // number of moves in progress
	Started time.Time  `json:"started,omitzero"`  // when the run began, by the leader's clock
	Ended   time.Time  `json:"ended,omitzero"`    // Ended is when the run ended. Omitted while it is running.
	// How many pairs are compliant before and after the run. `after` is the plan's prediction, unless the run has ended without
	// making every move.
	Compliance BeforeAfter `json:"compliance,omitzero"`
}

// RunOutcome is how a run ended. The zero value is RunRunning.
type RunOutcome uint8

// The outcomes of a run.
const (
	RunRunning   RunOutcome = iota
	RunDone                 // every move was made or no longer needed
	RunPartly               // some moves failed or were skipped
	RunCancelled            // an operator ended it
)

var runOutcomeNames = enum.Names{"running", "done", "partly", "cancelled"}

func (o RunOutcome) String() string { return runOutcomeNames.Text(int(o)) }

// MarshalText returns the same text as String.
func (o RunOutcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText accepts running, done, partly and cancelled.
func (o *RunOutcome) UnmarshalText(b []byte) error {
	return enum.Parse(runOutcomeNames, "run outcome", b, o)
}

// MoveRun is the state of a move in the ledger.
type MoveRun struct {
	Move int `json:"move"` // the move's ID in the plan
	// `intent`: the move is, or may be, in progress; `skipped`: it was prevented by a safety check, an earlier move that it
	// depends on, or an operator.
	Phase   MovePhase `json:"phase"`
	Attempt int       `json:"attempt"` // the number of the attempt, from 1, or 0 if the move has not started
	// Term of the leader that sent the latest attempt.
	Term   Term   `json:"term"`
	Code   string `json:"code,omitempty"`   // the refusal code, if the move was not made
	Detail string `json:"detail,omitempty"` // why the move was not made, in a sentence
	// The latest attempt sends only the blocks that old images are known to be missing, so `policy.limits` did not delay it.
	CatchUp bool `json:"catch_up,omitempty"`
	// How long the move left a COLO pair unprotected, in milliseconds.
	UnprotectedMS int64     `json:"unprotected_ms,omitempty"`
	Started       time.Time `json:"started,omitzero"` // when the latest attempt began, by the leader's clock
	Ended         time.Time `json:"ended,omitzero"`   // Ended is when the latest attempt ended. Omitted while it is in progress.
}

// CodeUnneeded is the code of an automatic move that was skipped because its guest no longer needed it.
const CodeUnneeded = "unneeded"

// IsUnneeded reports whether the move was skipped as no longer needed, which is not a failure.
func (m MoveRun) IsUnneeded() bool { return m.Phase == MoveSkipped && m.Code == CodeUnneeded }

// MovePhase is the progress of a move, as recorded in the ledger. The zero value is MoveWaiting.
type MovePhase uint8

// The phases of a move.
const (
	MoveWaiting MovePhase = iota
	MoveIntent            // an order may be in progress, so its outcome must be determined before anything else
	MoveDone              // the guest was seen on the destination, and not on the source
	MoveFailed            // the guest was seen on the source, and the move was given up
	MoveSkipped           // prevented by a safety check, an earlier move that it depends on, or an operator
)

var movePhaseNames = enum.Names{"waiting", "intent", "done", "failed", "skipped"}

func (p MovePhase) String() string { return movePhaseNames.Text(int(p)) }

// MarshalText returns the same text as String.
func (p MovePhase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts the names of the phases.
func (p *MovePhase) UnmarshalText(b []byte) error {
	return enum.Parse(movePhaseNames, "move phase", b, p)
}

// Ended reports whether the move is finished in this run, one way or another.
func (p MovePhase) Ended() bool { return p == MoveDone || p == MoveFailed || p == MoveSkipped }

// Name returns a unique name for the run. It differs from those of other runs of the same plan, and even from those in a ledger
// that was lost, because terms only increase.
func (r *Run) Name() string { return fmt.Sprintf("%s#%d.%d", r.Plan.ID, r.Term, r.Number) }

// Summary returns the summary of the run.
func (r *Run) Summary() RunSummary {
	s := RunSummary{
		Plan: r.Plan.ID, Name: r.Name(), Approach: r.Plan.Approach, By: r.By, Outcome: r.Outcome, Follows: r.Follows,
		Moves: len(r.Moves), Started: r.Started, Ended: r.Ended, Compliance: r.Plan.Compliance,
	}
	if r.Reached != nil {
		s.Compliance.After = *r.Reached
	}
	for _, m := range r.Moves {
		switch m.Phase {
		case MoveDone:
			s.Done++
		case MoveFailed, MoveSkipped:
			if !m.IsUnneeded() {
				s.Failed++
			}
		case MoveIntent:
			s.Running++
		case MoveWaiting:
		}
	}
	return s
}

// ExecutingHost returns the host that will execute a move. It gives the same result as Order.ExecutingHost, but does not need
// an order.
func (r *Run) ExecutingHost(m Move) HostID {
	for _, p := range r.Pairs {
		if p.Name == m.Pair {
			return Order{Move: m, Pair: p}.ExecutingHost()
		}
	}
	return m.From
}
