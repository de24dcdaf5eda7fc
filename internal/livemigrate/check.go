package livemigrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Before the source host executes an order to move a guest or a replica, it checks the order against the current state, because
// the leader's view may be seconds old. This file gathers that state from libvirt and from other agents. The Judge functions in
// refusals.go make the decisions.

// describeFailure returns the error of a libvirt query, which had the given timeout, in words for an operator.
func describeFailure(err error, timeout time.Duration) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("libvirt did not answer within %v", timeout)
	}
	return err.Error()
}

// checkProtected is the counterpart of checkMigration for an order about a COLO or mirrored guest, which is executed on the
// primary's host.
func (e *Executor) checkProtected(ctx context.Context, o ft.Order) (ft.Guest, error) {
	g, err := e.checkedPrimary(ctx, o)
	if err != nil || o.Move.Destination() == "" {
		return g, err
	}
	return g, JudgeDestinationAtSource(e.o.Host, o, e.o.Directory)
}

// checkedPrimary returns the guest of an order about a COLO or mirrored guest, as this host's libvirt reports it. It refuses
// the order if JudgeProtectedGuest does.
func (e *Executor) checkedPrimary(ctx context.Context, o ft.Order) (ft.Guest, error) {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	g, err := e.o.Hypervisor.Guest(ctx, o.GuestUUID())
	if err != nil && !e.o.NoGuest(err) {
		return g, ft.RefusalOn(e.o.Host, ft.RefusedHypervisor, describeFailure(err, e.o.LibvirtTimeout))
	}
	return g, JudgeProtectedGuest(e.o.Host, o, g, err == nil)
}

// checkMigration repeats on the source the checks that the leader made for a live migration. It returns the guest as libvirt
// reports it.
func (e *Executor) checkMigration(ctx context.Context, o ft.Order) (ft.Guest, error) {
	g, err := e.checkedGuest(ctx, o)
	if err != nil {
		return ft.Guest{}, err
	}
	if err := JudgeDestinationAtSource(e.o.Host, o, e.o.Directory); err != nil {
		return ft.Guest{}, err
	}
	return g, e.checkPrimaryHost(ctx, o)
}

// checkedGuest returns the guest that an order migrates, as this host's libvirt reports it. It refuses the order if JudgeGuest
// does.
func (e *Executor) checkedGuest(ctx context.Context, o ft.Order) (ft.Guest, error) {
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	g, err := e.o.Hypervisor.Guest(ctx, o.Pair.FirstSecondary().UUID)
	if err != nil && !e.o.NoGuest(err) {
		return g, ft.RefusalOn(e.o.Host, ft.RefusedHypervisor, describeFailure(err, e.o.LibvirtTimeout))
	}
	return g, JudgeGuest(e.o.Host, o, g, err == nil)
}

// checkPrimaryHost asks the primary's host whether the primary still runs there. Someone may have moved it since the leader
// planned the move, and the secondary could then land in the primary's fault domain.
func (e *Executor) checkPrimaryHost(ctx context.Context, o ft.Order) error {
	// a guest that moves on its own has no primary
	if o.Move.Unpaired {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, e.o.LibvirtTimeout)
	defer cancel()
	p := o.Pair.Primary
	g, err := e.o.Peers.Guest(ctx, p.Host, p.UUID)
	if err != nil {
		return refuse(ft.RefusedPrimary, "cannot ask %s about the primary of %s: %v", p.Host, o.Move.Pair, err)
	}
	return JudgePrimary(o, g)
}

// reserve asks the destination to reserve capacity for the guest. It returns the reservation, and what the guest needs on the
// destination.
func (e *Executor) reserve(ctx context.Context, o ft.Order, g ft.Guest) (wire.Reservation, *ft.GuestNeeds, error) {
	needs, err := e.guestNeeds(ctx, o, g)
	if err != nil {
		return wire.Reservation{}, nil, refuse(ft.RefusedHypervisor, "%s cannot find out what %s needs (%s)", e.o.Host, g.Name, describeFailure(err, e.o.LibvirtTimeout))
	}
	if err := e.compareCPU(ctx, g, *needs, o.Move.To); err != nil {
		return wire.Reservation{}, needs, err
	}
	ctx, cancel := context.WithTimeout(ctx, max(e.o.LibvirtTimeout, reserveTimeout)+answerMargin)
	defer cancel()
	r, err := e.o.Peers.Reserve(ctx, o.Move.To, wire.ReservationRequest{Order: o, Source: e.o.Host, Guest: g, Needs: needs})
	var refusal *ft.Refusal
	if errors.As(err, &refusal) {
		return r, needs, refusal
	}
	if err != nil {
		return r, needs, refuse(ft.RefusedUnreachable, "%s has not confirmed that it has enough capacity: %v", o.Move.To, err)
	}
	return r, needs, nil
}
