package agent

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/virt"
	"ftagent/internal/wire"
)

// ReadGuest says what the definition of a guest of this host means for COLO.
func (b *guestAPI) ReadGuest(ctx context.Context, _ ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error) {
	if b.colo == nil {
		return ft.GuestSpec{}, &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("%s can have no COLO pair", b.Host)}
	}
	if c, ok := b.hypervisor.(*virt.Client); ok { // the guest's QEMU need not be the one that this host reports about
		if no := c.UnableFor(ctx, r.UUID).Refusal(b.Host, cmp.Or(r.Kind, ft.MechanismCOLO)); no != nil {
			return ft.GuestSpec{}, no
		}
	}
	return b.colo.read(ctx, r.UUID, r.Kind)
}

// HaltPrimary halts a primary of this host for a drill, or hands it to its copy, for the leader. A member of a group is
// paused some time after this has returned, if its application allows it.
func (b *guestAPI) HaltPrimary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if b.leases == nil {
		return &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("%s can have no COLO pair", b.Host)}
	}
	if err := b.terms.Admit(r.Term); err != nil {
		return err
	}
	if err := b.OnlyLeader(peer, "halts a primary"); err != nil {
		return err
	}
	if r.To != "" {
		if b.switchovers.run == nil {
			return &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("%s can have no copy of a guest's disks: see colo.address", b.Host)}
		}
		return b.switchovers.begin(ctx, r)
	}
	g, err := b.hypervisor.Guest(ctx, r.UUID)
	if err != nil {
		return err
	}
	if m := g.Pair; m == nil || m.Name != r.Pair || m.Role != ft.RolePrimary || m.Replication == nil || m.Replication.Generation != r.Generation {
		return &ft.Refusal{Code: ft.RefusedPrimary, Detail: fmt.Sprintf("%s on %s is not the primary of %s of generation %d", g.Name, b.Host, r.Pair, r.Generation)}
	}
	if !g.State.Active() {
		return nil
	}
	if g.Group != nil && !b.leases.Paused(r.UUID) {
		return b.switchovers.begin(ctx, r) // its application is asked first, which may take long
	}
	return b.leases.PauseForDrill(ctx, g)
}

// suspendTimeout limits the work of the guest's host. The work is completed even if nobody waits for it any more.
const suspendTimeout = time.Minute

// SuspendGuest suspends, extends or ends the mirroring of a guest of this host, for the leader.
func (b *guestAPI) SuspendGuest(ctx context.Context, peer ft.HostID, r wire.SuspendReplication) error {
	if b.colo == nil || b.colo.suspend == nil {
		return &ft.Refusal{Code: ft.RefusedMechanism, Detail: fmt.Sprintf("%s has no mirrored guests", b.Host)}
	}
	if err := b.terms.Admit(r.Term); err != nil {
		return err
	}
	if err := b.OnlyLeader(peer, "suspends the mirroring of a guest"); err != nil {
		return err
	}
	defer b.reportSoon.kick()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), suspendTimeout)
	defer cancel()
	return b.colo.suspend(ctx, r.SecondaryRef, r.Suspension)
}
