package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/protect"
)

// Primary controls the QEMU of a mirrored guest.
type Primary struct{ *protect.Primary }

// NewPrimary returns the Primary behind m.
func NewPrimary(m protect.Monitor) *Primary { return &Primary{protect.NewPrimary(m)} }

// Cut breaks the connections to a replica that is no longer wanted.
func (p *Primary) Cut(ctx context.Context, l protect.Link) error {
	return p.YankConnections(ctx, append(l.Nodes(), variablesOf(l)), false)
}

// Abandon gives up a replica that never joined the quorums. Its connections are cut first, because otherwise the end of its resync,
// and each write of the guest, would wait for a silent host.
func (p *Primary) Abandon(ctx context.Context, l protect.Link) error {
	return errors.Join(p.Cut(ctx, l), p.remove(ctx, l))
}

// remove removes the jobs and nodes of a replica that is in no quorum.
func (p *Primary) remove(ctx context.Context, l protect.Link) error {
	errs := []error{p.CancelJob(ctx, variablesOf(l)), p.QEMU.Sweep(ctx, variablesOf(l))}
	for n := range l.Connections() {
		errs = append(errs, p.CancelJob(ctx, l.Job(n)), p.dropRound(ctx, l, n), p.QEMU.Sweep(ctx, l.Node(n)))
	}
	if l.TLS {
		errs = append(errs, p.QEMU.May(ctx, "object-del", protect.Args{"id": l.ID("tls")}))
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
	if err == nil && protect.Sending(s.Migrate) {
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
