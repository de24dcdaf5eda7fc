package status

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/monitor/summary"
)

// This file shows the state of the guests' address hooks, which are the programs that make a guest's network address follow it.
// Apart from the status and the alarms, they affect only automatic failbacks. A broken hook must never block a failover.

// recordAddressHooks lists the address hooks on the hosts of a mirrored guest or a COLO pair.
func (c *statusBuilder) recordAddressHooks() {
	c.guestStatus.AddressHooks = c.assessment.Address(c.domain).Hooks
}

// addressFlaw says why the guest's clients might not find it after a failover, or after its return to its present host.
func (c *statusBuilder) addressFlaw() (f setupFlaw) {
	name, address := c.guestStatus.Name, c.assessment.Address(c.domain)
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
