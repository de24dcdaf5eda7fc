package leader

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// This file shows the state of the guests' address hooks, which are the programs that make a guest's network address follow it.
// Apart from the status and the alarms, they affect only automatic failbacks. A broken hook must never block a failover.

// addressAlarms returns an alarm for each call of an address hook that fails on a host.
func addressAlarms(host ft.HostID, failures []ft.AddressFailure) (alarms []ft.Alarm) {
	for _, f := range failures {
		alarm := ft.Alarm{Code: ft.AlarmAddressHook, Host: host, Pair: f.Pair}
		if f.Action == ft.AddressUp {
			alarm.Code = ft.AlarmAddress
		}
		alarm.Text = fmt.Sprintf("the address hook of %s fails on %s, where %s %s", f.Guest, host, f.Action, f.Error)
		alarms = append(alarms, alarm)
	}
	return alarms
}

// recordAddressHooks lists the address hooks on the hosts of a mirrored guest or a COLO pair.
func (c *statusBuilder) recordAddressHooks() {
	c.guestStatus.AddressHooks = c.assessment.address(c.domain).Hooks
}

// addressFlaw says why the guest's clients might not find it after a failover, or after its return to its present host.
func (c *statusBuilder) addressFlaw() (f setupFlaw) {
	name, address := c.guestStatus.Name, c.assessment.address(c.domain)
	affected := slices.DeleteFunc(slices.Clone(address.Hosts), func(h ft.HostID) bool { return address.WhyItStaysBehind(h) == "" })
	if len(affected) == 0 {
		return f
	}
	// A hook that fails comes first, because a host that cannot look for hooks makes them seem missing on all others.
	host := affected[max(0, slices.IndexFunc(affected, func(h ft.HostID) bool { return address.HookOn(h) != nil }))]
	f.reason = address.WhyItStaysBehind(host)
	switch hook := address.HookOn(host); {
	case hook != nil && !ft.IsNameForAddressHook(name):
		f.remedy = "rename the guest, because address hooks are not called for its name"
	case hook != nil:
		f.remedy = fmt.Sprintf("fix %s on %s; a failover is still possible, but clients might not find the guest", hook.Program, host)
	case len(address.Hooks) > 0:
		f.remedy = fmt.Sprintf("copy %s from %s to %s", address.Hooks[0].Program, address.Hooks[0].Host, host)
	default:
		f.remedy = "add an address hook (" + ft.SeeAddressHooks + "), or state that no client needs its address"
		f.command.Line = summary.Command("ftctl protect", name, " --no-clients")
	}
	return f
}

// addressOf returns the facts about the address of a pair's guest.
func (d *decision) addressOf(pair string) ft.GuestAddress {
	a := d.assess(pair)
	return a.address(a.primaryOrNotReported())
}

// address returns what is known about the address of a mirrored guest or a COLO pair. domain is as in currentInstances.
func (a *Assessment) address(domain reportedInstance) ft.GuestAddress {
	address := ft.GuestAddress{NoClients: hasNoClients(a.record.Hosts, *domain.guest), LocalNetworks: domain.guest.LocalNetworks}
	for _, instance := range a.currentInstances(domain) {
		address.Hosts = append(address.Hosts, instance.host.Host)
		if hook := instance.guest.AddressHook; hook != nil {
			address.Hooks = append(address.Hooks, *hook)
		}
	}
	return address
}

// currentInstances returns domain, which is the instance that runs the guest or should run it, and the guest's replicas that are not
// outdated, as far as hosts have reported them.
func (a *Assessment) currentInstances(domain reportedInstance) (all []reportedInstance) {
	if domain.isReported() && isMirroredOrCOLO(domain.guest) {
		all = append(all, domain)
	}
	for _, r := range a.Replicas {
		if isMirroredOrCOLO(r.guest) && !r.State.Outdated() {
			all = append(all, r.reportedInstance)
		}
	}
	return all
}
