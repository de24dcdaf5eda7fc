package wire

import (
	"time"

	"ftagent/internal/ft"
)

// UpgradeRequest is an operator's request to finish an upgrade, by raising the ledger to the newest version.
type UpgradeRequest struct {
	Reason string `json:"reason,omitempty"` // why, for the events
	By     string `json:"by,omitempty"`     // the operator, as user@host
}

// VotersChange is an operator's request to change the voters.
type VotersChange struct {
	Add    []ft.HostID `json:"add,omitempty"`
	Remove []ft.HostID `json:"remove,omitempty"`
	// Auto lets the leader change the voters by itself from now on. Add and Remove end that.
	Auto   bool   `json:"auto,omitempty"`
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
}

// Voters is the hosts that elect the leader and store the ledger.
type Voters struct {
	Version int       `json:"version"`
	Leader  ft.HostID `json:"leader"`  // the leader
	Term    ft.Term   `json:"term"`    // number of the leader's term, which grows with each election
	Voters  []Voter   `json:"voters"`  // the hosts that vote, will vote, or are being removed, by name
	Needed  int       `json:"needed"`  // number of voters that must be alive
	Settled bool      `json:"settled"` // the current voters are the wanted ones
	Auto    bool      `json:"auto"`    // the leader replaces lost voters automatically
	// Doing is the change that is under way or waiting; left out: none.
	Doing string `json:"doing,omitempty"`
}

// Voter is a host that votes, will vote, or is being removed.
type Voter struct {
	Host   ft.HostID    `json:"host"`            // the host's name
	Domain ft.Domain    `json:"domain"`          // its fault domain at the policy's level
	State  ft.HostState `json:"state"`           // its state as seen by the other hosts
	Votes  bool         `json:"votes"`           // it votes now
	Wanted bool         `json:"wanted"`          // it should vote
	Leads  bool         `json:"leads,omitempty"` // it is the leader
	Note   string       `json:"note,omitempty"`  // the problem with it, or what it is waiting for
}

// Recovery is what happens if a cluster has lost the majority of its voters for good, and one host
// with the ledger continues alone.
type Recovery struct {
	Host    ft.HostID   `json:"host"`
	Refused string      `json:"refused,omitempty"` // why that is not allowed; empty: it is allowed
	There   []ft.HostID `json:"there"`             // voters that are reachable, including this host
	Missing []ft.HostID `json:"missing"`           // voters that are not reachable
	// Partner is the other one of two voters; left out: there are not two. If it is missing, it counts as off afterwards.
	Partner ft.HostID `json:"partner,omitempty"`
	// Unseen says that Partner has not voted with this host since this host's agent started, and may have continued alone.
	Unseen bool `json:"unseen,omitempty"`
	// Newest is when the newest entry of its ledger was written, by the leader's clock.
	Newest time.Time `json:"newest,omitzero"`
}

// VoterOrder tells a host to become a raft server, or to stop being one.
type VoterOrder struct {
	Leader  ft.HostID    `json:"leader"`
	Term    ft.Term      `json:"term"`
	Cluster ft.ClusterID `json:"cluster"`
	// Leave is the server ID to give up; empty: the host gets one.
	Leave string `json:"leave,omitempty"`
}

// VoterAnswer is the host's ID as a raft server.
type VoterAnswer struct {
	ServerID string `json:"seat"`
}
