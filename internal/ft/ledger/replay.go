package ledger

import "ftagent/internal/ft"

// A voter replays its Raft log at each start, and the log may begin with entries from before the ledger had the version
// ft.LedgerMinimum. Such an entry must have the same result as when it was committed, or the voters' ledgers would diverge. This
// file has every difference between the versions. No leader writes at these versions any more.

// The versions of the ledger that changed how an entry is applied. The first version is stored as 0.
const (
	versionMirrors    = 2
	versionSets       = 3
	versionOwnership  = 4
	versionSettings   = 5
	versionOperations = 6
)

// keepsHistory reports whether a failover record lists its former primaries, and when its replicas were outdated.
func (l *Ledger) keepsHistory() bool { return l.Version >= versionMirrors }

// outdatingsMax returns how many items ft.FailoverRecord.Outdatings keeps. A failover and a drain of a guest with two replicas add
// more than four, and the age of a copy from before them decides whether a restore point is the better choice.
func (l *Ledger) outdatingsMax() int {
	if l.Version < versionOperations {
		return 4
	}
	return 16
}

// keepsReplicaCounts reports whether a failover record stores the requested number of replicas.
func (l *Ledger) keepsReplicaCounts() bool { return l.Version >= versionSets }

// usesOwnership reports whether both the ledger and the leader that proposed the entry use stored ownership records.
func (l *Ledger) usesOwnership(e Entry) bool { return min(l.Version, e.Applies) >= versionOwnership }

// numbersFailovers reports whether a failover gets a serial number.
func (l *Ledger) numbersFailovers() bool { return l.Version >= versionSettings }

// keepsPreferredHosts reports whether every mirrored or COLO guest has a preferred host.
func (l *Ledger) keepsPreferredHosts() bool { return l.Version >= versionSettings }

// StoresSettings reports whether the ledger's version has the cluster settings.
func (l *Ledger) StoresSettings() bool { return l.Version >= versionSettings }

// hasOperations reports whether the leader's own work, such as an automatic failback, is stored as an operation.
func (l *Ledger) hasOperations() bool { return l.Version >= versionOperations }

// staysNew returns the value of Ledger.New after an entry.
func (l *Ledger) staysNew(e Entry) bool { return l.IsNew() && e.Applies >= versionOwnership }

// NeedsConfirmation reports whether a Raft snapshot of this ledger must say that it is complete. An agent that does not know a
// ledger's version keeps the number in its snapshots, but drops the data that it does not know. For the same reason, this agent
// cannot confirm a version above ft.LedgerNewest.
func (l *Ledger) NeedsConfirmation() bool {
	return l.Version >= versionOwnership && l.Version <= ft.LedgerNewest
}

// MarkIncomplete lowers the version of a ledger from a snapshot that lacked its confirmation. The leader sees the lower version
// in this voter's report, and sends the complete ledger.
func (l *Ledger) MarkIncomplete() { l.Version = versionSets }
