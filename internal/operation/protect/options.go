package protect

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// options is what a request changes about a guest that is already protected, apart from its replicas.
type options struct {
	// hosts and settings are the leader's responses. hosts.Target is empty unless the request is about the guest's hosts.
	hosts, settings wire.OperationResponse
	// order has the new start order. It is nil if the request has none, or if the request for a replica is going to set it.
	order        *wire.Protecting
	changesOrder bool
	// rest is the request without the settings that change. The leader would refuse to check it until they have been changed.
	rest wire.ProtectRequest
	// isAll is true if the request does nothing about the guest's replicas.
	isAll bool
}

func (o *options) changes() bool { return o.hosts.Changed || o.settings.Changed || o.changesOrder }

func hostsRequest(request wire.ProtectRequest) wire.ProtectRequest {
	return wire.ProtectRequest{Guest: request.Guest, OptionsChange: ft.OptionsChange{Hosts: request.Hosts}, By: request.By}
}

func settingsRequest(request wire.ProtectRequest) wire.ProtectRequest {
	request.Hosts = ft.HostsSpec{}
	return request
}

// checkOptions compares the guest's hosts, settings and start order with the request. needsRequest is the result of that method.
func (p *guestPlan) checkOptions(ctx context.Context, needsRequest bool) (o options, err error) {
	request := p.request
	if request.Hosts != (ft.HostsSpec{}) {
		o.hosts, err = p.leader.ChangeProtection(api.DryRun(ctx), hostsRequest(request))
	}
	if err == nil && request.SetsSettings() {
		o.settings, err = p.leader.ChangeProtection(api.DryRun(ctx), settingsRequest(request))
	}
	o.rest = request
	if o.settings.Changed {
		o.rest.SettingsSpec = ft.SettingsSpec{ActivityLog: request.ActivityLog}
	}
	if request.Start == (ft.StartSpec{}) {
		o.isAll = o.hosts.Target != "" && isDown(operation.PairOf(p.state.Status, o.hosts.Target))
		return o, err
	}
	if err != nil || p.isUnprotected() {
		return o, err
	}
	request = o.rest
	request.Check = true
	checked, err := p.leader.Protect(ctx, request)
	lacksReplica := checked.Secondary == nil && checked.Host != ""
	if err == nil && !(lacksReplica && needsRequest) {
		o.order, o.changesOrder = &checked, !hasStartOrder(p.pair, checked.Start)
		o.isAll = p.Spec.Count == 0 && (p.goal.Repairs || !needsRequest)
	}
	return o, err
}

// isDown reports whether a protected guest cannot get a replica now, because it does not run and is not merely shut off. p may be nil.
func isDown(p *overview.PairStatus) bool {
	return p == nil || p.MovablePrimary() == nil || p.Stopped == overview.ServiceDown
}

func hasStartOrder(p *overview.PairStatus, order ft.StartOrder) bool {
	if p == nil || p.Protection == nil {
		return false
	}
	return p.Protection.Start.Priority == order.Priority && slices.Equal(p.Protection.Start.After, order.After)
}

// addOptions adds the step that changes the options, or reports them if they stay as they are.
func (p *guestPlan) addOptions(o options) {
	if !o.changes() || p.state.IsDryRun {
		p.reportOptions(o)
	} else if p.isPreview() && p.state.IsUnwatched && o.hosts.Note != "" {
		p.effect.Log().Note(p.request.Guest, o.hosts.Note)
	}
	if !o.changes() {
		p.hasOptions = p.isRunning()
		return
	}
	if o.hosts.Changed {
		p.ask("After the change, %s. Continue?", o.hosts.Text)
	}
	if o.settings.Changed {
		p.ask("%s is protected with other settings. Change them?", p.request.Guest)
	}
	request := p.request
	p.add(operation.Step{Name: "the new settings of " + p.Ref.Name, Do: func(ctx context.Context, r *operation.Run) error {
		if err := o.change(ctx, p.leader, request); err != nil {
			return err
		}
		p.hasOptions = true
		r.Record(p.Ref, request.Guest+" has the new settings")
		p.reportOptions(o)
		p.goal.showUnshown(r)
		return nil
	}})
}

// change sends the requests that checkOptions has tried, and stores their responses.
func (o *options) change(ctx context.Context, l Leader, request wire.ProtectRequest) (err error) {
	if o.hosts.Changed {
		o.hosts, err = l.ChangeProtection(ctx, hostsRequest(request))
	}
	if err == nil && o.settings.Changed {
		_, err = l.ChangeProtection(ctx, settingsRequest(request))
	}
	if err == nil && o.changesOrder {
		*o.order, err = l.Protect(ctx, request)
	}
	return err
}

// reportOptions describes the options after the change, or as they would be after it in a dry run.
func (p *guestPlan) reportOptions(o options) {
	log := p.reportLog()
	guest := p.request.Guest
	isDryRun := p.state.IsDryRun
	if !o.hosts.Changed {
		o.hosts.Text += " (already)"
	} else if isDryRun {
		o.hosts.Text = "dry run: after the change, " + o.hosts.Text
	}
	if o.hosts.Note != "" {
		log.Note(guest, o.hosts.Note)
	}
	if o.isAll && o.order == nil {
		p.conclude(o.hosts, o.hosts.Text)
		return
	}
	if o.hosts.Target != "" {
		log.Say("%s", o.hosts.Text)
	}
	switch {
	case o.settings.Changed && isDryRun:
		p.goal.Preview = Preview{Kind: PreviewSettings, Report: Report{Value: o.settings, Text: guest + " would get these settings, and keep its replicas"}}
		return
	case o.settings.Changed:
		log.Say("%s has the new settings.", guest)
		if p.goal.Request.SetsSeparation() {
			log.Say("If a replica is too close to the guest now, run ftctl rebalance to move it.")
		}
	}
	if o.order == nil {
		return
	}
	format := "%s starts with %s"
	if isDryRun {
		format = "dry run: %s would start with %s"
	}
	if line := fmt.Sprintf(format, guest, o.order.Start.Text(p.state.Status.Called)); o.isAll {
		p.conclude(*o.order, line)
	} else {
		log.Say("%s", line)
	}
}
