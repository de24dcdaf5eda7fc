package mirror

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/protect"
)

// This file is the target host's side of the switchover of a guest that is shut off. No memory has to move: the source host has
// already verified the replica and redefined its own copy as a replica (offswitch.go). What remains is to give this host's
// replica the guest's original definition and the metadata of a primary.

// receiveOff turns a replica into the primary without starting the guest. It is safe to repeat, and a repeated request with
// req.Started set starts the guest. A refusal guarantees that the instance is still a replica.
func (d *Driver) receiveOff(ctx context.Context, req wire.SwitchoverRequest) error {
	if d.Off == nil || req.Back == nil {
		return protect.Refuse(ft.RefusedMechanism, "%s cannot take over %s while the guest is shut off", d.Host, req.Pair)
	}
	g, err := d.Hypervisor.Guest(ctx, req.UUID)
	if d.Hypervisor.IsNoGuest(err) {
		return protect.Refuse(ft.RefusedNotHere, "%s no longer has a replica of %s", d.Host, req.Pair)
	} else if err != nil {
		return err
	}
	if isPrimaryOf(g, req.Pair) {
		if !req.Started {
			return nil
		}
		return d.startForOwner(ctx, g)
	}
	arriveErr := d.Replicas.Locked(ctx, req.UUID, func(ctx context.Context) error { return d.arriveOff(ctx, req) })
	g, err = d.Hypervisor.Guest(ctx, req.UUID)
	switch {
	case isPrimaryOf(g, req.Pair), arriveErr == nil:
		return nil
	case err != nil, isTransient(arriveErr): // libvirt may still define the guest, so this must not be a refusal.
		return undecided(arriveErr, err)
	}
	return asRefusal(arriveErr)
}

// arriveOff replaces a replica's definition with the guest's own. From then on the disks on the old host are the guest's
// replica. The caller has exclusive access to the replica.
func (d *Driver) arriveOff(ctx context.Context, req wire.SwitchoverRequest) error {
	replicas := d.Replicas
	g, err := replicas.replicaOf(ctx, wire.SecondaryRef{By: req.By, Pair: req.Pair, UUID: req.UUID, Generation: req.TargetGeneration()})
	if err != nil {
		return err
	}
	if err := replicas.checkOpen(ctx, g); err != nil {
		return err
	}
	if _, err := replicas.leaseToRun(ctx, req.SecondaryRef); err != nil {
		return err
	}
	original, images, err := replicas.endForTakeOver(ctx, g, nil)
	if err != nil {
		return err
	}
	d.Gate.CopyStates.ForgetStarts(req.UUID) // A marker can only be from before these images became a replica.
	arrive := ft.Arrive{
		As: ft.Protected, Peer: ft.Peer{Host: req.By, Address: req.Back.Address}, Ports: req.Back.Ports,
		Generation: req.Generation, ReusableImagesOn: formerPrimaryImages{siblings: req.Siblings}.hosts(),
	}
	primary, err := g.Pair.Apply(arrive, ft.Reconfigure(func(m *ft.Replication) {
		m.Autostart = original.Autostart
		m.Images = images
		m.Exports = nil
	}))
	if err != nil {
		return err
	}
	doc, err := d.Off.ReplacePair(original.Definition, primary)
	if err != nil {
		return err
	}
	define := func() error {
		return replicas.Hypervisor.RestoreDefinition(ctx, req.UUID, wire.OriginalDomain{Definition: doc})
	}
	if err := replicas.Store().Redefine(ctx, req.UUID, define, &primary, replicas.Store().AfterEnd(ctx, g)); err != nil {
		return err
	}
	d.Gate.CopyStates.SetDown(clock.Now(ctx), req.UUID, copystate.Down{Why: copystate.ArrivedOff})
	_, digests, _ := d.originalDefinition(ctx, req.UUID, primary) // Without the digests, the definition is simply sent again.
	memoryOf(d.Workers, req.UUID).sentDigests.Set(sentDigests(digests))
	g.Pair = &primary
	return d.recordArrival(ctx, g, req.By)
}

// startForOwner starts a guest for an operator whose virsh start, during the switchover, started only a replica's process. It
// first waits until the lease enforcer has noticed the guest.
func (d *Driver) startForOwner(ctx context.Context, g ft.Guest) error {
	if err := clock.Sleep(ctx, leaseEnforcerDelay); err != nil {
		return err
	}
	return d.Gate.Start(ctx, d.Hypervisor, g, gate.Ordered())
}
