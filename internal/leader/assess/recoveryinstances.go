package assess

import (
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
)

// WhyNoAutomaticStart returns why the cluster must not start a guest automatically. It returns no reason unless a recovery instance
// has served in the guest's place.
func WhyNoAutomaticStart(l *ledger.Ledger, uuid string) ft.Reason {
	for _, name := range slices.Sorted(maps.Keys(l.ArchiveReports.Archives)) {
		if slices.ContainsFunc(l.ArchiveReports.Archives[name].RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Of == uuid && !t.Rivalled }) {
			return reasons.RestoredOnArchive.With(name)
		}
	}
	return ft.Reason{}
}
