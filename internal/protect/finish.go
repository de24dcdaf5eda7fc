package protect

import (
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// Clients hear a COLO secondary from the moment when it joins the guest's network, but the guard halts only primaries. If its
// promotion is interrupted after that, and the leader cannot ask again, the leader lets the old primary continue after a while. So
// the host completes such a promotion by itself.

// Finish completes the promotion of a COLO secondary that has left the isolated bridge. It leaves any other guest as it is.
func (h *Secondaries) Finish(ctx context.Context, uuid string) error {
	if !h.take(uuid) { // its promotion may still be under way
		return nil
	}
	defer h.leave(uuid)
	g, err := h.o.Hypervisor.Guest(ctx, uuid)
	if m := g.Pair; err != nil || m == nil || m.Replication == nil || m.Mechanism != ft.MechanismCOLO || m.Role != ft.RoleSecondary {
		return err
	}
	if is, err := h.connected(ctx, g); err != nil || !is {
		return err
	}
	return h.with(ctx, uuid, func(q Monitor) error { return h.promote(ctx, g, q, clock.Now(ctx)) })
}

// connected reports whether a secondary has left the isolated bridge. It was defined with that bridge, unless the promotion has
// replaced its definition, too.
func (h *Secondaries) connected(ctx context.Context, g ft.Guest) (bool, error) {
	live, err := h.running(ctx, g.UUID)
	if err != nil || live.Mark().Bridge == h.o.Bridge {
		return false, err
	}
	doc, err := h.o.Hypervisor.DomainXML(ctx, g.UUID)
	if err != nil {
		return false, err
	}
	defined, err := h.o.Hypervisor.ReadSpec(doc)
	if err != nil {
		return false, err
	}
	// The isolated bridge may have had another name when the secondary was made.
	return live.Mark().Bridge != defined.Mark().Bridge || live.Mark().Bridge == g.Pair.Replication.Bridge, nil
}

// finish has a secondary looked at that is no longer in lock-step.
func (w *Watch) finish(ctx context.Context, uuid string, v *Health, log zerolog.Logger) {
	apart := v.last.Protection == ft.ProtectionDegraded || v.qemu.Mode == "none" && v.qemu.Running
	if w.o.Finish == nil || v.Mirror || v.Role != ft.RoleSecondary || !apart {
		return
	}
	soon, cancel := clock.WithTimeout(ctx, renewWithin)
	defer cancel()
	if err := w.o.Finish(soon, uuid); err != nil && ctx.Err() == nil {
		log.Warn().Err(err).Msg("a promotion that may have been interrupted is not completed: trying again")
	}
}
