package automation

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// StartGuest implements published.Service.
func (s *Service) StartGuest(ctx context.Context, r published.GuestChange[published.Start]) (published.Task, error) {
	return submit(ctx, s, r, actionStart, func(guest string) string { return "start " + guest })
}

// StopGuest implements published.Service.
func (s *Service) StopGuest(ctx context.Context, r published.GuestChange[published.Stop]) (published.Task, error) {
	verb := "shut down "
	if r.Body.Force {
		verb = "power off "
	}
	return submit(ctx, s, r, actionStop, func(guest string) string { return verb + guest })
}

// FailOverGuest implements published.Service.
func (s *Service) FailOverGuest(ctx context.Context, r published.GuestChange[published.Failover]) (published.Task, error) {
	if r.Body.Force {
		if err := api.RequireAdmin(ctx, "to force a failover"); err != nil {
			return published.Task{}, err
		}
	}
	return submit(ctx, s, r, actionFailover, func(guest string) string { return fmt.Sprintf("fail %s over from %s", guest, r.Body.From) })
}

// checkPower returns an error if the leader would refuse a power action. A plan that is in the way only delays the task.
func (j *job) checkPower(ctx context.Context, action wire.PowerAction) error {
	if err := j.requirePair(); err != nil {
		return err
	}
	_, err := j.SendPower(api.DryRun(ctx), wire.PowerRequest{Pair: j.pair.Name, Do: action})
	if ft.CauseOf(err) == ft.CauseInPlan {
		return nil
	}
	return err
}

func (j *job) checkStart(ctx context.Context, how published.Start) (changes bool, err error) {
	j.Overcommit = how.Overcommit
	err = j.checkPower(ctx, wire.PowerStart)
	if ft.CauseOf(err) == ft.CauseNoPrimaryHost {
		return j.checkFailover(ctx, published.Failover{From: string(j.guest.Host)})
	}
	if err != nil {
		return false, explainOvercommit(err)
	}
	changes = j.guest.State != ft.ServiceRunning
	before, err := j.Cluster.Snapshot(ctx)
	j.WarnOfStarts(before, wire.PowerResponse{Pair: j.pair.Name, Host: j.guest.Host, Changed: changes})
	return changes, err
}

func explainOvercommit(err error) error {
	return explainFlag(err, "--overcommit", `in the API, set "overcommit" to true`)
}

// start starts the guest. Like ftctl start, it fails the guest over if its host is lost.
func (j *job) start(ctx context.Context, how published.Start) error {
	j.Overcommit = how.Overcommit
	if err := j.requirePair(); err != nil {
		return err
	}
	_, err := j.Power(ctx, *j.pair, wire.PowerStart, operation.StartTimeout)
	if ft.CauseOf(err) == ft.CauseNoPrimaryHost {
		return j.failOver(ctx, published.Failover{From: string(j.guest.Host)})
	}
	return explainOvercommit(err)
}

func stopAction(how published.Stop) wire.PowerAction {
	if how.Force {
		return wire.PowerDestroy
	}
	return wire.PowerShutdown
}

func (j *job) checkStop(ctx context.Context, how published.Stop) (changes bool, err error) {
	return j.guest.State != ft.ServiceOff, j.checkPower(ctx, stopAction(how))
}

func (j *job) stop(ctx context.Context, how published.Stop) error {
	if err := j.requirePair(); err != nil {
		return err
	}
	_, err := j.Power(ctx, *j.pair, stopAction(how), operation.StopTimeout)
	return err
}

// failoverRequest returns the internal request for a failover. needed is false if the guest has already been failed over from the
// host that the request names.
func (j *job) failoverRequest(ctx context.Context, how published.Failover) (request wire.FailoverRequest, needed bool, err error) {
	if err := j.requirePair(); err != nil {
		return request, false, err
	}
	request = wire.FailoverRequest{Pair: j.pair.Name, Force: how.Force, Outdated: how.Outdated, Reason: j.Reason}
	view, err := j.Cluster.FailoverStatus(ctx, j.pair.Name)
	if err != nil {
		return request, false, err
	}
	from := ft.HostID(how.From)
	last := view.Record.Failover
	hasLeft := last != nil && last.From == from && last.Phase == ft.FailoverDone
	switch {
	case hasLeft && view.Record.Host != from:
		return request, false, nil
	case j.guest.Host != from && view.Record.Host != from:
		return request, false, &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s is on %s, not on %q", j.guest.Name, j.guest.Host, from)}
	}
	if !view.Record.FailoverInProgress() {
		j.NoteLeaving(*j.pair)
		j.WarnOfFailover(ctx, j.pair.Name, view.For(request).To)
	}
	return request, true, nil
}

func (j *job) checkFailover(ctx context.Context, how published.Failover) (changes bool, err error) {
	request, needed, err := j.failoverRequest(ctx, how)
	if needed {
		_, err = j.Cluster.StartFailover(api.DryRun(ctx), request)
	}
	return needed, explainFlag(err, "--force", fmt.Sprintf(`in the API, request a failover with "from" set to %q and "force" set to true`, how.From))
}

func (j *job) failOver(ctx context.Context, how published.Failover) error {
	request, needed, err := j.failoverRequest(ctx, how)
	if needed {
		_, err = j.Failover(ctx, j.guest.Name, request)
	}
	if err != nil {
		return err
	}
	// The failover has succeeded. Give the new host time to report it, so that the caller's next request finds the guest there.
	_ = j.await(ctx, reportTimeout, func() bool { return j.guest.State == ft.ServiceRunning && string(j.guest.Host) != how.From })
	return nil
}
