package host

import (
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/syncrep"
)

// This file has the steps of an orderly shutdown of a host. A "verification" compares a replica with its guest's disks, and a
// "test boot" starts a temporary guest from a replica. A "shutdown record" describes an image as it was when its QEMU stopped.

// EndVerifications stops all verifications and test boots before the host shuts down. Otherwise libvirt-guests would wait for a
// test guest, and a verification's block job could prevent it from saving a real guest.
func (h *Host) EndVerifications(ctx context.Context) {
	const reason = "the shutdown of its host"
	if v := h.verifiers.verifier; v != nil {
		v.GiveWay(reason)
	}
	if b := h.verifiers.booter; b != nil {
		b.GiveWay(ctx, reason)
	}
}

// RecordImages prepares for the host's shutdown. It stops the replicas that no guest writes to, and makes the shutdown records
// durable, so that neither those replicas nor this host's guests need a full comparison after the reboot.
func (h *Host) RecordImages(ctx context.Context) error {
	if !h.Protects() {
		return nil
	}
	d, err := protect.Able[protect.Replicator](h.drivers, nil)
	if err != nil {
		return err
	}
	return d.PrepareShutdown(ctx)
}

// AskToShutDown asks a guest on this host to shut down, because the host is shutting down. The guest need not be protected.
func (h *Host) AskToShutDown(ctx context.Context, uuid string) error {
	if !h.Protects() {
		return h.noProtection()
	}
	return h.o.Libvirt.Shutdown(ctx, uuid)
}

// DropReplica lets a guest on this host continue without its replica on peer, because peer is shutting down.
func (h *Host) DropReplica(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if !h.Protects() {
		return h.noProtection()
	}
	replica := syncrep.Replica{Pair: r.Pair, UUID: r.UUID, Generation: r.Generation, Host: peer}
	return h.replicaMonitor.Dismiss(ctx, replica, fmt.Sprintf("%s was shutting down", peer))
}
