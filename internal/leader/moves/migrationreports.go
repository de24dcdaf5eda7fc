package moves

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// migrationReports holds the last reports of the source and the destination of a live migration, from which settle.go
// determines its outcome. The two reports were made at different moments, so they may disagree. The order is the leader's
// request to the source to migrate the guest.
type migrationReports struct {
	source, dest *ft.HostView
	uuid         string          // the UUID of the migrating guest
	order        *ft.OrderStatus // nil if the source does not know the order
}

func (r migrationReports) orderIs(phase ft.OrderPhase) bool {
	return r.order != nil && r.order.Phase == phase
}

func (r migrationReports) orderEnded() bool { return r.order != nil && r.order.Phase.Ended() }

// awaitsOrder reports whether the source could carry the order out, but has not received it.
func (r migrationReports) awaitsOrder() bool {
	return r.order == nil && reported.RunsOn(r.source, r.uuid) && r.source.State == ft.StateAlive
}

// onBothHosts reports whether the guest runs at the destination, and has not left the source completely.
func (r migrationReports) onBothHosts() bool {
	if !reported.RunsOn(r.dest, r.uuid) || r.source.State == ft.StateDead {
		return false
	}
	sendsRestOfMemory := reported.UsesMemoryOn(r.source, r.uuid) && !r.orderEnded() // after a post-copy has switched over
	return reported.RunsOn(r.source, r.uuid) || sendsRestOfMemory
}

// sourceSawItLeave reports whether the source says that the migration has succeeded and the guest is gone. The leader relies on
// this alone only if the destination cannot confirm it.
func (r migrationReports) sourceSawItLeave() bool {
	return r.orderIs(ft.OrderDone) && r.goneFromSource()
}

// failedAndStayed reports whether the migration has failed, and left the guest at the source alone. While the destination holds a
// paused copy, the guest is still being sent, whatever the order's status says.
func (r migrationReports) failedAndStayed() bool {
	if !r.orderIs(ft.OrderFailed) || !reported.RunsOn(r.source, r.uuid) {
		return false
	}
	if r.absentFromDest() || r.dest.State == ft.StateDead {
		return true
	}
	// If the destination's libvirt does not answer, its list of guests is old, and the source's own check decides.
	return r.dest.Detail != "" && r.order.Stayed
}

// undecidedAtSource reports whether the guest runs at a source that does not know how the order has ended.
func (r migrationReports) undecidedAtSource() bool {
	return r.orderIs(ft.OrderUnknown) && liveAndListed(r.source) && reported.RunsOn(r.source, r.uuid)
}

// lostWithSource reports whether the source is dead, and the guest has not arrived.
func (r migrationReports) lostWithSource() bool {
	return r.source.State == ft.StateDead && r.absentFromLiveDest()
}

func (r migrationReports) goneFromSource() bool {
	return r.source.Known && !reported.RunsOn(r.source, r.uuid)
}

func (r migrationReports) absentFromDest() bool {
	return r.dest.Known && !reported.UsesMemoryOn(r.dest, r.uuid)
}

func (r migrationReports) absentFromLiveDest() bool {
	return r.dest.State == ft.StateAlive && r.absentFromDest()
}

// destCannotList reports whether the destination's libvirt has not answered since the agent there was started.
func (r migrationReports) destCannotList() bool { return !r.dest.Known && r.dest.Detail != "" }

// liveAndListed reports whether a host is alive, and has reported its guests at some time.
func liveAndListed(h *ft.HostView) bool { return h.State == ft.StateAlive && h.Known }
