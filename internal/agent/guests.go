package agent

import (
	"cmp"
	"context"
	"slices"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host"
	"ftagent/internal/host/address"
	"ftagent/internal/host/promote"
	"ftagent/internal/leader/contact"
	"ftagent/internal/livemigrate"
	"ftagent/internal/machine/virt"
)

// guestAPI serves the requests of the leader and other hosts about the guests on this host.
type guestAPI struct {
	*membership.Cluster
	hypervisor Hypervisor
	settings   *config.Live
	terms      *livemigrate.TermGate
	reportSoon signal
	log        zerolog.Logger
	info       *hostInfo
	protection *host.Host
	promotions *promote.Runner
	addresses  *address.Reconciler
	moves      *livemigrate.Executor
}

// Guest asks libvirt for the current state of a guest of this host.
func (b *guestAPI) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	g, err := b.hypervisor.Guest(ctx, uuid)
	if err != nil && b.hypervisor.IsNoGuest(err) {
		// The guest definitely does not exist here. Callers may conclude that only from this error, never from another one.
		return g, &ft.Refusal{Code: ft.RefusedNotHere, Detail: err.Error()}
	}
	return b.withHealth([]ft.Guest{g})[0], err
}

// allWithHealth returns all guests of this host, with their health.
func (b *guestAPI) allWithHealth(ctx context.Context) ([]ft.Guest, error) {
	guests, err := b.hypervisor.Guests(ctx)
	return b.withHealth(guests), err
}

// withHealth returns the guests with the health information that libvirt does not have, such as whether an agent has paused
// them. It does not modify its argument.
func (b *guestAPI) withHealth(guests []ft.Guest) []ft.Guest {
	if !b.protection.Protects() {
		return guests
	}
	guests = slices.Clone(guests)
	for i, g := range guests {
		g.NoLink = b.info.uplinksWithoutLink(g)
		guests[i] = b.protection.WithHealth(g)
	}
	return guests
}

// ReadGuest examines the definition of a guest on this host for the requested kind of protection. It returns a refusal if the
// guest's QEMU does not support that kind.
func (b *guestAPI) ReadGuest(ctx context.Context, _ ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error) {
	kind := cmp.Or(r.Kind, ft.MechanismCOLO)
	if c, ok := b.hypervisor.(*virt.Client); ok { // the guest may use a different QEMU binary than the one this host reports
		if refusal := c.UnableFor(ctx, r.UUID).Refusal(b.Host, kind); refusal != nil {
			return ft.GuestSpec{}, refusal
		}
	}
	spec, err := b.protection.ReadSpec(ctx, r.UUID, kind)
	if err != nil {
		return spec, err
	}
	spec.LocalNetworks, _ = b.localNetworks(ctx, r.UUID, spec.Name, bridgeChecks{})
	if !ft.IsNameForAddressHook(spec.Name) && b.addresses.HasHook(spec.Name) {
		spec.Notes = append(spec.Notes, "its address hook cannot be called, because "+ft.UnfitHookName+"; rename the guest")
	}
	return spec, nil
}

// PromoteSecondary promotes a secondary on this host to be the serving guest, at the leader's request.
func (b *guestAPI) PromoteSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if r.Promotion != nil {
		return b.promoteReplicated(ctx, peer, r)
	}
	return b.protection.Promote(ctx, peer, r)
}

// stranded returns the value for ft.Availability.Stranded in the report with the sequence number seq. hypervisorFault is empty if
// libvirt answers. Otherwise the list of guests may be out of date, and proves nothing.
func (b *guestAPI) stranded(hypervisorFault string, guests []ft.Guest, seq uint64) string {
	if hypervisorFault != "" || !b.protection.Protects() {
		return ""
	}
	return contact.StrandedGuests(guests, b.protection.RequiredReplicas().HasPendingOutdate, seq)
}
