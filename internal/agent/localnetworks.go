package agent

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/hostinfo"
)

// attachmentLister is a Hypervisor that knows what the network interfaces of its guests are connected to.
type attachmentLister interface {
	Attachments(ctx context.Context, uuid string) []ft.Attachment
}

// withLocalNetworks returns the guests with ft.Guest.LocalNetworks set. It does not modify its argument.
func (b *guestAPI) withLocalNetworks(ctx context.Context, guests []ft.Guest) []ft.Guest {
	guests = slices.Clone(guests)
	for i := range guests {
		g := &guests[i]
		isProtected := g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO()
		if isProtected && g.Pair.Role == ft.RolePrimary {
			g.LocalNetworks = b.localNetworks(ctx, g.UUID, g.Name)
		}
	}
	return guests
}

// localNetworks names the networks of a guest that end at this host. It returns nil for a guest with an address hook.
func (b *guestAPI) localNetworks(ctx context.Context, uuid, name string) (names []string) {
	hypervisor, ok := b.hypervisor.(attachmentLister)
	if !ok {
		return nil
	}
	for _, a := range hypervisor.Attachments(ctx, uuid) {
		if a.IsLocal || a.Bridge != "" && hostinfo.EndsAtHost(b.info.root, a.Bridge) {
			names = append(names, a.Name)
		}
	}
	if len(names) == 0 || b.addresses.HasHook(name) {
		return nil
	}
	return names
}
