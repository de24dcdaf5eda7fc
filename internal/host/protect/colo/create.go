package colo

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// This file runs on the secondary's host. It creates and removes the secondary of a COLO pair: a QEMU with empty images that
// waits for the primary to send its disks and memory.

// Sync reports how up to date a secondary is. Only a secondary whose QEMU is in COLO mode has the guest's current state.
func (d *Driver) Sync(ctx context.Context, g ft.Guest, st protect.State) (_ protect.Sync, err error) {
	mode := qmp.COLONone
	if g.State.Active() {
		err = d.WithMonitor(ctx, g.UUID, func(m protect.Monitor) (err error) {
			mode, err = queryMode(ctx, m)
			return err
		})
	}
	switch {
	case mode == qmp.COLOSecondary:
		return protect.SyncCurrent, err
	case st.Run == qmp.RunInMigrate:
		return protect.SyncIncomplete, err
	}
	return protect.SyncStale, err
}

// Create creates and starts a secondary that waits for its primary. If the requested secondary is already running, Create only
// makes sure that it listens, and recreates it if that fails.
func (d *Driver) Create(ctx context.Context, c protect.Creation) (endpoint wire.Endpoint, err error) {
	g := c.Existing
	st := c.State
	if c.Found == protect.FindSame && g.State.Active() {
		endpoint = wire.Endpoint{Address: d.Address, Ports: g.Pair.Replication.Ports}
		if c.Sync != protect.SyncCurrent && (st.Migrate == "" || st.Migrate == "none") {
			err = d.listen(ctx, c, endpoint.Ports)
		}
		if err == nil {
			return endpoint, nil
		}
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the secondary is not listening: recreating it")
	}
	if err := d.CheckSpace(ctx, c); err != nil {
		return endpoint, err
	}
	if c.Found != protect.FindNothing {
		if err := d.Evict(ctx, c.Existing, c.Definition); err != nil {
			return endpoint, err
		}
	}
	if err := d.AvoidKeptImages(ctx, &c); err != nil {
		return endpoint, err
	}
	return d.create(ctx, c)
}

// Terminate ends a secondary's process.
func (d *Driver) Terminate(ctx context.Context, g ft.Guest) error {
	return d.Hypervisor.Destroy(ctx, g.UUID)
}

// create creates a new secondary, and removes it again if a step fails. It defines the domain before it creates the images, so
// that the definition identifies whatever remains if the agent is stopped half-way.
func (d *Driver) create(ctx context.Context, c protect.Creation) (endpoint wire.Endpoint, err error) {
	images, err := c.Images()
	if err != nil {
		return endpoint, err
	}
	if c.Request.Original != nil { // The stored definition must name this host's images, which may have other paths.
		original := *c.Request.Original
		if original.Definition, err = d.Hypervisor.WithImagesOf(original.Definition, c.Request.Definition); err != nil {
			return endpoint, err
		}
		c.Request.Original = &original
	}
	g := c.Definition.Guest()
	m := *c.Request.Metadata.Replication
	createdImages, defined, err := d.Claim(ctx, images, func(ctx context.Context) error {
		if d.Isolate != nil {
			// create the bridge that keeps the secondary's packets from clients
			if err := d.Isolate(true); err != nil {
				return err
			}
		}
		return d.Define(ctx, c, &m)
	})
	d.RecordCreated(ctx, g.UUID, createdImages)
	if err == nil {
		err = d.StartSecondary(ctx, g.UUID, ft.UseReceive) // After a promotion, this process continues as the guest without a restart.
	}
	if err == nil {
		err = d.listen(ctx, c, m.Ports)
	}
	if err != nil && defined {
		err = errors.Join(err, d.Discard(ctx, g.UUID, createdImages))
		d.removeBridge(ctx)
	}
	if err != nil {
		return endpoint, err
	}
	d.Log.Info().Str("guest", g.Name).Int("generation", m.Generation).Str("address", d.Address).Int("port", m.Ports.Migrate).Msg("the secondary is waiting for its primary")
	return wire.Endpoint{Address: d.Address, Ports: m.Ports}, nil
}

// listen sets up the running secondary's disks and packet filters, and makes it listen on its ports.
func (d *Driver) listen(ctx context.Context, c protect.Creation, ports ft.Ports) error {
	uuid := c.Definition.Guest().UUID
	def, err := d.RunningDefinition(ctx, uuid)
	if err != nil {
		return err
	}
	w := ListenParams{
		Names: protect.Names{UUID: uuid, Known: c.Request.Named}, Address: d.Address, Ports: ports,
		Disks: def.Guest().Disks, NICs: def.Guest().NICs, InArguments: def.InArguments(),
	}
	return d.WithMonitor(ctx, uuid, func(q protect.Monitor) error { return NewSecondary(q).Listen(ctx, w) })
}

// Remove deletes a secondary. It also removes the isolated bridge if no other secondary needs it.
func (d *Driver) Remove(ctx context.Context, _ wire.SecondaryRef, g ft.Guest) error {
	if err := d.Delete(ctx, g); err != nil {
		return err
	}
	d.removeBridge(ctx)
	return nil
}

// removeBridge removes the isolated bridge if the agent manages it and this host has no COLO secondary left.
func (d *Driver) removeBridge(ctx context.Context) {
	if d.Isolate == nil {
		return
	}
	err := d.Locked(ctx, protect.ChoosingPlace, func(ctx context.Context) error {
		guests, err := d.Hypervisor.Guests(ctx)
		if err != nil || slices.ContainsFunc(guests, func(g ft.Guest) bool { return isSecondary(g.Pair) }) {
			return err
		}
		return d.Isolate(false)
	})
	if err != nil {
		d.Log.Warn().Err(err).Msg("the bridge for secondaries could not be removed")
	}
}

// isSecondary reports whether the metadata m, which may be nil, are those of a COLO secondary.
func isSecondary(m *ft.PairMetadata) bool {
	return m != nil && m.Role == ft.RoleSecondary && m.Mechanism == ft.MechanismCOLO
}
