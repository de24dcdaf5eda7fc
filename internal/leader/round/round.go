package round

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// A pair is a protected guest together with its secondaries. A run is a plan that is being executed, and consists of moves. A
// move begins with an intent, which is committed to the ledger before the leader sends the move's order to a host. To "propose"
// an entry is to request that it be committed.

// Round is the work of one Step: the cluster on which it decides, and the actions that it has decided on so far. Its State is the
// one that the Step returns.
type Round struct {
	*assess.Cluster
	// Actions are in the order in which they must be executed.
	Actions []leader.Action
	// Run is the running plan, or nil.
	Run *ft.Run
	// OpenMoves are the moves that have begun and not ended, including those that this Step has started.
	OpenMoves []ft.Move
	// HasBegunRun is true once this Step has started a plan.
	HasBegunRun bool

	unfinished map[string]bool // the pairs with a move that has not ended; built on first use
}

// Begin returns a round without actions. Changes to its state leave s as it is.
func Begin(now time.Time, s leader.State, v *ft.View) *Round {
	r := &Round{Cluster: &assess.Cluster{Now: now, View: v, State: s}}
	r.copyMemory(s)
	return r
}

// BeginsFailover reports whether this Step has proposed a failover, whose memory the ledger does not account for yet.
func (r *Round) BeginsFailover() bool {
	return slices.ContainsFunc(r.Actions, func(a leader.Action) bool { return a.Propose != nil && a.Propose.Kind == ledger.EntryFailover })
}

// HasProposals reports whether this Step changes the ledger, in which case the next Step follows at once.
func (r *Round) HasProposals() bool {
	return slices.ContainsFunc(r.Actions, func(a leader.Action) bool { return a.Propose != nil })
}

// UpdateRequest proposes the new state of a request.
func (r *Round) UpdateRequest(request ft.ReplicaRequest, state ft.RequestState) {
	request.State = state
	r.Propose(ledger.Entry{Kind: ledger.EntryObserved, Requests: []ft.ReplicaRequest{request}})
}

// HasUrgentWork reports whether urgent work is pending that must not wait for planning, which may take seconds. Urgent work is an action
// from this Step, or an open failover. Failovers to a dead host and probes of a dead host do not count, because they may
// continue for days.
func (r *Round) HasUrgentWork() bool {
	return r.HasActions() || slices.ContainsFunc(r.State.Ledger.FailoverRecords, func(record ft.FailoverRecord) bool {
		return record.FailoverInProgress() && reported.StateOf(r.View, record.Failover.To) != ft.StateDead
	})
}

// HasActions reports whether this Step has produced any action other than a probe of a dead host.
func (r *Round) HasActions() bool {
	return slices.ContainsFunc(r.Actions, func(a leader.Action) bool { return a.Probe == "" || reported.StateOf(r.View, a.Probe) != ft.StateDead })
}

// Request adds a request to a host. It is sent only after all entries that were proposed before it have been committed.
func (r *Round) Request(a leader.Action) { r.Actions = append(r.Actions, a) }

// Propose adds an entry with this leader's term, name and time.
func (r *Round) Propose(e ledger.Entry) {
	e.Term = r.View.Leadership.Term
	e.Leader = r.View.Leadership.Leader
	e.At = r.Now
	r.Actions = append(r.Actions, leader.Action{Propose: &e})
}
