package leader

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// This file shows the state of the guests' address hooks, which are the programs that make a guest's network address follow it.
// The hooks affect only the status and the alarms. No decision depends on them, so a broken hook cannot block a failover.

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
	for _, instance := range c.currentInstances() {
		if hook := instance.guest.AddressHook; hook != nil {
			c.guestStatus.AddressHooks = append(c.guestStatus.AddressHooks, *hook)
		}
	}
}

// addressFlaw says why the guest's clients might not find it after a failover.
func (c *statusBuilder) addressFlaw() (f setupFlaw) {
	guest, instances := &c.guestStatus, c.currentInstances()
	without := slices.IndexFunc(instances, func(s reportedInstance) bool { return s.guest.AddressHook == nil })
	failing := slices.IndexFunc(guest.AddressHooks, func(h ft.AddressHook) bool { return h.Fails(ft.AddressCheck) })
	switch {
	case guest.NoClients:
	case len(guest.AddressHooks) > 0 && without >= 0:
		existing, host := guest.AddressHooks[0], instances[without].host.Host
		f.reason = fmt.Sprintf("its address hook is missing on %s", host)
		f.remedy = fmt.Sprintf("copy %s from %s to %s", existing.Program, existing.Host, host)
	case failing >= 0:
		hook := guest.AddressHooks[failing]
		f.reason = fmt.Sprintf("its address hook fails on %s, where check %s", hook.Host, hook.Error)
		f.remedy = fmt.Sprintf("fix %s on %s; a failover is still possible, but clients might not find the guest", hook.Program, hook.Host)
		if !ft.IsNameForAddressHook(guest.Name) {
			f.remedy = "rename the guest, because address hooks are not called for its name"
		}
	case len(guest.LocalNetworks) > 0:
		f.reason = ft.LocalNetworksText(guest.LocalNetworks)
		f.remedy = "add an address hook (" + ft.SeeAddressHooks + "), or state that no client needs its address"
		f.command.Line = summary.Command("ftctl protect", guest.Name, " --no-clients")
	}
	return f
}

// currentInstances returns the guest's domain and its replicas that are not outdated, as far as hosts have reported them.
func (c *statusBuilder) currentInstances() (all []reportedInstance) {
	if c.domain.isReported() && isMirroredOrCOLO(c.domain.guest) {
		all = append(all, c.domain)
	}
	for _, r := range c.assessment.Replicas {
		if isMirroredOrCOLO(r.guest) && !r.State.Outdated() {
			all = append(all, r.reportedInstance)
		}
	}
	return all
}
