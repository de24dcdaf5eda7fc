package moves

import (
	"slices"

	"ftagent/internal/ft"
)

// A replica whose resync is unfinished may keep the complete copy that it has begun to overwrite, its earlier state. The leader
// treats that state as an outdated replica. If a host cannot keep it, the leader tries the other hosts before it allows the
// resync there.

// mustKeepEarlier reports whether the destination of a repair should refuse it rather than destroy the guest's last complete
// copy. After one such refusal the host is avoided, so it is chosen again only if no other host will do.
func (x *Executor) mustKeepEarlier(m ft.Move) bool {
	if !m.Auto || m.Kind != ft.KindProtect || x.OpenRequest(m.Pair).Open() {
		return false
	}
	if slices.Contains(x.State.Repairs[m.Pair].CannotKeep, m.To) {
		return false
	}
	a := x.Assess(m.Pair)
	lastResort := a.NewestOutdated()
	return !a.Target().IsReported() && lastResort != nil && lastResort.Host.Host == m.To
}
