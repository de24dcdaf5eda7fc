package automation

import (
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/drain"
)

// DrainHost implements published.Service.
func (s *Service) DrainHost(ctx context.Context, r published.HostChange[published.Drain]) (published.Task, error) {
	status, hosts, err := s.findHosts(ctx, r.Host)
	if err != nil {
		return published.Task{}, err
	}
	goal := &drain.Hosts{Scope: operation.Scope{Hosts: hosts, LeaveSnapshots: r.Body.LeaveSnapshots}, Target: r.Host}
	return submit(ctx, s, s.newPreview(ctx, status), r.ChangeOptions, r.Body, goal, func(goal *drain.Hosts, p *preview) error {
		if !r.Body.Primaries {
			return nil
		}
		if err := p.run.Try(ctx, func() error { return goal.ClaimGuests(ctx, s.Cluster, &p.run.State) }); err != nil {
			return err
		}
		p.run.IsUnwatched, p.run.IsDryRun = true, r.DryRun
		return s.noteEffect(ctx, p, goal)
	})
}

// ReopenHost implements published.Service.
func (s *Service) ReopenHost(ctx context.Context, r published.HostChange[published.Cancellation]) (published.Task, error) {
	request := wire.Operation{Do: ledger.EntryUndrain, Target: r.Host, Abort: r.Body.AbortRunning, By: api.Author(ctx), Reason: r.Reason}
	response, err := s.Cluster.Operate(withOptions(ctx, r.ChangeOptions), request)
	task := finishedTask("reopen", "reopen "+r.Host, response.Changed, r.ChangeOptions)
	if response.Changed || err != nil && !ft.HasCode(err, ft.FaultInput) {
		return task, err
	}
	// There was no such drain. The hosts may not exist, or may be part of another drain.
	status, hosts, err := s.findHosts(ctx, r.Host)
	if slices.ContainsFunc(status.Hosts, func(h overview.HostStatus) bool { return h.Draining && slices.Contains(hosts, h.Name) }) {
		return task, refused(r.Host+" is draining because of a drain with another target", "reopen that target; ftctl status lists the drains")
	}
	return task, err
}

// findHosts returns the status, and the hosts that a name or a fault domain selects.
func (s *Service) findHosts(ctx context.Context, target string) (status overview.Status, hosts []ft.HostID, err error) {
	snapshot, err := s.Cluster.Snapshot(ctx)
	if err != nil {
		return status, nil, err
	}
	if hosts, err = operation.SelectHosts(snapshot, "", target); err != nil {
		return status, nil, notFound(err.Error())
	}
	status, err = s.Cluster.Status(ctx)
	return status, hosts, err
}
