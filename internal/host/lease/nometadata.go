package lease

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A "virsh define" can remove ftagent's metadata from a guest. On the host that has the guest's current data, the leader writes
// them again. This file handles a host from which the guest was failed over. There, only the local copy state (the host's own
// durable record, see package copystate) still shows that the definition and the images are a stale copy. The Enforcer marks
// such a copy as a former primary again, so that it can be reused as a replica.

// lostMetadata returns the metadata that a stopped guest last had as a primary, if it has no metadata now. Otherwise it returns
// nil.
func (e *Enforcer) lostMetadata(g ft.Guest) *ft.PairMetadata {
	if g.Pair != nil || g.PairError != "" || g.State.Active() {
		return nil
	}
	last := e.o.Gate.CopyStates.Of(g.UUID).LastMetadata()
	if last == nil || !last.WasPrimary() {
		return nil
	}
	return last
}

// retireWithoutMetadata marks a guest that has lost its metadata as a former primary, if the leader confirms that the guest is
// protected on another host. The local copy state alone is not enough, because that state may not show that the guest's protection
// was removed here.
func (e *Enforcer) retireWithoutMetadata(ctx context.Context, g ft.Guest) {
	last := e.lostMetadata(g)
	if last == nil {
		return
	}
	a, err := e.ask(ctx, new(Lease).Request(e.o.Name, g.UUID, *last, ActionCheck))
	if err != nil || !e.protectedElsewhere(g.UUID, a) {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if err := e.o.Host.RetireWithoutMetadata(ctx, g.UUID); err != nil {
		e.o.Log.Warn().Err(err).Str("guest", g.Name).Msg("the metadata of a stale copy of the guest could not be restored: trying again")
		return
	}
	e.o.Report()
}

// protectedElsewhere reports whether the leader's answer says that the guest runs as a protected guest on another host.
func (e *Enforcer) protectedElsewhere(uuid string, a wire.LeaseAnswer) bool {
	if a.Decision != ft.LeaseRevoked || a.Record.UUID != uuid {
		return false
	}
	return a.Record.Host != e.o.Name && a.Record.LastKnown.Protected()
}
