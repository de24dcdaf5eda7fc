package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// Primary controls the QEMU of a mirrored guest.
type Primary struct{ *protect.Primary }

// NewPrimary returns the Primary behind m.
func NewPrimary(m protect.Monitor) *Primary { return &Primary{protect.NewPrimary(m)} }

// Cut breaks the connections to a replica that is no longer wanted.
func (p *Primary) Cut(ctx context.Context, l protect.Link) error {
	return p.YankConnections(ctx, append(l.Nodes(), variablesOf(l)), false)
}

// Abandon gives up a replica that was never attached. Its connections are cut first, because otherwise the end of its resync,
// and each write of the guest, would wait for a silent host.
func (p *Primary) Abandon(ctx context.Context, l protect.Link) error {
	return errors.Join(p.Cut(ctx, l), p.remove(ctx, l))
}

// remove removes the jobs and nodes of a replica that is in no quorum.
func (p *Primary) remove(ctx context.Context, l protect.Link) error {
	errs := []error{p.CancelJob(ctx, variablesOf(l)), p.QEMU.Sweep(ctx, variablesOf(l))}
	for n := range l.Connections() {
		errs = append(errs, p.CancelResync(ctx, l.Job(n)), p.dropRound(ctx, l, n), p.QEMU.Sweep(ctx, l.Node(n)))
	}
	if l.TLS {
		errs = append(errs, qmp.IgnoreRefusal(p.QEMU.ObjectDel(ctx, l.ID("tls"))))
	}
	return errors.Join(errs...)
}

// Standalone makes the guest run without the replica of a link, and without any other that a failed move has left. They may hang. It
// returns the newest of their generations.
func (p *Primary) Standalone(ctx context.Context, l protect.Link) (newest int, err error) {
	current, others, err := p.replicas(ctx, l.Disks)
	if err != nil {
		return 0, err
	}
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(current, others, []int{l.Generation}))))
	for _, l.Generation = range all { // so that the next steps wait for none of them, nor for an interrupted switchover
		if err := p.YankConnections(ctx, append(l.Nodes(), variablesOf(l)), true); err != nil {
			return 0, err
		}
	}
	s, err := protect.Ask(ctx, p.QEMU.Monitor)
	if err == nil && qmp.Sending(s.Migrate) {
		if err = p.StopMemory(ctx); err == nil {
			s, err = protect.Ask(ctx, p.QEMU.Monitor)
		}
	}
	if err != nil {
		return 0, err
	}
	var errs []error
	if !s.Running {
		errs = append(errs, p.QEMU.Resume(ctx)) // first of all, the guest must serve
	}
	for n := range l.Disks {
		errs = append(errs, p.DropReplicas(ctx, n, protect.IsReplicaNode))
	}
	for _, l.Generation = range all {
		errs = append(errs, p.remove(ctx, l))
	}
	return slices.Max(all), errors.Join(errs...)
}

// replicas returns the generations of the replicas that receive each write, and of others that have nodes in QEMU. Each has this
// number of disks.
func (p *Primary) replicas(ctx context.Context, disks int) (current, others []int, err error) {
	return p.replicasOf(ctx, func(int) int { return disks })
}

func (p *Primary) replicasOf(ctx context.Context, disks func(generation int) int) (current, others []int, err error) {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range g.Nodes {
		generation := protect.GenerationOf(n.Name, "nbd")
		if generation == 0 || slices.Contains(current, generation) || slices.Contains(others, generation) {
			continue
		}
		written, some, l := true, disks(generation) == 0, protect.Link{Generation: generation}
		for n := range disks(generation) {
			if g.Has(protect.QuorumOf(n)) { // else the disk was detached
				some = true
				written = written && g.HasChild(g.Replicas(n), l.Node(n))
			}
		}
		if written && some {
			current = append(current, generation)
		} else {
			others = append(others, generation)
		}
	}
	return current, others, nil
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
