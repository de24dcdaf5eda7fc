package loop

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
)

// RecordArchivesAsked notes that this host or another leader has asked every archive for its recovery instances.
func (c *Core) RecordArchivesAsked() { c.knowsRecoveryInstances.Store(true) }

// mustAskArchives reports whether this leader has yet to ask the archives for their recovery instances, which takes seconds if one
// is offline. That applies only to the first leader after the whole site has booted, so an ordinary change of leader delays no
// failover.
func (c *Core) mustAskArchives(committed *ledger.Ledger) bool {
	return len(committed.ArchiveReports.Archives) > 0 && !c.knowsRecoveryInstances.Load()
}

// awaitsRecoveryInstance returns why a guest must not be started automatically yet, because an archive may have run it instead.
// It returns no reason otherwise.
func (c *Core) awaitsRecoveryInstance(uuid string) ft.Reason {
	committed := c.o.Raft.Ledger()
	if c.mustAskArchives(&committed) {
		return reasons.AskingArchives.With()
	}
	return assess.WhyNoAutomaticStart(&committed, uuid)
}
