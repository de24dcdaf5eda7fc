package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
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
	f.reason = reasons.AddressStaysBehind.With(address.WhyItStaysBehind(host))
	switch hook := address.HookOn(host); {
	case hook != nil && !ft.IsNameForAddressHook(name):
		f.remedy = reasons.RenameForAddressHook.With()
	case hook != nil:
		f.remedy = reasons.FixAddressHook.With(hook.Program, host)
	case len(address.Hooks) > 0:
		f.remedy = reasons.CopyAddressHook.With(address.Hooks[0].Program, address.Hooks[0].Host, host)
	default:
		f.remedy = reasons.AddAddressHook.With(ft.SeeAddressHooks, name)
		f.command.Line = commandOf(f.remedy)
	}
	return f
}
