package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the methods of Driver that serve requests on a replica's host. Most of them only forward to Replicas. They may
// assume that Driver.Replicas is set, because a host without it receives no such requests.

// ReceiveGuest handles a request of a switchover that moves a guest to this host. The guest may be running or shut off.
func (d *Driver) ReceiveGuest(ctx context.Context, req wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	if req.Off {
		return wire.SwitchoverTarget{}, d.receiveOff(ctx, req)
	}
	return d.Replicas.Receive(ctx, req)
}

// ReceiveHeartbeat answers a heartbeat from the agent on a guest's host. See [Replicas.Heartbeat].
func (d *Driver) ReceiveHeartbeat(ctx context.Context, req wire.SecondaryRef) error {
	return d.Replicas.Heartbeat(ctx, req)
}

// ReopenReplica closes a replica's NBD exports and opens them again. See [Replicas.Reopen].
func (d *Driver) ReopenReplica(ctx context.Context, req wire.ReopenRequest) error {
	return d.Replicas.Reopen(ctx, req)
}

// GrowReplica enlarges one image of a replica. See [Replicas.Grow].
func (d *Driver) GrowReplica(ctx context.Context, req wire.GrowReplica) (wire.Grown, error) {
	return d.Replicas.Grow(ctx, req)
}

// ReceiveTPM stores the state of a guest's TPM for its replica on this host. See [Replicas.StoreTPM].
func (d *Driver) ReceiveTPM(ctx context.Context, s wire.TPMState) error {
	return d.Replicas.StoreTPM(ctx, s)
}

// ImageSums returns block digests of a replica that is being resynced. See [Replicas.Sums].
func (d *Driver) ImageSums(ctx context.Context, req wire.DigestRequest) ([]byte, error) {
	return d.Replicas.Sums(ctx, req)
}

// WithReadiness completes the description of a replica for this host's report. It adds the results of the latest check of
// whether the replica could take over its guest (ready.go).
func (d *Driver) WithReadiness(g ft.Guest) ft.Guest {
	g.ImageMissing = isRestingReplica(g) && memoryOf(d.Workers, g.UUID).restingImages.Get().missing
	g = d.withMissingImages(g)
	if d.Replicas == nil {
		return g
	}
	if isUnfinished(g) {
		g.Earlier = d.Replicas.undos.get(g.UUID).Earlier
	}
	if g.Pair.State().Outdated() {
		g.ReplicationAddress = d.Replicas.Address
	}
	check := memoryOf(d.Replicas.Workers, g.UUID).lastCheck.Get()
	g.Unready = check.unreadyReason
	g.Reopen = check.needsReopen
	g.Adapted = check.adapted
	g.HoldsResources = check.needsRenewal
	g.LeftOut = check.leftOut
	g.Heavy = &check.heavy
	g.BootSize = check.bootSize
	g.KeptMiB = d.Replicas.keptMiB(g)
	if check.loadedDrives != nil {
		g.LoadedDrives = check.loadedDrives
	}
	return g
}
