package agent

import (
	"context"
	"io/fs"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/hostinfo"
)

// attachmentLister is a Hypervisor that knows what the network interfaces of its guests are connected to.
type attachmentLister interface {
	Attachments(ctx context.Context, uuid string) []ft.Attachment
}

// withLocalNetworks returns the guests with the fields of ft.Guest set that say where their networks end, and which have clients.
// It does not modify its argument.
func (b *guestAPI) withLocalNetworks(ctx context.Context, guests []ft.Guest) []ft.Guest {
	guests = slices.Clone(guests)
	bridges := bridgeChecks{}
	for i := range guests {
		g := &guests[i]
		isProtected := g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO()
		if isProtected && g.Pair.Role == ft.RolePrimary {
			g.LocalNetworks, g.NoClients = b.localNetworks(ctx, g.UUID, g.Name, bridges)
			g.NoLinkUnneeded = b.hasNoClientsOn(ctx, g.UUID, g.NoLink)
		}
		if g.IsReplica() && g.State.Active() {
			g.DeadEnds, _ = b.localNetworks(ctx, g.UUID, g.Name, bridges)
		}
		if !isProtected && g.State.Active() {
			g.LocalNetworks, _ = b.localNetworks(ctx, g.UUID, "", bridges) // Without a name it has no hook, and none is ever called for it.
		}
	}
	return guests
}

// localNetworks names the networks on which clients would lose a guest that leaves this host. It returns none for a guest with an
// address hook. noClients is true if all of the guest's networks are in the setting protect.no_clients.
func (b *guestAPI) localNetworks(ctx context.Context, uuid, name string, bridges bridgeChecks) (names []string, noClients bool) {
	hypervisor, ok := b.hypervisor.(attachmentLister)
	if !ok {
		return nil, false
	}
	all := hypervisor.Attachments(ctx, uuid)
	withClients := slices.DeleteFunc(slices.Clone(all), func(a ft.Attachment) bool {
		return slices.Contains(b.settings.Get().Protect.NoClients, a.Source)
	})
	for _, a := range withClients {
		endsAtHost := a.IsLocal || a.Bridge != "" && bridges.endsAtHost(b.info.root, a.Bridge)
		if endsAtHost && !b.info.links.HasLostCard(a.Bridge) { // A bridge that has lost its card has no link instead.
			names = append(names, a.Name)
		}
	}
	if len(names) > 0 && b.addresses.HasHook(name) {
		return nil, false
	}
	return names, len(all) > 0 && len(withClients) == 0
}

// hasNoClientsOn reports whether the setting protect.no_clients covers all of a guest's interfaces on some bridges or devices. It
// returns false if uplinks is empty.
func (b *guestAPI) hasNoClientsOn(ctx context.Context, uuid string, uplinks []string) bool {
	hypervisor, ok := b.hypervisor.(attachmentLister)
	if !ok || len(uplinks) == 0 {
		return false
	}
	all := hypervisor.Attachments(ctx, uuid)
	hasClients := func(a ft.Attachment) bool { return !slices.Contains(b.settings.Get().Protect.NoClients, a.Source) }
	for _, uplink := range uplinks {
		users := slices.DeleteFunc(slices.Clone(all), func(a ft.Attachment) bool { return a.Bridge != uplink })
		if len(users) == 0 || slices.ContainsFunc(users, hasClients) {
			return false
		}
	}
	return true
}

// bridgeChecks holds the results of hostinfo.EndsAtHost for one report. Each check reads a few files for every guest on the bridge.
type bridgeChecks map[string]bool

func (c bridgeChecks) endsAtHost(root fs.FS, bridge string) bool {
	if _, isKnown := c[bridge]; !isKnown {
		c[bridge] = hostinfo.EndsAtHost(root, bridge)
	}
	return c[bridge]
}
