package wire

import (
	"time"

	"ftagent/internal/ft"
)

// UpgradeRequest is an operator's request to finish an upgrade, by raising the ledger to the newest version.
type UpgradeRequest struct {
	Reason string `json:"reason,omitempty"` // the reason to record in the event log
	By     string `json:"by,omitempty"`     // the operator, as user@host
}

// VotersChange is an operator's request to change the voters.
type VotersChange struct {
	Add    []ft.HostID `json:"add,omitempty"`    // the hosts that become voters
	Remove []ft.HostID `json:"remove,omitempty"` // the hosts that stop being voters
	// Auto lets the leader change the voters automatically from now on. A request with Add or Remove turns this off.
	Auto   bool   `json:"auto,omitempty"`
	Reason string `json:"reason,omitempty"` // the operator's reason
	By     string `json:"by,omitempty"`     // who made the request
}

// Voters describes the hosts that elect the leader and store the cluster state.
type Voters struct {
	Version int       `json:"version"`
	Leader  ft.HostID `json:"leader"`  // the leader
	Term    ft.Term   `json:"term"`    // number of the leader's term, which grows with each election
	Voters  []Voter   `json:"voters"`  // the hosts that vote, will vote, or are being removed, sorted by name
	Needed  int       `json:"needed"`  // number of voters that must be alive
	Settled bool      `json:"settled"` // the current voters are the desired ones
	Auto    bool      `json:"auto"`    // the leader replaces lost voters automatically
	// Doing is the change that is in progress or waiting. It is omitted if there is none.
	Doing string `json:"doing,omitempty"`
}

// Voter is a host that votes, will vote, or is being removed.
type Voter struct {
	Host   ft.HostID    `json:"host"`            // the host's name
	Domain ft.Domain    `json:"domain"`          // the host's fault domain at the policy's level
	State  ft.HostState `json:"state"`           // the host's state as seen by the other hosts
	Votes  bool         `json:"votes"`           // the host currently votes
	Wanted bool         `json:"wanted"`          // the host should vote
	Leads  bool         `json:"leads,omitempty"` // the host is the leader
	Note   string       `json:"note,omitempty"`  // the host's problem, or what it is waiting for
}

// Recovery describes what would happen if one host continued alone with its copy of the ledger, after the cluster has
// permanently lost the majority of its voters.
type Recovery struct {
	Host    ft.HostID   `json:"host"`
	Refused string      `json:"refused,omitempty"` // why recovery is not allowed; empty if it is
	There   []ft.HostID `json:"there"`             // voters that are reachable, including this host
	Missing []ft.HostID `json:"missing"`           // voters that are not reachable
	// Partner is the other voter in a cluster with exactly two voters, and is empty otherwise. A missing partner is recorded as
	// powered off after the recovery.
	Partner ft.HostID `json:"partner,omitempty"`
	// Unseen is true if Partner has not voted with this host since this host's agent started, so it may have continued alone.
	Unseen bool `json:"unseen,omitempty"`
	// Newest is when the newest entry in this host's ledger was written, by the leader's clock.
	Newest time.Time `json:"newest,omitzero"`
}

// VoterOrder tells a host to become a Raft server, or to stop being one.
type VoterOrder struct {
	Leader  ft.HostID    `json:"leader"`
	Term    ft.Term      `json:"term"`
	Cluster ft.ClusterID `json:"cluster"`
	// Leave is the Raft server ID that the host must give up. If it is empty, the host becomes a server and gets an ID.
	Leave string `json:"leave,omitempty"`
}

// VoterAnswer is the response to a VoterOrder, with the host's Raft server ID.
type VoterAnswer struct {
	ServerID string `json:"seat"`
}
