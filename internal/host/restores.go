package host

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/freeze"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/rollback"
	"ftagent/internal/host/rollback/served"
	"ftagent/internal/host/worker"
)

// A restore point is a backup that the archive, an external server, takes from a guest's replica. This file has the part that the
// guest's own host plays. It freezes the guest's file systems while a restore point is taken, and it writes a restore point back
// to the guest's images. Package rollback does that writing; a "rollback" is a restore over an existing guest.

// buildFreezer builds the component that freezes guests' file systems for restore points, if the libvirt client supports that.
func (h *Host) buildFreezer() {
	libvirt, ok := h.o.Libvirt.(freeze.Libvirt)
	if !ok || h.verifiers.points == nil {
		return
	}
	locked := func(ctx context.Context, uuid string, work func(context.Context) error) error {
		return h.workers.Do(ctx, uuid, worker.Command, work)
	}
	h.freezer = freeze.New(freeze.Options{Libvirt: libvirt, Markers: h.o.Files.Data, Locked: locked, Log: h.log("freeze")})
	h.addPart("freezes", h.freezer.Run)
}

// FreezeGuest freezes or thaws the file systems of a guest on this host. The host of one of the guest's replicas requests that
// around a restore point.
func (h *Host) FreezeGuest(ctx context.Context, peer ft.HostID, r wire.FreezeRequest) error {
	g := h.workers.Guest(r.UUID)
	switch refusal := h.checkHasReplicaOn(g, peer); {
	case h.freezer == nil:
		return h.verificationUnsupported()
	case r.Thaw:
		return h.freezer.Thaw(ctx, r.UUID)
	case refusal != nil:
		return refusal
	case r.Await:
		return h.freezer.Await(ctx, r.UUID)
	case !g.AgentConnected:
		return fmt.Errorf("%s has no running guest agent", g.Name)
	}
	return h.freezer.Freeze(ctx, r.UUID)
}

// PendingChange tells the host of a replica what has changed in a guest on this host since the guest was shut off.
func (h *Host) PendingChange(ctx context.Context, peer ft.HostID, r wire.PendingChangeRequest) (wire.PendingChange, error) {
	g := h.workers.Guest(r.UUID)
	if !isProtectedPrimary(g) {
		return wire.PendingChange{}, protect.Refuse(ft.RefusedNotHere, "%s has no such guest with a replica on %s", h.o.Name, peer)
	}
	change, err := h.mirror.PendingChange(ctx, r.UUID)
	return wire.PendingChange{Change: change}, err
}

// buildRestorer builds the component that writes restore points to a guest's images, if the libvirt client supports that.
func (h *Host) buildRestorer() {
	var open rollback.Opener
	switch images := h.o.Libvirt.(type) {
	case served.Libvirt:
		open = served.Opener(images, h.replicas)
	case interface{ Opener() rollback.Opener }: // The simulator opens its images directly, without a server.
		open = images.Opener()
	}
	libvirt, ok := h.o.Libvirt.(rollback.Libvirt)
	// Off is nil if this host cannot work on guests that are shut off
	if !ok || open == nil || h.mirror.Off == nil {
		return
	}
	h.restorer = rollback.New(rollback.Options{
		Host: h.o.Name, Libvirt: libvirt, Open: open, Ownership: rollbackOwnership{h}, CopyStates: h.gate.CopyStates,
		Archives: h.o.Archives.ReverseConns, Files: h.o.Files.Data, Changed: h.o.Leader.ReportSoon, Log: h.log("restore"),
	})
	h.addPart("restores", h.restorer.Run)
}

