package host

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// This file handles the requests that concern a primary on this host, which is the instance of a protected guest that runs. Most
// come from the leader. An "order" is the leader's instruction to create, move or remove a secondary. Each new secondary gets a
// higher "generation" number. Leader.Admit refuses a request from a deposed leader.

// Execute runs the leader's order to create, move or remove a secondary of a primary on this host. The order is interrupted
// while the primary's lease has expired, and continues afterwards. Execute implements livemigrate.Mechanism.
func (h *Host) Execute(ctx context.Context, o ft.Order, resumed bool, report func(ft.OrderStatus), stopped func() *ft.Refusal) error {
	return h.leases.RunOrder(ctx, o.GuestUUID(), func(ctx context.Context, again bool) error {
		if err := h.checkStillPaired(ctx, o); err != nil {
			return err
		}
		return h.engine.Execute(ctx, h.engine.Lease(o.GuestUUID()), o, resumed || again, report, stopped)
	})
}

// checkStillPaired refuses to create a secondary for a guest that has lost its pair metadata while the order was waiting. Such
// an order would number the generations from the beginning again. It would also hide the loss from the leader, which must first
// mark the existing secondaries as outdated, so that no failover uses them.
func (h *Host) checkStillPaired(ctx context.Context, o ft.Order) error {
	if o.Move.To == "" || o.Restart { // The order creates no secondary, or it redefines the guest itself.
		return nil
	}
	g, err := h.o.Libvirt.Guest(ctx, o.GuestUUID())
	if err == nil && g.Pair == nil {
		return protect.Refuse(ft.RefusedPrimary, "%s on %s has lost its metadata", g.Name, h.o.Name)
	}
	return err
}

// ReadSpec inspects a guest on this host, running or shut off, and describes what protecting it with the given mechanism would
// involve. It returns a refusal if the guest cannot be protected that way.
func (h *Host) ReadSpec(ctx context.Context, uuid string, kind ft.Mechanism) (ft.GuestSpec, error) {
	if !h.Protects() {
		return ft.GuestSpec{}, h.noProtection()
	}
	if h.o.TLS.Identity != nil && kind.Has(ft.DiskReplica) {
		if _, err := h.o.TLS.Identity(); err != nil {
			return ft.GuestSpec{}, err
		}
	}
	if g, err := h.o.Libvirt.Guest(ctx, uuid); err == nil && !g.State.Active() {
		return h.drivers.ReadOff(ctx, h.o.Libvirt, g, kind)
	}
	g, err := h.drivers.Read(ctx, h.o.Libvirt, uuid, kind)
	if err != nil {
		return g, err
	}
	return h.drivers.ReadOwned(ctx, h.o.Libvirt, g, kind)
}

// PausePrimary handles the leader's request to stop serving a guest on this host. If r.To is set, it begins a switchover to
// that host. Otherwise it pauses the primary for a failover drill, which is a test of its failover.
//
// A guest that belongs to a group (a clustered application) is paused in the background after PausePrimary has returned, and
// only if its application allows it.
func (h *Host) PausePrimary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if !h.Protects() {
		return h.noProtection()
	}
	if err := h.o.Leader.Admit(r.Term); err != nil {
		return err
	}
	if err := h.o.Leader.RequireLeader(peer, "pauses or switches a guest"); err != nil {
		return err
	}
	if r.To != "" {
		if h.secondaries == nil {
			return h.noSecondaries()
		}
		return h.switchovers.begin(ctx, r)
	}
	g, err := h.o.Libvirt.Guest(ctx, r.UUID)
	if err != nil {
		return err
	}
	if !isProtectedPrimary(g) || g.Pair.Name != r.Pair || g.Pair.Replication.Generation != r.Generation {
		return &ft.Refusal{Code: ft.RefusedPrimary, Detail: fmt.Sprintf("%s on %s is not running as %s with replica %d", g.Name, h.o.Name, r.Pair, r.Generation)}
	}
	if !g.State.Active() {
		return nil
	}
	if g.Group != nil && !h.leases.Paused(r.UUID) {
		return h.switchovers.begin(ctx, r) // The application is asked first, which may take a long time.
	}
	return h.leases.PauseForDrill(ctx, g)
}

// isProtectedPrimary reports whether g is the primary of a mirrored guest or of a COLO pair.
func isProtectedPrimary(g ft.Guest) bool {
	return g.Pair != nil && g.Pair.Replication != nil && g.Pair.Role == ft.RolePrimary
}

// suspendTimeout limits SuspendGuest, whose work continues even if the caller stops waiting.
const suspendTimeout = time.Minute

// SuspendGuest handles the leader's request to suspend the mirroring of a guest on this host, or to extend or end a suspension.
func (h *Host) SuspendGuest(ctx context.Context, peer ft.HostID, r wire.SuspendReplication) error {
	if !h.Protects() {
		return h.noProtection()
	}
	if err := h.o.Leader.Admit(r.Term); err != nil {
		return err
	}
	if err := h.o.Leader.RequireLeader(peer, "suspends the mirroring of a guest"); err != nil {
		return err
	}
	d, err := driverFor[protect.Suspender](h, r.UUID)
	if err != nil {
		return err
	}
	defer h.o.Leader.ReportSoon()
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), suspendTimeout)
	defer cancel()
	return d.Suspend(ctx, h.engine.Lease(r.UUID), r.SecondaryRef, r.Suspension)
}

// Medium returns the digest or the content of one of a guest's read-only images, such as an ISO file, to the host of the
// guest's replica.
func (h *Host) Medium(ctx context.Context, _ ft.HostID, r wire.MediumRequest) (wire.MediumPart, error) {
	if !h.Protects() {
		return wire.MediumPart{}, h.noProtection()
	}
	d, err := driverFor[protect.Replicator](h, r.UUID)
	if err != nil {
		return wire.MediumPart{}, err
	}
	return d.Medium(ctx, r)
}
