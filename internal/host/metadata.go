package host

import (
	"context"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/metadata"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// ftagent keeps the state of a protected guest, its "pair metadata", in the guest's libvirt definition. This file handles the
// requests that change those metadata. Each write needs exclusive access from the guest's worker, and fails if the metadata have
// changed since they were read.

// store returns the writer of the guests' metadata.
func (h *Host) store() metadata.Store {
	return metadata.Store{Libvirt: h.o.Metadata, Workers: h.workers, CopyStates: h.gate.CopyStates}
}

// ReplacePair writes the pair metadata that the leader has sent for a guest. It fails if the guest's current metadata differ
// from g.Pair. A nil meta ends the guest's protection.
func (h *Host) ReplacePair(ctx context.Context, g ft.Guest, meta *ft.PairMetadata) error {
	if meta == nil && h.Protects() && isProtectedPrimary(g) {
		return h.unprotect(ctx, g)
	}
	kind := worker.Command
	if g.Pair == nil && meta != nil { // The lease enforcer cannot guard a guest without metadata, so restoring them has priority.
		kind = worker.Lease
	}
	return protect.RefuseIfBusy(g.Name, h.workers.Do(ctx, g.UUID, kind, func(ctx context.Context) error { return h.replacePair(ctx, g, meta) }))
}

// replacePair implements ReplacePair. The caller must have exclusive access to the guest.
func (h *Host) replacePair(ctx context.Context, g ft.Guest, meta *ft.PairMetadata) error {
	if h.Protects() {
		meta = h.gate.CopyStates.Of(g.UUID).WithKnownImages(meta)
	}
	if h.Protects() && g.Pair == nil {
		h.gate.CopyStates.Written(clock.Now(ctx), g.UUID, nil) // The leader has decided that this copy is the guest, so forget what it was before.
		h.engine.NewPair(g.UUID)
		if err := h.replicaMonitor.NewPair(g.UUID); err != nil {
			return err
		}
	}
	return h.store().Replace(ctx, g.UUID, meta, g.Pair)
}

// ChangeSettings updates the separation, watchdog and activity log settings in the metadata of a primary or secondary on this
// host.
func (h *Host) ChangeSettings(ctx context.Context, uuid string, s ft.PairSettings) error {
	return protect.RefuseIfBusy(h.workers.Guest(uuid).Name, h.workers.Do(ctx, uuid, worker.Command, func(ctx context.Context) error {
		g, err := h.workers.Read(ctx, uuid)
		if err != nil {
			return err
		}
		if g.Pair == nil || g.Pair.Replication == nil {
			return protect.Refuse(ft.RefusedNotHere, "%s is no longer protected", g.Name)
		}
		next, err := g.Pair.WithSettings(s)
		if err != nil {
			return err
		}
		return h.store().Replace(ctx, uuid, &next, g.Pair)
	}))
}

// ReplaceGroup writes the group metadata that the leader has sent for a guest. A nil m removes them.
func (h *Host) ReplaceGroup(ctx context.Context, uuid string, m *ft.GroupMetadata) error {
	return h.store().SetGroup(ctx, uuid, m)
}
