package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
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

// recordAddressHooks lists the address hooks on the hosts of a mirrored guest or a COLO pair. It marks a protected guest as
// degraded if its clients might not find it after a failover.
func (c *statusBuilder) recordAddressHooks() {
	guest := &c.guestStatus
	var without []ft.HostID
	for _, instance := range c.currentInstances() {
		if hook := instance.guest.AddressHook; hook != nil {
			guest.AddressHooks = append(guest.AddressHooks, *hook)
		} else {
			without = append(without, instance.host.Host)
		}
	}
	if len(guest.AddressHooks) == 0 || guest.Protection != ft.ProtectionLevelProtected {
		return
	}
	var reason string
	switch failing := slices.IndexFunc(guest.AddressHooks, func(h ft.AddressHook) bool { return h.Fails(ft.AddressCheck) }); {
	case len(without) > 0:
		existing := guest.AddressHooks[0]
		reason = fmt.Sprintf("its address hook is missing on %s", without[0])
		guest.Detail = fmt.Sprintf("copy %s from %s to %s, and upgrade ftagent there if it is older", existing.Program, existing.Host, without[0])
	case failing >= 0:
		hook := guest.AddressHooks[failing]
		reason = fmt.Sprintf("its address hook fails on %s, where check %s", hook.Host, hook.Error)
		guest.Detail = fmt.Sprintf("fix %s on %s; a failover is still possible, but clients might not find the guest", hook.Program, hook.Host)
		if !ft.IsNameForAddressHook(guest.Name) {
			guest.Detail = "rename the guest, because address hooks are not called for its name"
		}
	default:
		return
	}
	guest.Protection = ft.ProtectionLevelDegraded
	guest.Reason = joinReasons(reason, guest.Reason)
	guest.Help = ft.Command{}
	guest.Since = time.Time{}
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
