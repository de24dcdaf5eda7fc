package leader

import (
	"slices"

	"ftagent/internal/ft"
)

// A replica whose resync is unfinished may keep the complete copy that it has begun to overwrite, its earlier state. The leader
// treats that state as an outdated replica. If a host cannot keep it, the leader tries the other hosts before it allows the
// resync there.

// restored returns the outdated replica that an instance keeps as its earlier state, or else the instance itself.
func (s reportedInstance) restored() reportedInstance {
	s.guest = new(s.guest.Restored())
	return s
}

// mustKeepEarlier reports whether the destination of a repair should refuse it rather than destroy the guest's last complete
// copy. After one such refusal the host is avoided, so it is chosen again only if no other host will do.
func (d *decision) mustKeepEarlier(m ft.Move) bool {
	if !m.Auto || m.Kind != ft.KindProtect || d.openRequest(m.Pair).Open() {
		return false
	}
	if slices.Contains(d.state.Repairs[m.Pair].CannotKeep, m.To) {
		return false
	}
	a := d.assess(m.Pair)
	lastResort := a.newestOutdated()
	return a.target == nil && lastResort != nil && lastResort.host.Host == m.To
}

// earlierLossText returns a clause for the status if the resync of a guest's replica on a host does not keep the earlier state,
// and otherwise an empty string.
func earlierLossText(host *ft.HostView, uuid string) string {
	if host == nil {
		return ""
	}
	replica := host.Guest(uuid)
	if replica == nil || replica.Earlier == nil || replica.Earlier.IsKept() {
		return ""
	}
	return ", and " + replica.Earlier.Loss.Text(host.Host)
}
