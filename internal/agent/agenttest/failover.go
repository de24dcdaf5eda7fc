package agenttest

import (
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// FailoverStatus implements api.Operator. It ends a failover that is in progress.
func (a *Agent) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	a.Lock()
	defer a.Unlock()
	if len(a.FailoverViews) > 0 {
		return next(&a.FailoverViews), a.leaderFault()
	}
	p, err := a.pair(pair)
	if err != nil {
		return wire.FailoverView{}, err
	}
	if record := a.Ledger.FailoverRecord(pair); record.FailoverInProgress() && !api.IsDryRun(ctx) {
		f := *record.Failover
		f.Phase = ft.FailoverDone
		if a.FailoverFailure != "" {
			f.Phase, f.Detail = ft.FailoverFailed, a.FailoverFailure
		} else {
			p.Primary, p.Secondaries = p.FirstSecondary(), nil
		}
		if err := a.Write(ctx, ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &f}); err != nil {
			return wire.FailoverView{}, err
		}
	}
	return a.failoverView(p), a.leaderFault()
}

func (a *Agent) failoverView(p *ft.Pair) wire.FailoverView {
	v := wire.FailoverView{Pair: p.Name, Mode: "confirm", Record: a.Ledger.FailoverRecord(p.Name), CheckFirst: a.CheckFirst}
	v.PrimaryIsServing = a.Host(p.Primary.Host).State == ft.StateAlive
	if len(p.Secondaries) > 0 {
		v.To = p.FirstSecondary().Host
	}
	return v
}

// StartFailover implements api.Operator. It refuses like a leader, with shorter texts.
func (a *Agent) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	a.Lock()
	defer a.Unlock()
	isScripted := len(a.FailoverViews) > 0
	if err := a.receive(ctx, r); err != nil || isScripted && api.IsDryRun(ctx) {
		return wire.FailoverView{}, err
	}
	if isScripted {
		return next(&a.FailoverViews), nil
	}
	p, err := a.pair(r.Pair)
	if err != nil {
		return wire.FailoverView{}, err
	}
	v := a.failoverView(p)
	refuse := func(format string, args ...any) (wire.FailoverView, error) {
		return v, fault(ft.FaultRefused, "ftctl status", format, args...)
	}
	isPlanned := r.Drill || r.Switch
	switch {
	case len(p.Secondaries) == 0:
		return refuse("%s was not failed over: it has no secondary", p.Name)
	case !isPlanned && v.PrimaryIsServing:
		return refuse("%s was not failed over: its primary is running on %s", p.Name, p.Primary.Host)
	case isPlanned && !v.PrimaryIsServing:
		return refuse("%s cannot be moved: it is unknown, not protected", p.Name)
	case a.ForceReason != "" && !r.Force:
		return refuse("%s was not failed over: %s", p.Name, a.ForceReason)
	case api.IsDryRun(ctx):
		return wire.FailoverView{}, nil
	}
	f := ft.Failover{Pair: p.Name, Domain: p.Primary.Domain, UUID: "u-" + p.Name, From: p.Primary.Host, To: v.To, Generation: 1, Planned: isPlanned, Switch: r.Switch}
	err = a.Write(ctx, ledger.Entry{Kind: ledger.EntryFailover, Failover: &f, AuditInfo: auditInfo(r.By, r.Reason)})
	return a.failoverView(p), err
}

// Failback implements api.Operator.
func (a *Agent) Failback(context.Context, wire.FailbackRequest) (wire.FailbackPlan, error) {
	return a.Failbacks, nil
}

// Fencing implements api.Operator. It reports a management board for each host that has a label, and a second one for host-b.
func (a *Agent) Fencing(_ context.Context, host ft.HostID) (wire.FenceView, error) {
	a.Lock()
	defer a.Unlock()
	return a.fenceView(host)
}

func (a *Agent) fenceView(name ft.HostID) (wire.FenceView, error) {
	if len(a.FenceViews) > 0 {
		return next(&a.FenceViews), nil
	}
	if !slices.ContainsFunc(a.Layout.Hosts, func(h ft.Host) bool { return h.Name == name }) {
		return wire.FenceView{}, fault(ft.FaultInput, "ftctl hosts lists them", "%q is not a host", name)
	}
	host := a.Host(name)
	v := wire.FenceView{Host: name, State: host.State, By: a.leader(), Devices: []ft.FenceDevice{}}
	if host.Labels != (ft.Labels{}) {
		v.Devices = append(v.Devices, ft.FenceDevice{Agent: "fence_ipmilan"})
	}
	if name == "host-b" {
		v.Devices = append(v.Devices, ft.FenceDevice{Agent: "fence_apc_snmp"})
	}
	if name == v.By {
		text := string(name) + " was not switched off: it is the leader, and cannot switch off its own host"
		v.Refused = &ft.Fault{Code: ft.FaultRefused, Text: text, Hint: "ftctl leader transfer"}
	}
	for _, p := range a.Layout.Pairs {
		for role, instance := range map[ft.Role]*ft.Instance{ft.RolePrimary: p.Primary, ft.RoleSecondary: p.FirstSecondary()} {
			if instance != nil && instance.Host == name && host.State == ft.StateAlive {
				v.Guests = append(v.Guests, ft.FencedGuest{Name: instance.Domain, Pair: p.Name, Role: role})
			}
		}
	}
	if a.Ledger.Controls.Fence(name) != nil {
		v.Phase, v.Detail = ft.FenceOff, "fence_ipmilan"
	}
	return v, nil
}

// Fence implements api.Operator. The host is off at the next request.
func (a *Agent) Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	a.Lock()
	defer a.Unlock()
	isScripted := len(a.FenceViews) > 0
	if err := a.receive(ctx, r); err != nil || isScripted && api.IsDryRun(ctx) {
		return wire.FenceView{}, err
	}
	v, err := a.fenceView(r.Host)
	switch {
	case err != nil || isScripted:
		return v, err
	case r.Test:
		for i := range v.Devices {
			v.Devices[i].Power = ft.PowerOn
			if v.State == ft.StateDead {
				v.Devices[i] = ft.FenceDevice{Agent: v.Devices[i].Agent, Error: "Connection timed out"}
			}
		}
		return v, nil
	case v.Refused != nil:
		return v, v.Refused
	case api.IsDryRun(ctx):
		return wire.FenceView{}, nil
	}
	by := auditInfo(r.By, r.Reason)
	if err := a.Write(ctx, ledger.Entry{Kind: ledger.EntryFence, Target: string(r.Host), AuditInfo: by}); err != nil {
		return v, err
	}
	a.Host(r.Host).State = ft.StateDead
	v.Phase = ft.FenceRunning
	return v, a.Write(ctx, ledger.Entry{Kind: ledger.EntryFenceResult, Target: string(r.Host), Detail: "fence_ipmilan", Seen: &ft.ReportVersion{}, AuditInfo: by})
}
