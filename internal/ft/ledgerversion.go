package ft

// The versions of the ledger, the cluster state that the voters replicate with Raft. An agent can apply all entries of its own
// version and of lower ones. It would ignore other entries, and its copy of the ledger would then diverge from the others.
const (
	// LedgerMinimum is the lowest version at which a leader works. A leader that finds a lower one raises it first.
	LedgerMinimum = 6
	// LedgerNewest is the newest version that this agent can apply. An upgraded cluster gets it from ftctl cluster finish-upgrade.
	LedgerNewest = 7
	// LedgerServing is the version from which the ledger stores what brings a guest back without an operator, such as the end of a pause.
	LedgerServing = 7
)

// LedgerOf is what a host reports about its copy of the cluster state (the Raft log).
type LedgerOf struct {
	// The newest version of the cluster state that the host's agent can apply.
	Applies  int    `json:"applies,omitempty"`
	Has      int    `json:"has,omitempty"`   // The version of the host's copy. Omitted for the first version, or if the host has no copy.
	ServerID string `json:"seat,omitempty"`  // the host's Raft server ID, if it has one
	Index    uint64 `json:"index,omitempty"` // the index of the last entry that the host has applied
	// The index of the last entry that the host has stored, whether committed or not.
	Stored uint64 `json:"stored,omitempty"`
	// The term in which the last stored entry was written. Omitted if there is no entry.
	StoredTerm Term `json:"stored_term,omitempty"`
	// RecordBegan is when the record of the guests in the host's copy begins, in Unix seconds. An agent drops data that it does not know, so
	// a copy in which it begins later is incomplete. Omitted if there is no record.
	RecordBegan int64 `json:"record_began,omitempty"`
	// Unused is true if the host's copy contains no decisions yet.
	Unused bool `json:"unused,omitempty"`
	// NotVotingReason is the reason why the host is not voting although it should be.
	NotVotingReason string `json:"hurt,omitempty"`
	// Recovering is true while an operator is making the host the only voter.
	Recovering bool `json:"recovering,omitempty"`
	// Leaving is true if the host is shutting down and is handing its vote to the only other voter.
	Leaving bool `json:"leaving,omitempty"`
}

// KnowsMore reports whether this copy may have committed entries that the other copy is missing. As in a Raft election, the
// term of the last entry is compared first, because a leader that was cut off may have written many entries that were never
// committed.
func (o LedgerOf) KnowsMore(other LedgerOf) bool {
	if o.StoredTerm != other.StoredTerm && o.StoredTerm != 0 && other.StoredTerm != 0 {
		return o.StoredTerm > other.StoredTerm
	}
	return o.Stored > other.Stored
}
