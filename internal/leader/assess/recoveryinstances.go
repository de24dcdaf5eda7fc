package assess

import (
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// WhyNoAutomaticStart returns why the cluster must not start a guest automatically. It returns an empty string unless a recovery instance
// has served in the guest's place.
func WhyNoAutomaticStart(l *ledger.Ledger, uuid string) string {
	for _, name := range slices.Sorted(maps.Keys(l.ArchiveReports.Archives)) {
		if slices.ContainsFunc(l.ArchiveReports.Archives[name].RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Of == uuid && !t.Rivalled }) {
			return "it was restored on the archive " + name
		}
	}
	return ""
}
