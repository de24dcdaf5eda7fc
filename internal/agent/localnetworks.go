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

// withLocalNetworks returns the guests with ft.Guest.LocalNetworks and ft.Guest.NoClients set. It does not modify its argument.
func (b *guestAPI) withLocalNetworks(ctx context.Context, guests []ft.Guest) []ft.Guest {
	guests = slices.Clone(guests)
	bridges := bridgeChecks{}
	for i := range guests {
		g := &guests[i]
		isProtected := g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO()
		if isProtected && g.Pair.Role == ft.RolePrimary {
			g.LocalNetworks, g.NoClients = b.localNetworks(ctx, g.UUID, g.Name, bridges)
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
		if a.IsLocal || a.Bridge != "" && bridges.endsAtHost(b.info.root, a.Bridge) {
			names = append(names, a.Name)
		}
	}
	if len(names) > 0 && b.addresses.HasHook(name) {
		return nil, false
	}
	return names, len(all) > 0 && len(withClients) == 0
}

// bridgeChecks holds the results of hostinfo.EndsAtHost for one report. Each check reads a few files for every guest on the bridge.
type bridgeChecks map[string]bool

func (c bridgeChecks) endsAtHost(root fs.FS, bridge string) bool {
	if _, isKnown := c[bridge]; !isKnown {
		c[bridge] = hostinfo.EndsAtHost(root, bridge)
	}
	return c[bridge]
}
