package automation

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// ProtectGuest implements published.Service.
func (s *Service) ProtectGuest(ctx context.Context, r published.GuestChange[published.Protection]) (published.Task, error) {
	return submit(ctx, s, r, actionProtect, func(guest string) string { return "protect " + guest })
}

// UnprotectGuest implements published.Service.
func (s *Service) UnprotectGuest(ctx context.Context, r published.GuestChange[struct{}]) (published.Task, error) {
	return submit(ctx, s, r, actionUnprotect, func(guest string) string { return "unprotect " + guest })
}

// protectRequest returns the internal request for a desired protection.
func (j *job) protectRequest(want published.Protection) wire.ProtectRequest {
	request := wire.ProtectRequest{
		Guest: j.guest.Name, By: j.By,
		Start: wire.StartSpec{Priority: want.Priority, After: want.StartAfter},
		Hosts: wire.HostsSpec{Allowed: (*ft.AllowedHosts)(want.AllowedHosts), Preferred: (*ft.HostID)(want.PreferredHost), NoClients: want.NoClients},
	}
	switch {
	case want.Kind == ft.MechanismCOLO.String():
		request.Kind = ft.MechanismCOLO
	case want.Kind != "" || valueOf(want.Replicas) > 1:
		request.Kind = ft.MechanismMirror
	}
	if j.pair == nil {
		request.Host = j.guest.Host
	}
	return request
}

// prepareProtect waits for a current status. It returns an error if another guest would get the protection, because the leader finds
// the guest by its name.
func (j *job) prepareProtect(ctx context.Context) error {
	if err := j.awaitReportedProtection(ctx); err != nil {
		return err
	}
	if pair, _ := operation.Lookup(j.status, j.guest.Name); pair != nil && pair.Name != j.guest.Pair {
		return &ft.Fault{Code: ft.FaultRefused, Text: "another protected guest has the name " + j.guest.Name, Hint: "rename one of them"}
	}
	return nil
}

// onlyOptionsApply reports whether the guest is protected but down, and keeps its number of replicas. Its options can then be
// changed, but it cannot get a missing replica.
func (j *job) onlyOptionsApply(replicas int) bool {
	if j.pair == nil || j.pair.Protection == nil {
		return false
	}
	isDown := j.pair.MovablePrimary() == nil || j.pair.Stopped == ft.ServiceDown
	wanted := summary.SetOf(j.pair).Wanted
	return isDown && cmp.Or(replicas, wanted) == wanted
}

func (j *job) checkProtect(ctx context.Context, want published.Protection) (changes bool, err error) {
	if err := j.prepareProtect(ctx); err != nil {
		return false, err
	}
	request, replicas := j.protectRequest(want), valueOf(want.Replicas)
	if changes, err = j.checkOptions(ctx, request); err != nil || j.onlyOptionsApply(replicas) {
		return changes, err
	}
	if hasReplicas, err := j.checkReplicas(ctx, request, replicas); err != nil || hasReplicas {
		return changes, explainFlag(err, "--kind mirror", `in the API, set "kind" to "mirror"`)
	}
	if j.pair == nil {
		_, err = j.Cluster.Protect(api.DryRun(ctx), request)
	} else {
		_, err = j.Cluster.WantReplicas(api.DryRun(ctx), wire.WantReplicas{Specs: []ft.ReplicaSpec{{Pair: j.pair.Name, Count: replicas}}})
	}
	if ft.CauseOf(err) == ft.CauseNoPair { // A running task has just unprotected the guest, so the new task begins a new protection.
		err = nil
	}
	if err := cmp.Or(err, operation.ErrorIfPaused(operation.PauseOf(j.status))); err != nil {
		return true, err
	}
	return true, j.checkReplicasFit(ctx, request, replicas)
}

// checkReplicasFit refuses a request for more replicas than the hosts can take, whose task would fail after it has changed the guest.
func (j *job) checkReplicasFit(ctx context.Context, request wire.ProtectRequest, replicas int) error {
	if operation.WantedReplicas(j.status, j.pair, ft.MechanismMirror, replicas) <= 1 {
		return nil
	}
	_, shortfall := j.PreviewReplicas(ctx, j.status, j.pair, request, replicas)
	if shortfall == nil {
		return nil
	}
	return &ft.Fault{Code: ft.FaultRefused, Text: operation.DescribeShortfall(request.Guest, shortfall), Hint: shortfall.Remedy, NotApplied: true}
}

