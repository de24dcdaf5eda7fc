package mirror

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// When a guest is started, its host tries to attach the existing replicas to the new process instead of outdating them (keep.go).
// This file is the side of a replica's host.

// asksToRejoin reports whether a request is about a replica that its restarted guest wants to keep. Such a request asks the
// replica to catch up from its own generation.
func asksToRejoin(req wire.CreateSecondary) bool {
	return req.Restarted && req.Since == req.Metadata.Replication.Generation
}

// rejoin prepares a replica that is in sync for the new process of its guest. It checks that nobody else has modified the images,
// starts the replica's process if there is none, applies the guest's definition, and reopens the exports, so that no request of
// the guest's previous process can still be executed. The caller has exclusive access to the replica.
func (r *Replicas) rejoin(ctx context.Context, req wire.CreateSecondary, def protect.Definition, g ft.Guest) (endpoint wire.Endpoint, err error) {
	if g.Pair.Replication.Copied() > 0 {
		if err := r.checkReplicaUnmodified(ctx, req, g); err != nil {
			return endpoint, protect.Refuse(ft.RefusedDisk, "its images may have been changed (%v)", err)
		}
	}
	if !g.State.Active() {
		if g, err = r.revive(ctx, req, g); err != nil {
			return endpoint, err
		}
	}
	if _, err := r.update(ctx, req, def, g); err != nil {
		return endpoint, err
	}
	if g, err = r.Hypervisor.Guest(ctx, g.UUID); err != nil {
		return endpoint, err
	}
	if err := r.checkOpen(ctx, g); err != nil { // A restart of the process may have outdated the replica.
		return endpoint, err
	}
	if err := r.closeExports(ctx, g); err != nil {
		return endpoint, err
	}
	if err := r.resetHeartbeats(ctx, g.UUID); err != nil {
		return endpoint, err
	}
	if endpoint, err = r.startAndExport(ctx, g, clientOf(req)); err == nil {
		endpoint.Since = req.Since
	}
	return endpoint, err
}

// resetHeartbeats replaces the node for heartbeats of a replica whose exports are closed. The offsets of heartbeats start again when
// the guest's host boots, and QEMU reports only the highest one. So the old node would hide the new heartbeats, and a failover would
// not wait for their lease.
func (r *Replicas) resetHeartbeats(ctx context.Context, uuid string) error {
	memoryOf(r.Workers, uuid).guestImages.Forget()
	defer func() {
		now := clock.Now(ctx)
		r.lastHeartbeats.change(now, uuid, func(state *lastHeartbeat) { *state = lastHeartbeat{lastAt: now, queried: true} })
	}()
	return r.WithMonitor(ctx, uuid, func(m protect.Monitor) error {
		q := protect.On(m)
		if err := q.DeleteNodes(ctx, heartbeatsNode); err != nil {
			return err
		}
		return addHeartbeatsNode(ctx, q)
	})
}