// RestoreGuest handles the leader's request to open, continue or close a restore on this host. Except for closing, it requires
// a working libvirt hook, which prevents a start of the guest while its disks are being written.
func (h *Host) RestoreGuest(ctx context.Context, peer ft.HostID, o wire.RestoreOrder) error {
	if h.restorer == nil {
		return protect.Refuse(ft.RefusedMechanism, "%s cannot restore a guest", h.o.Name)
	}
	if err := h.o.Leader.Admit(o.Term); err != nil {
		return err
	}
	if err := h.o.Leader.RequireLeader(peer, "restores guests"); err != nil {
		return err
	}
	if o.Do != wire.RestoreClose && !h.o.Archives.HookGuards(ctx) {
		return h.noHookToRestore()
	}
	// The name is checked again before the finish, because the transfer can take hours.
	needsName := o.New && (o.Do == wire.RestorePrepare || o.Do == wire.RestoreFinish)
	if needsName && h.secondaries != nil {
		if err := h.secondaries.FreeName(ctx, o.Guest, o.UUID); err != nil {
			return err
		}
	}
	return h.restorer.Submit(ctx, o.RestoreRequest)
}

// PreviewRestore describes what a restore on this host would do. It changes nothing.
func (h *Host) PreviewRestore(ctx context.Context, r wire.RestoreRequest) (wire.RestorePreview, error) {
	if h.restorer == nil {
		return wire.RestorePreview{}, protect.Refuse(ft.RefusedMechanism, "%s cannot restore a guest", h.o.Name)
	}
	if !h.o.Archives.HookGuards(ctx) {
		return wire.RestorePreview{}, h.noHookToRestore()
	}
	return h.restorer.Preview(ctx, r)
}

func (h *Host) noHookToRestore() error {
	return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("ftagent's libvirt hook is missing or does not work on %s, so nothing would prevent a start while the disks are being written", h.o.Name), Hint: "ftctl doctor"}
}

// Restores returns the progress of each restore that is open on this host.
func (h *Host) Restores() []ft.RestoreProgress {
	if h.restorer == nil {
		return nil
	}
	return h.restorer.All()
}

// isBeingRestored reports whether a restore has stopped the guest and is going to start it again.
func (h *Host) isBeingRestored(uuid string) bool {
	return slices.ContainsFunc(h.Restores(), func(r ft.RestoreProgress) bool { return r.UUID == uuid && r.IsFinishing() })
}

// isRollingBack reports whether a rollback is about to stop a running guest, or has stopped it and will start it again. The leader
// must know that beforehand. If the host is lost just after the stop, the exit would otherwise look like a deliberate shutdown.
func (h *Host) isRollingBack(g ft.Guest) bool {
	if !g.State.Active() {
		return h.restorer != nil && h.restorer.KeepsGuestOff(g.UUID)
	}
	isOpen := func(r ft.RestoreProgress) bool { return r.UUID == g.UUID && r.Stage != ft.RestoreDone }
	return g.State == ft.GuestRunning && slices.ContainsFunc(h.Restores(), isOpen)
}

// rollbackOwnership implements rollback.Ownership, through which a rollback locks a guest, detaches it from its replicas and
// starts it. The methods are documented there.
type rollbackOwnership struct{ *Host }

func (h rollbackOwnership) Locked(ctx context.Context, uuid string, work func(context.Context) error) error {
	return h.workers.Do(ctx, uuid, worker.Rollback, work)
}

func (h rollbackOwnership) BlocksDifferingFromReplicas(ctx context.Context, uuid string, disk ft.DiskSpec) (extent.Set, bool) {
	return h.mirror.BlocksDifferingFromReplicas(ctx, uuid, disk)
}

func (h rollbackOwnership) OutdateReplicas(ctx context.Context, g ft.Guest) error {
	if !isProtectedPrimary(g) {
		return nil
	}
	return h.mirror.OutdateReplicas(ctx, g)
}

func (h rollbackOwnership) KeepOff(ctx context.Context, g ft.Guest) { h.leases.CancelStart(ctx, g) }

func (h rollbackOwnership) Boot(ctx context.Context, g ft.Guest) error {
	return h.leases.StartForOperator(ctx, g)
}

func (h rollbackOwnership) IsUnused(ctx context.Context, image string) (bool, error) {
	return protect.Unused(ctx, h.o.Libvirt, image)
}