// checkOptions reports whether a request changes the hosts or the start order of a guest that is already protected.
func (j *job) checkOptions(ctx context.Context, request wire.ProtectRequest) (changes bool, err error) {
	if j.pair == nil || j.pair.Protection == nil {
		return false, nil
	}
	hosts, err := j.Cluster.ChangeProtection(api.DryRun(ctx), wire.ProtectRequest{Guest: request.Guest, Hosts: request.Hosts})
	if hosts.Note != "" {
		j.Note(request.Guest, hosts.Note)
	}
	if err != nil || request.Start == (wire.StartSpec{}) {
		return hosts.Changed, err
	}
	request.Check = true
	checked, err := j.Cluster.Protect(ctx, request)
	current := j.pair.Protection.Start
	hasSameOrder := checked.Start.Priority == current.Priority && slices.Equal(checked.Start.After, current.After)
	return hosts.Changed || !hasSameOrder, err
}

// checkReplicas reports whether the guest already has its replicas, or why it cannot get them.
func (j *job) checkReplicas(ctx context.Context, request wire.ProtectRequest, replicas int) (hasReplicas bool, err error) {
	checked, hasReplicas, err := j.CheckProtect(ctx, request, replicas)
	if err == nil && checked.Restart {
		return false, operation.NeedsNewProcess(request.Guest, checked)
	}
	if err == nil && j.pair == nil && request.Kind == 0 {
		j.Note(request.Guest, fmt.Sprintf("it gets the kind %v, from the setting protect.kind", checked.Kind))
	}
	return hasReplicas, err
}

func (j *job) protect(ctx context.Context, want published.Protection) error {
	if err := j.prepareProtect(ctx); err != nil {
		return err
	}
	request, replicas := j.protectRequest(want), valueOf(want.Replicas)
	if err := j.changeOptions(ctx, request); err != nil || j.onlyOptionsApply(replicas) {
		return err
	}
	if hasReplicas, err := j.checkReplicas(ctx, request, replicas); err != nil || hasReplicas {
		return err
	}
	// An earlier attempt may have created the pair. It is removed again only if that attempt gave it no replica.
	isNew := !j.saved.WasProtected && (j.pair == nil || len(j.pair.Secondaries) == 0)
	return j.ProtectOrUndo(ctx, request, ft.ReplicaSpec{Count: replicas}, func(string) bool { return isNew })
}

// changeOptions applies the hosts and the start order of a request to a guest that is already protected.
func (j *job) changeOptions(ctx context.Context, request wire.ProtectRequest) error {
	if j.pair == nil {
		return nil
	}
	_, err := j.Cluster.ChangeProtection(ctx, wire.ProtectRequest{Guest: request.Guest, Hosts: request.Hosts, By: j.By})
	if err == nil && request.Start != (wire.StartSpec{}) {
		const dryRun = false
		_, err = j.Reorder(ctx, request, dryRun)
	}
	return err
}

func (j *job) checkUnprotect(ctx context.Context) (changes bool, err error) {
	if err := j.awaitReportedProtection(ctx); err != nil {
		return false, err
	}
	if j.pair == nil {
		return j.exemptFromRules(api.DryRun(ctx))
	}
	_, err = j.Cluster.Unprotect(api.DryRun(ctx), wire.UnprotectRequest{Pair: j.pair.Name})
	j.Report.Say("this deletes %s", operation.DescribeDeletion(*j.pair))
	j.NoteUnprotect(ctx, j.status, *j.pair)
	return true, err
}

func (j *job) unprotect(ctx context.Context) error {
	if err := j.awaitReportedProtection(ctx); err != nil {
		return err
	}
	if j.pair != nil {
		return j.Unprotect(ctx, *j.pair)
	}
	_, err := j.exemptFromRules(ctx)
	return err
}

// exemptFromRules keeps a standing rule from protecting a guest that has no protection yet.
func (j *job) exemptFromRules(ctx context.Context) (changes bool, err error) {
	if j.guest.Rule == nil {
		return false, nil
	}
	result, err := j.service.Cluster.ChangeRules(ctx, wire.RuleRequest{Exempt: j.guest.UUID, By: j.By, Reason: j.Reason})
	return result.Changed, err
}
