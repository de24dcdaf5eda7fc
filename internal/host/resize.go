package host

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
)

// GrowDisk grows a disk of a guest of this host, for the leader. The work is completed even if nobody waits for it any more.
func (h *Host) GrowDisk(ctx context.Context, peer ft.HostID, r wire.GrowDisk) (is wire.Resized, err error) {
	if !h.Protects() {
		return is, h.noProtection()
	}
	if err := h.o.Leader.Admit(r.Term); err != nil {
		return is, err
	}
	if err := h.o.Leader.OnlyLeader(peer, "resizes a disk"); err != nil {
		return is, err
	}
	d, err := able[protect.Replicator](h, r.UUID)
	if err != nil {
		return is, err
	}
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), mirror.ResizeWithin)
	defer cancel()
	return d.Resize(ctx, h.engine.Lease(r.UUID), r)
}

// GrowReplica grows an image of a replica on this host, for the host of its guest. That work is completed, too.
func (h *Host) GrowReplica(ctx context.Context, _ ft.HostID, r wire.GrowReplica) (wire.Grown, error) {
	d, err := h.replicator(r.UUID)
	if err != nil {
		return wire.Grown{}, err
	}
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupWithin)
	defer cancel()
	return d.GrowReplica(ctx, r)
}
