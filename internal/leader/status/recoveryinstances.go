package status

import (
	"maps"
	"slices"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
)

// judgeRecoveryInstances returns a flaw while a recovery instance runs with the guest's addresses. Clients may then write
// to the recovery instance, and no replica has that data.
func (c *statusBuilder) judgeRecoveryInstances() finding {
	guest, archives := &c.guestStatus, c.cluster.State.Ledger.ArchiveReports.Archives
	for _, name := range slices.Sorted(maps.Keys(archives)) {
		for _, instance := range archives[name].RecoveryInstances {
			if instance.Of == guest.UUID && instance.Running {
				return finding{
					flaw:   overview.FlawRecoveryInstance,
					reason: reasons.RivalOnArchive.With(name),
					remedy: reasons.KeepOneCopy.With(guest.Name, instance.Name),
				}
			}
		}
	}
	return finding{}
}
