package host

import (
	"context"
	"fmt"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// After a failover, the guest's former host still has its definition and its stale images. That copy is "retired", and must not be
// started. This file builds the gate that refuses such starts, and lets an operator turn a retired copy into an ordinary guest.

// buildGate loads the local copy states (this host's durable record of each copy of a guest), and builds the gate that uses
// them to allow or refuse the start of a guest. The states are updated from the guest listing after each libvirt event, and
// from the lease enforcer's listings.
func (h *Host) buildGate() error {
	copyStates, err := copystate.Open(h.o.Files.Data, h.o.Name, h.log("label"))
	if err != nil {
		return err
	}
	h.gate = gate.Gate{Host: h.o.Name, CopyStates: copyStates}
	h.shutdownRecords = h.openShutdownRecords()
	if h.shutdownRecords != nil {
		h.gate.Images = watchedImages{h}
	}
	h.addPart("labels", copyStates.Run)
	h.workers.OnEvent(func(_ context.Context, all worker.Listing) {
		copyStates.Follow(all.At, all.Guests, all.UndescribedUUIDs)
	})
	return nil
}

// watchedImages implements gate.Images. It reports each start of a guest to the shutdown records and the activity logs, which
// both track changes to the guest's images.
type watchedImages struct{ host *Host }

// BeginStart implements gate.Images.
func (w watchedImages) BeginStart(ctx context.Context, uuid string) (changed bool, end func()) {
	w.host.mirror.RecordStopped(ctx, w.host.workers.Guest(uuid))
	changed, endForRecord := w.host.shutdownRecords.BeginStart(ctx, uuid)
	endForLog := w.host.mirror.BeginStart(ctx, uuid)
	return changed, func() {
		endForLog()
		endForRecord()
	}
}

// RetireWithoutMetadata implements lease.Host. It marks a guest that has lost its pair metadata as a former primary, by writing
// back the last known metadata in the retired state.
func (h leaseHost) RetireWithoutMetadata(ctx context.Context, uuid string) error {
	return h.workers.Do(ctx, uuid, worker.Lease, func(ctx context.Context) error {
		last := h.gate.CopyStates.Of(uuid).LastMetadata()
		if last == nil { // An operator has freed the copy in the meantime.
			return nil
		}
		retired, err := last.Apply(ft.Retire{})
		if err != nil {
			return err
		}
		return h.store().Replace(ctx, uuid, &retired, nil)
	})
}

// RetiredCopy looks up a retired copy on this host, which is the stale copy that a failover leaves on the guest's former host.
// guest is a libvirt domain name or a UUID.
func (h *Host) RetiredCopy(ctx context.Context, guest string) (wire.RetiredCopy, error) {
	if !h.Protects() {
		return wire.RetiredCopy{}, h.noProtection()
	}
	all, err := h.workers.List(ctx)
	if err != nil {
		return wire.RetiredCopy{}, err
	}
	for _, g := range all.Guests {
		if g.Name == guest || g.UUID == guest {
			return h.describeRetired(g)
		}
	}
	return wire.RetiredCopy{}, &ft.Fault{
		Code: ft.FaultInput, Text: fmt.Sprintf("%s has no guest %q", h.o.Name, guest), Hint: "run this on the host that has the old copy",
	}
}

// FreeCopy turns a retired copy into an ordinary guest at an operator's request. It removes the pair metadata completely.
// Otherwise the lease enforcer would stop the guest, and a resync might overwrite what the guest has written.
func (h *Host) FreeCopy(ctx context.Context, r wire.FreeRequest) (wire.RetiredCopy, error) {
	found, err := h.RetiredCopy(ctx, r.Guest)
	if err != nil {
		return found, err
	}
	defer h.o.Leader.ReportSoon()
	err = h.workers.Do(ctx, found.UUID, worker.Command, func(ctx context.Context) error {
		g, err := h.workers.Read(ctx, found.UUID)
		if err != nil {
			return err
		}
		if _, err := h.describeRetired(g); err != nil { // The copy may have become a replica while we waited for the worker.
			return err
		}
		if err := h.engine.NoAutostartList.Unlist(clock.Now(ctx), g.UUID); err != nil {
			return err
		}
		// nil removes the metadata
		return h.store().Replace(ctx, g.UUID, nil, g.Pair)
	})
	if err != nil {
		return found, protect.RefuseIfBusy(found.Guest, err)
	}
	h.gate.CopyStates.ForgetLastImages(found.UUID) // They belong to the ordinary guest now.
	h.o.Log.Warn().Str("guest", found.Guest).Str("by", r.By).Msg("an operator turned an old copy of the guest into an ordinary guest")
	found.Freed = true
	return found, nil
}

// describeRetired describes g as a retired copy. It returns a fault if g is not one.
func (h *Host) describeRetired(g ft.Guest) (wire.RetiredCopy, error) {
	copyState := h.gate.CopyStates.Of(g.UUID)
	// Bars is true if starting g would run the guest from a retired copy.
	if !copyState.Bars(g.Pair) {
		return wire.RetiredCopy{}, &ft.Fault{
			Code: ft.FaultRefused,
			Text: fmt.Sprintf("%s on %s is not an old copy left behind by a failover", g.Name, h.o.Name),
			Hint: text.Command("ftctl status", g.Name),
		}
	}
	found := wire.RetiredCopy{Guest: g.Name, UUID: g.UUID, Host: h.o.Name, Retired: copyState.Retired}
	if last := copyState.LastMetadata(); last != nil {
		found.Shared = last.Replication.Shared
	}
	return found, nil
}
