package ft

import (
	"fmt"
	"slices"
)

// GuestAddress holds the facts that decide whether a guest's network address follows the guest to another host. The guest's
// protection, the leader's automatic moves and the warnings of ftctl all use it, so that they cannot disagree.
type GuestAddress struct {
	NoClients     bool          // the owner has stated that no client needs the address, so nothing else matters
	LocalNetworks []string      // as in overview.GuestStatus
	Hosts         []HostID      // the guest's host, and then the hosts of its current replicas
	Hooks         []AddressHook // the address hooks on those hosts
}

// HookOn returns the guest's address hook on a host, or nil if none is known there.
func (a GuestAddress) HookOn(host HostID) *AddressHook {
	if i := slices.IndexFunc(a.Hooks, func(h AddressHook) bool { return h.Host == host }); i >= 0 {
		return &a.Hooks[i]
	}
	return nil
}

// WhyItStaysBehind returns why clients would lose the guest if it moved to a host, as a clause without a colon. It returns an empty
// string if no reason is known. See also IsUnchecked.
func (a GuestAddress) WhyItStaysBehind(to HostID) string {
	hook := a.HookOn(to)
	switch {
	case a.NoClients:
		return ""
	case hook != nil && hook.Fails(AddressCheck):
		return fmt.Sprintf("its address hook fails on %s, where check %s", to, hook.Error)
	case hook != nil:
		return ""
	case len(a.Hooks) > 0 && slices.Contains(a.Hosts, to):
		return fmt.Sprintf("its address hook is missing on %s", to)
	}
	return LocalNetworksText(a.LocalNetworks)
}

// IsUnchecked reports whether the guest relies on an address hook whose latest check on a host has not succeeded. A host checks the
// hook only while it has a replica.
func (a GuestAddress) IsUnchecked(to HostID) bool {
	if a.NoClients {
		return false
	}
	hook := a.HookOn(to)
	if hook == nil {
		return len(a.Hooks) > 0
	}
	return hook.Action != AddressCheck || hook.Error != "" || hook.Running != ""
}
