package quorums

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// primary controls the QEMU of a guest that writes to its replicas through quorums. The names of a replica's nodes and jobs
// contain the replica's generation.
type primary struct{ *protect.Primary }

// replicas returns the generations of the replicas to which QEMU has connections. An interrupted order may have left one that the
// metadata do not name.
func (p primary) replicas(ctx context.Context) (generations []int, err error) {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range g.Nodes {
		if generation := protect.GenerationOf(n.Name, "nbd"); generation > 0 {
			generations = append(generations, generation)
		}
	}
	slices.Sort(generations)
	return slices.Compact(generations), nil
}

// disconnect makes the guest run without the replicas of the given generations, even if they hang. The generation of l is ignored.
func (p primary) disconnect(ctx context.Context, l protect.Link, generations []int) error {
	// Cut all connections first, so that the next steps wait neither for a replica nor for an interrupted switchover.
	for _, l.Generation = range generations {
		if err := p.YankConnections(ctx, append(l.Nodes(), variablesOf(l)), true); err != nil {
			return err
		}
	}
	state, err := protect.QueryState(ctx, p.QEMU.Monitor)
	if err == nil && qmp.Sending(state.Migrate) {
		err = p.StopMemory(ctx)
	}
	if err == nil {
		err = p.QEMU.YieldAboveQuorums(ctx)
	}
	if err != nil {
		return err
	}
	for disk := range l.Disks {
		if err := p.DropReplicas(ctx, disk, protect.IsReplicaNode); err != nil {
			return err
		}
	}
	for _, l.Generation = range generations {
		if err := p.remove(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes the jobs and nodes of a replica that has been taken out of all quorums. The connections go last, because they
// show the next attempt that something is left.
func (p primary) remove(ctx context.Context, l protect.Link) error {
	errs := []error{p.CancelJob(ctx, variablesOf(l)), p.QEMU.DeleteNodes(ctx, variablesOf(l))}
	for disk := range l.Connections() {
		// An interrupted resync has left a job, and the read-only node from which that job reads.
		errs = append(errs, p.CancelResync(ctx, l.Job(disk)), p.QEMU.DeleteNodes(ctx, protect.Nth(l.ID(protect.Views), disk)))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if err := p.QEMU.DeleteNodes(ctx, l.Nodes()...); err != nil {
		return err
	}
	return qmp.IgnoreRefusal(p.QEMU.ObjectDel(ctx, l.ID("tls"))) // QEMU refuses if the replica did not use TLS.
}

// variablesOf returns the name of both the node for the replica's copy of the UEFI variables, and the job that updates that
// copy.
func variablesOf(l protect.Link) string { return l.ID("vars") }
