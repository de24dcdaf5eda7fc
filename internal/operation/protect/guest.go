package protect

import (
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/replicas"
)

// guestPlan works out the steps of a Protect for one guest: first its options, then a migration, and then its replicas.
type guestPlan struct {
	*progress
	goal   *Protect
	leader Leader
	state  *operation.State
	effect *operation.Effect

	request wire.ProtectRequest  // request is the goal's request for the guest as it is now.
	pair    *overview.PairStatus // pair is nil for a guest without protection.
}

func (p *guestPlan) isRunning() bool { return p.state.Phase == operation.Running }

func (p *guestPlan) isPreview() bool { return p.state.Phase == operation.Previewing }

func (p *guestPlan) addSteps(ctx context.Context) error {
	if err := p.findGuest(); err != nil {
		return err
	}
	needsRequest, err := p.needsRequest(ctx)
	if err != nil {
		return err
	}
	var o options
	if !p.hasOptions {
		if o, err = p.checkOptions(ctx, needsRequest); err != nil {
			return err
		}
		p.addOptions(o)
		p.request = o.rest
	}
	switch {
	case o.isAll, o.changes() && p.isRunning():
		return nil
	case p.goal.Move:
		return p.addMove(ctx, o.changes())
	case p.state.IsEnding() && p.HasReplicas(&p.state.Status, p.pair):
		return nil
	case len(replicas.Requested(ctx, p.leader, p.state, p.Guest)) > 0:
		p.addReplicas()
		return nil
	case !needsRequest:
		p.HasEnded = p.isRunning()
		return nil
	}
	return p.addProtection(ctx)
}

// findGuest sets the request and the pair. The leader finds the guest of a request by its name.
func (p *guestPlan) findGuest() error {
	p.request = p.goal.Request
	p.request.Guest = p.Ref.Name
	p.request.By = p.state.By
	p.request.Rule = p.goal.Rule
	if slices.Contains(p.goal.NoClients, p.Ref) {
		p.request.Hosts.NoClients = new(true)
	}
	if p.Ref.UUID == "" { // The status did not list the guest.
		p.pair, _ = operation.Lookup(p.state.Status, p.Ref.Name) // The leader reports a wrong name.
		return nil
	}
	guest, pair, err := p.find(p.state, p.Ref)
	if err != nil {
		return err
	}
	p.request.Guest, p.pair = guest.Name, pair
	if pair == nil && !p.hasMigrated {
		p.request.Host = guest.Host
	}
	switch other, _ := operation.Lookup(p.state.Status, guest.Name); {
	case other != nil && other.Name != guest.Pair:
		return &ft.Fault{Code: ft.FaultRefused, Text: "another protected guest has the name " + guest.Name, Hint: "rename one of them"}
	case other == nil && pair != nil: // Several protected guests have the name.
		p.request.Guest = pair.Name
	}
	return nil
}

// isUnprotected reports whether the status shows the guest, and shows it without protection.
func (p *guestPlan) isUnprotected() bool { return p.pair == nil && p.Ref.UUID != "" }

// needsRequest reports whether the replicas that were requested for the guest are not the desired ones. It is the comparison of
// ftctl apply.
func (p *guestPlan) needsRequest(ctx context.Context) (bool, error) {
	// A request that this operation has made is no difference any more, but is not fulfilled yet.
	hasBegun := p.Spec.Pair != "" || p.Ref.Pair == ""
	if p.goal.Repairs || p.pair == nil || hasBegun {
		return true, nil
	}
	requested, err := p.leader.Configuration(ctx)
	i := slices.IndexFunc(requested.Guests, func(c wire.ConfiguredGuest) bool { return c.Pair == p.pair.Name })
	if err != nil || i < 0 {
		return true, err
	}
	changesKind := p.request.Kind != ft.MechanismReplicated && p.request.Kind != p.pair.Mechanism // The leader refuses that.
	return changesKind || desired.RequestsReplicas(requested.Guests[i], p.Spec.Count), nil
}

