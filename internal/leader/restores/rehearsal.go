package restores

import (
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/reported"
)

// RehearsedGuests returns the guests of the rehearsals on the hosts that are not dead, sorted by name.
func RehearsedGuests(v *ft.View) (all []overview.RehearsedGuest) {
	for s := range reported.AllDomains(v) {
		if s.Guest.IsRehearsed() && s.Host.State != ft.StateDead {
			all = append(all, overview.RehearsedGuest{Name: s.Guest.Name, UUID: s.Guest.UUID, Host: s.Host.Host, Running: s.Guest.State.Active()})
		}
	}
	slices.SortStableFunc(all, func(a, b overview.RehearsedGuest) int { return text.CompareNatural(a.Name, b.Name) })
	return all
}

// checkRemovable refuses to delete any guest other than an unprotected copy or a guest of a rehearsal. The host need not have
// the guest, because its restore may be unfinished.
func checkRemovable(host *ft.HostView, r wire.RestoreRequest) error {
	if !reported.IsReporting(host) {
		return reasons.RemovalHostSilent.With(r.Guest, r.Host).Fault(ft.FaultUnavailable).Unapplied()
	}
	switch g := host.Guest(r.UUID); {
	case !ft.IsRestoredCopy(r.Guest), g != nil && g.Name != r.Guest:
		return refuse(reasons.RemovalNotACopy.With(r.Guest))
	case g != nil && g.Pair != nil:
		return refuse(reasons.RemovalOfProtected.With(r.Guest))
	}
	return nil
}
