package wire

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
)

// Operation is an operator's command to the cluster, which takes effect immediately. It needs a leader with a majority, but
// does not wait until the leader's view of the hosts has settled.
type Operation struct {
	// Do is EntryPause, EntryResume, EntryCordon, EntryUncordon, EntryDrain,
	// EntryUndrain, EntryCancel, EntryForgetHost or EntryMaintain.
	Do ledger.EntryKind `json:"do"`
	// Target is a host. A drain also accepts a fault domain as LEVEL=NAME. For a cancel, Target is a plan, or empty for the
	// plan that is running.
	Target string `json:"target,omitempty"`
	Reason string `json:"reason,omitempty"`
	ForS   int64  `json:"for_s,omitempty"` // the duration of a pause in seconds, or 0 for ft.DefaultPause
	Abort  bool   `json:"abort,omitempty"` // makes a cancel also abort running migrations
	By     string `json:"by,omitempty"`    // user@host, for the ledger
	// Forever makes a pause last until an operator resumes. It excludes ForS.
	Forever bool `json:"forever,omitempty"`
	// Switchover makes a cancel apply to the switchover of the named pair instead of a plan.
	Switchover string `json:"switchover,omitempty"`
	// Maintenance is the new state of a rolling maintenance. Its Count must be the next in sequence.
	Maintenance *ft.Maintenance `json:"maintenance,omitempty"`
}

// OperationResponse is the state after an operation. It is not an error if nothing had to change.
type OperationResponse struct {
	Changed bool   `json:"changed"` // false if nothing had to change
	Text    string `json:"text"`    // the current state in one line, including who set it and when
	// Target is what the operation applies to: a host, the full path of a fault domain, or a plan.
	Target string `json:"target,omitempty"`
	Note   string `json:"note,omitempty"` // what else the operator should know
}

// PlanList lists the plans that are stored in the ledger.
type PlanList struct {
	Stored  []ft.StoredPlan `json:"stored"`            // plans that may be applied, oldest first
	Run     *ft.RunSummary  `json:"run,omitempty"`     // the current run, or the last one
	History []ft.RunSummary `json:"history,omitempty"` // earlier runs, oldest first
}

// EventFilter selects events.
type EventFilter struct {
	After  uint64         // only events with a higher Seq
	Since  time.Duration  // only events younger than this by the leader's clock; 0 selects all
	Kinds  []ft.EventKind // only events of these kinds; empty selects all
	Follow bool           // continue with new events until the caller disconnects
}

// Wants reports whether the filter selects an event.
func (f EventFilter) Wants(e ft.Event, now time.Time) bool {
	tooOld := f.Since > 0 && now.Sub(e.At) > f.Since
	if e.Seq <= f.After || tooOld {
		return false
	}
	for _, k := range f.Kinds {
		if e.Kind == k {
			return true
		}
	}
	return len(f.Kinds) == 0
}

// History shows how well the pairs were protected over time, and which plans were executed.
type History struct {
	Now    time.Time            `json:"now"` // by the leader's clock, like all times in a History
	Record ft.ComplianceHistory `json:"record"`
	Runs   []ft.RunSummary      `json:"runs"`            // oldest first, including the current run
	Trend  *uptime.Trend        `json:"trend,omitempty"` // nil if no guest in a pair is recorded
	// FormerPairs has the name of the pair that a guest without protection has had, by the guest's UUID.
	FormerPairs map[string]string `json:"former_pairs,omitempty"`
}

// PairOf returns the name of the pair under which a guest's events are recorded. It is empty if the guest has never been in one.
func (h *History) PairOf(g *overview.GuestStatus) string {
	return cmp.Or(g.Pair, h.FormerPairs[g.UUID])
}

// LeaderInfo is the current leader and the hosts that can become it.
type LeaderInfo struct {
	ft.Leadership
	Voters []ft.HostID `json:"voters"` // the hosts that elect the leader, sorted by name
}

// TransferRequest asks the leader to transfer leadership to another voter.
type TransferRequest struct {
	To ft.HostID `json:"to,omitempty"` // a voter, or empty for the voter whose ledger is most up to date
	By string    `json:"by,omitempty"` // who made the request
}
