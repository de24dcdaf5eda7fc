package failover

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file handles a failover whose target, the host that was asked to start the guest, is lost as well. The leader then
// cannot know whether the guest has run there. A failover that "awaits its commit" is an exception: until that ledger entry has
// outdated the guest's other replicas, the target starts the guest only paused, and only after the ledger has a note of that.

// mustAwaitTarget reports whether a failover must stay open because its target is lost and may have started the mirrored guest.
// Writes made on the target exist nowhere else, so resuming the guest on another host would silently lose them. Only an
// operator can accept that, by declaring the host gone for good. The wait lasts until the target has reported again: if it has
// rebooted, the old host may be the better choice.
func (p *promoter) mustAwaitTarget(f ft.Failover, attempt *leader.Attempt) bool {
	if p.IsForgotten(f.To) || f.CannotHaveRun() && hasStartablePrimary(p.View.Host(f.From), f.UUID) {
		return false
	}
	mayHaveWritten := f.Copied && f.Kind() != ft.FailoverSwitchover && attempt.MaybeAsked // Copied: the guest has mirrored disks
	if mayHaveWritten && p.isLostLongEnough(f.To) {
		return true
	}
	return attempt.TargetLost && !reported.HasReported(p.View.Host(f.To))
}

// whyAwaitsSharedDisks returns instructions for the operator if the target is lost and may have the guest's shared disks open.
// Otherwise it returns no reason.
func (p *promoter) whyAwaitsSharedDisks(f ft.Failover) ft.Reason {
	if !p.isLostLongEnough(f.To) || p.ReleasedSharedDisks(f) {
		return ft.Reason{}
	}
	return reasons.AwaitsSharedDisks.With(f.Called(), f.To)
}

// isUnused reports whether a host says that it has no process of the guest, and at most a replica's definition.
func isUnused(hv *ft.HostView, uuid string) bool {
	if !reported.IsDown(hv, uuid) {
		return false
	}
	g := hv.Guest(uuid)
	return g == nil || g.Pair != nil && g.Pair.Role == ft.RoleSecondary
}
