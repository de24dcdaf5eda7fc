package ft

import "slices"

// ftctl protect stores a request for replicas in the ledger (the replicated cluster state). The leader then plans a move for
// each missing replica, and retries until the request is met or withdrawn. A run is one execution of a plan, and a MoveRef lets
// the leader tell which moves were made for a request.

// ReplicaSpec describes the replicas that an operator wants a mirrored or COLO guest to have.
type ReplicaSpec struct {
	Pair  string `json:"pair"`
	Count int    `json:"count"` // the number of replicas, up to MaxReplicas; 0 keeps the current number
	// Host is the preferred host. If it is empty, the planner chooses.
	Host HostID `json:"host,omitempty"`
	// HostRequired is true if no host other than Host may be used.
	HostRequired bool `json:"insist,omitempty"`
	// Restart allows the guest to be restarted, if that is necessary.
	Restart bool `json:"restart,omitempty"`
}

// RequestState is the progress of a ReplicaRequest.
type RequestState string

// The states of a request. All but RequestOpen are final.
const (
	RequestOpen      RequestState = "open"      // the leader is working on the request, and retries what fails
	RequestMet       RequestState = "met"       // the guest has its replicas
	RequestUnplaced  RequestState = "unplaced"  // no host was eligible, so nothing was started
	RequestWithdrawn RequestState = "withdrawn" // withdrawn after a final refusal, or by an operator
)

// ReplicaRequest is the latest request for a pair's replicas in the ledger, together with its outcome. Its timestamp
// distinguishes it from earlier requests.
type ReplicaRequest struct {
	ReplicaSpec
	AuditInfo
	State RequestState `json:"state"`
	// After is the newest move that had been planned when the request was made.
	After MoveRef `json:"after,omitzero"`
	// Code is the refusal code of the last failed attempt. Why explains that failure in a sentence, or says why the request
	// ended without being met.
	Code   string `json:"code,omitempty"`
	Why    string `json:"why,omitempty"`
	Remedy string `json:"remedy,omitempty"`
}

// Open reports whether the leader is still working on the request.
func (r ReplicaRequest) Open() bool { return r.State == RequestOpen }

// FoundNoHost reports whether the request has ended because the planner has found no host. Only the planner gives a remedy. Its
// reason says how many replicas the guest has.
func (r ReplicaRequest) FoundNoHost() bool { return r.Remedy != "" }

// MoveRef identifies a move across all runs.
type MoveRef struct {
	Run  uint64 `json:"run"`  // Run.Number
	Move int    `json:"move"` // Move.ID
}

// Follows reports whether a move was planned later than another.
func (m MoveRef) Follows(o MoveRef) bool { return m.Run > o.Run || m.Run == o.Run && m.Move > o.Move }

// Ref returns the reference to the move with index i.
func (r *Run) Ref(i int) MoveRef { return MoveRef{Run: r.Number, Move: r.Plan.Moves[i].ID} }

// NewReplica returns the index of the last move that creates a new secondary for the pair (KindProtect). It returns -1 if there
// is none, or if r is nil.
func (r *Run) NewReplica(pair string) int {
	if r != nil {
		for i, m := range slices.Backward(r.Plan.Moves) {
			if m.Pair == pair && m.Kind == KindProtect {
				return i
			}
		}
	}
	return -1
}

// Replenishes reports whether the leader started the run automatically, to give guests their missing secondaries.
func (r *Run) Replenishes() bool { return len(r.Plan.Moves) > 0 && r.Plan.Moves[0].Auto }
