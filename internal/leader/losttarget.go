package leader

import (
	"fmt"

	"ftagent/internal/ft"
)

// mayHaveWritten reports whether a host that is lost may have started a mirrored guest from its copy. What the guest has written
// there exists nowhere else. So the guest continues nowhere else, unless an operator has declared the host gone for good.
func (d *decision) mayHaveWritten(f ft.Failover) bool {
	return f.Copied && !f.Switch && d.maybeAsked(f) && !d.forgot(f.To)
}

// awaitHeir keeps a failover open until its lost host is back, and tells the operators why. Nothing is requested from that host
// before it has reported: if it was restarted, the guest's old host may be the better one.
func (d *decision) awaitHeir(f ft.Failover) {
	asked := d.state.Promoted[f.Pair]
	asked.Lost = true
	d.state.Promoted[f.Pair] = asked
	d.state.Unresolved[f.Pair] = fmt.Sprintf("%s was lost when it was about to start %s, and may have the guest's last writes: %s continues when %s is back. If it never comes back, type ftctl forget %s: %s then continues on %s, without what it wrote on %s",
		f.To, f.Pair, f.Pair, f.To, f.To, f.Pair, f.From, f.To)
}

// isUnused reports whether a host says that it has a copy of a guest, or nothing of it, and that nothing of it runs.
func isUnused(hv *ft.HostView, uuid string) bool {
	if !isDown(hv, uuid) {
		return false
	}
	g := hv.Guest(uuid)
	return g == nil || g.Pair != nil && g.Pair.Role == ft.RoleSecondary
}
