package colo

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// Sync says how much of its guest a secondary has. Only a QEMU that is in COLO has all of it.
func (*Driver) Sync(_ ft.Guest, st protect.State) protect.Sync {
	switch {
	case st.Mode == qmp.COLOSecondary:
		return protect.SyncCurrent
	case st.Run == qmp.RunInMigrate:
		return protect.SyncIncomplete
	}
	return protect.SyncStale
}

// Create makes and starts a secondary that waits for its primary, unless it exists.
func (h *Driver) Create(ctx context.Context, c protect.Creation) (place wire.Endpoint, err error) {
	if g, st := c.Existing, c.State; c.Found == protect.FindSame && g.State.Active() {
		place = wire.Endpoint{Address: h.Address, Ports: g.Pair.Replication.Ports}
		if st.Mode != qmp.COLOSecondary && (st.Migrate == "" || st.Migrate == "none") {
			err = h.listen(ctx, c, place.Ports)
		}
		if err == nil {
			return place, nil
		}
		h.Log.Warn().Err(err).Str("guest", g.Name).Msg("secondary does not listen: it is made again")
	}
	if err := h.CheckRoom(ctx, c); err != nil {
		return place, err
	}
	if c.Found != protect.FindNothing {
		if err := h.Evict(ctx, c.Existing, c.Definition); err != nil {
			return place, err
		}
	}
	return h.create(ctx, c)
}

// create builds a new secondary. It defines the domain first: if the agent is stopped half-way, what is left can be
// recognised by the definition.
func (h *Driver) create(ctx context.Context, c protect.Creation) (place wire.Endpoint, err error) {
	images, err := c.Images()
	if err != nil {
		return place, err
	}
	g, m := c.Definition.Guest(), *c.Request.Mark.Replication
	made, defined, err := h.Claim(ctx, images, func(ctx context.Context) error {
		if h.Isolate != nil {
			if err := h.Isolate(true); err != nil {
				return err
			}
		}
		return h.Define(ctx, c, &m)
	})
	if err == nil {
		err = h.Hypervisor.StartWaiting(ctx, g.UUID)
	}
	if err == nil {
		err = h.listen(ctx, c, m.Ports)
	}
	if err != nil && defined {
		err = errors.Join(err, h.Discard(ctx, g.UUID, made))
		h.removeBridge(ctx)
	}
	if err != nil {
		return place, err
	}
	h.Log.Info().Str("guest", g.Name).Int("generation", m.Generation).Str("address", h.Address).Int("port", m.Ports.Migrate).Msg("secondary waits for its primary")
	return wire.Endpoint{Address: h.Address, Ports: m.Ports}, nil
}

// listen makes a secondary listen on its ports.
func (h *Driver) listen(ctx context.Context, c protect.Creation, ports ft.Ports) error {
	uuid := c.Definition.Guest().UUID
	def, err := h.RunningDefinition(ctx, uuid)
	if err != nil {
		return err
	}
	w := Waiting{
		Names: protect.Names{UUID: uuid, Known: c.Request.Named}, Address: h.Address, Ports: ports,
		Disks: def.Guest().Disks, NICs: def.Guest().NICs, InArguments: def.InArguments(),
	}
	return h.WithMonitor(ctx, uuid, func(q protect.Monitor) error { return NewSecondary(q).Listen(ctx, w) })
}

// Remove deletes a secondary, and the isolated bridge if it was the last one.
func (h *Driver) Remove(ctx context.Context, _ wire.SecondaryRef, g ft.Guest) error {
	if err := h.Delete(ctx, g); err != nil {
		return err
	}
	h.removeBridge(ctx)
	return nil
}

// removeBridge removes the isolated bridge if this host has no secondary of a COLO pair any more.
func (h *Driver) removeBridge(ctx context.Context) {
	if h.Isolate == nil {
		return
	}
	err := h.Locked(ctx, protect.ChoosingPlace, func(ctx context.Context) error {
		guests, err := h.Hypervisor.Guests(ctx)
		if err != nil || slices.ContainsFunc(guests, func(g ft.Guest) bool {
			return g.Pair != nil && g.Pair.Role == ft.RoleSecondary && g.Pair.Mechanism == ft.MechanismCOLO
		}) {
			return err
		}
		return h.Isolate(false)
	})
	if err != nil {
		h.Log.Warn().Err(err).Msg("the bridge for secondaries could not be removed")
	}
}
