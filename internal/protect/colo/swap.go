package colo

import (
	"context"
	"errors"

	"ftagent/internal/clock"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// swapDisks hands the disk over within a time limit, because the guest is paused meanwhile.
func (t *job) swapDisks(ctx context.Context, old *protect.Link, l protect.Link, stay bool) error {
	ctx, cancel := clock.WithTimeout(ctx, protect.HandOverWithin)
	defer cancel()
	return t.p.SwapDisks(ctx, old, l, stay)
}

// SwapDisks replaces the old secondary's disks in the quorums with the new one's. The guest is paused for some
// milliseconds. old is nil if the primary runs alone. With stay, the guest stays paused: strict protection copies
// memory while it is.
func (p *Primary) SwapDisks(ctx context.Context, old *protect.Link, l protect.Link, stay bool) error {
	if !stay { // to keep the pause as short as possible
		if err := p.dropDisks(ctx, old, l.Disks); err != nil {
			return err
		}
	}
	if old == nil { // otherwise it was done for the old secondary
		if err := p.unmapRootComplex(ctx); err != nil {
			return err
		}
	}
	p = &Primary{p.Prefetched(ctx)}
	err := qmp.On(p.QEMU.Monitor).Stop(ctx)
	if err != nil {
		return err
	}
	if stay {
		err = p.dropDisks(ctx, old, l.Disks)
	}
	if err == nil {
		err = p.AttachDisks(ctx, l)
	}
	if err == nil && stay {
		return nil
	}
	// Whatever went wrong, the guest must serve.
	return errors.Join(err, qmp.On(p.QEMU.Monitor).Cont(context.WithoutCancel(ctx)))
}

// unmapRootComplex pauses the guest for that. Every command takes some milliseconds on a busy host, so two short pauses
// are better than a long one.
func (p *Primary) unmapRootComplex(ctx context.Context) error {
	if err := qmp.On(p.QEMU.Monitor).Stop(ctx); err != nil {
		return err
	}
	return errors.Join(mapRootComplex(ctx, qmp.On(p.QEMU.Monitor), false), qmp.On(p.QEMU.Monitor).Cont(context.WithoutCancel(ctx)))
}

// dropDisks removes an old secondary's disks from the quorums, if there is one.
func (p *Primary) dropDisks(ctx context.Context, old *protect.Link, disks int) error {
	for n := 0; old != nil && n < disks; n++ {
		if err := p.DropReplica(ctx, n, old.Node(n)); err != nil {
			return err
		}
	}
	return nil
}
