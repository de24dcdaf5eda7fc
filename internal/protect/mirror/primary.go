package mirror

import (
	"context"
	"errors"

	"ftagent/internal/protect"
)

// Primary controls the QEMU of a mirrored guest.
type Primary struct{ *protect.Primary }

// NewPrimary returns the Primary behind m.
func NewPrimary(m protect.Monitor) *Primary { return &Primary{protect.NewPrimary(m)} }

// Abandon gives up a replica that was never attached. Its connections are cut first, because otherwise the end of its resync,
// and each write of the guest, would wait for a silent host.
func (p *Primary) Abandon(ctx context.Context, l protect.Link) error {
	return errors.Join(p.Cut(ctx, l), p.remove(ctx, l))
}

// AttachReplica stops copying the disks and adds the replicas to the quorums, beside the existing ones. The guest is paused for
// some milliseconds.
func (p *Primary) AttachReplica(ctx context.Context, l protect.Link) error {
	if l.Disks == 0 {
		return p.connectLobby(ctx, l)
	}
	s, err := protect.Ask(ctx, p.QEMU.Monitor)
	if err != nil {
		return err
	}
	if s.Running {
		p = &Primary{p.Prefetched(ctx)}
		if err := p.QEMU.Stop(ctx); err != nil {
			return err
		}
	}
	if l.Since > 0 {
		err = p.QEMU.InMain(ctx, func() error { return p.sendLast(ctx, l) })
	}
	if err == nil {
		err = p.AttachDisks(ctx, l)
	}
	if err == nil {
		err = p.trackChanges(ctx, l)
	}
	if s.Running { // whatever went wrong, the guest must serve
		err = errors.Join(err, p.QEMU.Continue(context.WithoutCancel(ctx)))
	}
	return err
}

// DetachReplica removes the replicas of a generation from the quorums, in whatever state they are. The caller knows that nobody
// starts them.
func (p *Primary) DetachReplica(ctx context.Context, l protect.Link) error {
	if err := p.Cut(ctx, l); err != nil {
		return err
	}
	for n := range l.Disks {
		g, err := p.QEMU.Graph(ctx)
		if err != nil {
			return err
		}
		if g.HasChild(g.Replicas(n), l.Node(n)) {
			if err := p.DropReplica(ctx, n, l.Node(n)); err != nil {
				return err
			}
		}
	}
	return p.remove(ctx, l)
}
