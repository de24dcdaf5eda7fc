package colo

import (
	"context"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// Clients hear a COLO secondary from the moment when it joins the guest's network, but the guard halts only primaries. If its
// promotion is interrupted after that, and the leader cannot ask again, the leader lets the old primary continue after a while. So
// the host completes such a promotion by itself.

// Finish completes the promotion of a COLO secondary that has left the isolated bridge. It leaves any other guest as it is.
func (h *Driver) Finish(ctx context.Context, uuid string) error {
	if !h.TryLock(uuid) { // its promotion may still be under way
		return nil
	}
	defer h.Unlock(uuid)
	g, err := h.Hypervisor.Guest(ctx, uuid)
	if m := g.Pair; err != nil || m == nil || m.Replication == nil || m.Mechanism != ft.MechanismCOLO || m.Role != ft.RoleSecondary {
		return err
	}
	if is, err := h.connected(ctx, g); err != nil || !is {
		return err
	}
	return h.WithMonitor(ctx, uuid, func(q protect.Monitor) error {
		return h.promote(ctx, g, q, protect.AlreadyServing(ctx), clock.Now(ctx))
	})
}

// connected reports whether a secondary has left the isolated bridge. It was defined with that bridge, unless the promotion has
// replaced its definition, too.
func (h *Driver) connected(ctx context.Context, g ft.Guest) (bool, error) {
	live, err := h.RunningDefinition(ctx, g.UUID)
	if err != nil || live.Mark().Bridge == h.Bridge {
		return false, err
	}
	doc, err := h.Hypervisor.DomainXML(ctx, g.UUID)
	if err != nil {
		return false, err
	}
	defined, err := h.Hypervisor.ReadSpec(doc)
	if err != nil {
		return false, err
	}
	// The isolated bridge may have had another name when the secondary was made.
	return live.Mark().Bridge != defined.Mark().Bridge || live.Mark().Bridge == g.Pair.Replication.Bridge, nil
}