// addProtection adds the steps that give the guest its replicas, unless it has them.
func (p *guestPlan) addProtection(ctx context.Context) error {
	if p.followsMigration(ctx) {
		return nil
	}
	checked, hasReplicas, err := p.check(ctx)
	switch {
	case err != nil:
		return err
	case hasReplicas:
		if p.goal.Preview.Kind != PreviewSettings {
			p.conclude(checked, replicas.DescribeProtected(p.reportLog(), p.state.Status, p.request, checked))
		}
		return nil
	case checked.Restart && p.goal.Migrate != nil:
		err = p.addMigration(ctx, checked)
	case checked.Restart && !p.Spec.Restart:
		err = replicas.NeedsNewProcess(p.request.Guest, checked)
	case p.isPreview():
		p.previewReplicas(ctx, checked)
	case !p.isRunning():
		err = p.admit(ctx)
	}
	if err == nil {
		p.addReplicas()
	}
	return err
}

// check asks the leader what the guest needs. The answer costs as much as the real request, so check returns an empty one where it could
// not change the steps: a run's own request repeats the check, and ftctl has just shown it to the operator.
func (p *guestPlan) check(ctx context.Context) (_ wire.Protecting, hasReplicas bool, _ error) {
	hasOneStep := p.isUnprotected() && p.goal.Migrate == nil
	isCheckedElsewhere := p.isRunning() || p.goal.Repairs && !p.isPreview()
	if p.state.IsEnding() || hasOneStep && isCheckedElsewhere {
		return wire.Protecting{}, false, nil
	}
	return replicas.Check(ctx, p.leader, p.state, p.effect.Log(), p.request, p.Spec.Count)
}

// admit sends the requests for the guest's replicas as dry runs. Every preview is followed or preceded by an admission.
func (p *guestPlan) admit(ctx context.Context) error {
	_, err := p.leader.Protect(api.DryRun(ctx), p.request)
	namesReplicas := p.Spec.Count > 0 || p.Spec.Host != ""
	if err == nil && p.pair != nil && namesReplicas {
		spec := ft.ReplicaSpec{Pair: p.pair.Name, Count: p.Spec.Count, Host: p.Spec.Host, HostRequired: p.Spec.Host != ""}
		_, err = p.leader.WantReplicas(api.DryRun(ctx), wire.WantReplicas{Specs: []ft.ReplicaSpec{spec}})
	}
	// After CauseNoPair, a running operation has just unprotected the guest, so this one begins a new protection.
	if operation.IsPermanent(err) && ft.CauseOf(err) != ft.CauseNoPair {
		return err
	}
	if err := p.refuseShortfall(ctx); err != nil {
		return err
	}
	return operation.ErrorIfPaused(operation.PauseOf(p.state.Status))
}

// refuseShortfall refuses a program's request for more replicas than the hosts can take, which would fail after it has changed the guest.
func (p *guestPlan) refuseShortfall(ctx context.Context) error {
	wanted := replicas.Wanted(&p.state.Status, p.pair, ft.MechanismMirror, p.Spec.Count)
	if !p.state.IsUnwatched || wanted <= 1 || wanted == summary.SetOf(p.pair).Wanted {
		return nil
	}
	_, shortfall := replicas.Preview(ctx, p.leader, &p.state.Status, p.pair, p.request, p.Spec.Count)
	if shortfall == nil {
		return nil
	}
	return &ft.Fault{Code: ft.FaultRefused, Text: replicas.DescribeShortfall(p.request.Guest, shortfall), Hint: shortfall.Remedy, NotApplied: true}
}

func (p *guestPlan) addReplicas() {
	pairOf := func(operation.Guest) *overview.PairStatus { return p.pair }
	p.add(replicas.Step([]*replicas.Guest{p.Guest}, pairOf, func(ctx context.Context, r *operation.Run) error {
		p.Request, p.Err = p.request, nil
		err := replicas.ArrangeOne(ctx, p.leader, r, p.Guest, p.goal.Detach)
		p.HasEnded = err == nil
		return err
	}))
}

// add adds a step of the guest to the effect. After its last step, the guest is released unless the operation ends anyway.
func (p *guestPlan) add(step operation.Step) {
	do := step.Do
	step.Guests = []operation.Guest{p.Ref}
	step.Do = func(ctx context.Context, r *operation.Run) error {
		p.goal.showUnshown(r)
		isLast := p.Ref == p.goal.Guests[len(p.goal.Guests)-1]
		if err := do(ctx, r); err != nil || !p.HasEnded || isLast {
			return err
		}
		return r.MarkFinished(ctx, p.Ref)
	}
	step.OnFailure = func(r *operation.Run, err error) error {
		r.RecordFailure(p.Ref, err)
		return err
	}
	p.effect.Add(step)
}
