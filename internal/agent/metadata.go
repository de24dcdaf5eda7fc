package agent

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/records"
)

// metadataTimeout is the timeout for writing the metadata of one guest.
const metadataTimeout = 5 * time.Second

// SetGuestPair writes the pair metadata of a guest on this host. Only the leader may request it.
func (b *guestAPI) SetGuestPair(ctx context.Context, peer ft.HostID, domain string, meta *ft.PairMetadata) error {
	if err := b.RequireLeader(peer, "writes metadata"); err != nil {
		return err
	}
	return b.setGuestPair(ctx, domain, meta)
}

// setGuestPair writes the pair metadata of the guest with the given name. It ignores a late request to restore metadata that
// the guest already has again, because an order may be using it.
func (b *guestAPI) setGuestPair(ctx context.Context, domain string, meta *ft.PairMetadata) error {
	guests, err := b.hypervisor.Guests(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(guests, func(g ft.Guest) bool { return g.Name == domain })
	if i < 0 {
		return inputError("no guest %q on %s", domain, b.Host)
	}
	defer b.reportSoon.kick()
	if records.IsRestoreObsolete(meta, guests[i].Pair) {
		return nil
	}
	write := func() error { return b.protection.ReplacePair(ctx, guests[i], meta) }
	if meta != nil && meta.Mechanism.IsMirroredOrCOLO() { // this metadata ties the guest to this host, so it must not be migrating
		return b.moves.WhileStaying(ctx, guests[i], write)
	}
	return write()
}

// SetGuestSettings changes the separation and watchdog settings in the metadata of a protected guest or its replica. Only the
// leader may request it.
func (b *guestAPI) SetGuestSettings(ctx context.Context, peer ft.HostID, uuid string, s ft.PairSettings) error {
	if err := b.RequireLeader(peer, "writes metadata"); err != nil {
		return err
	}
	defer b.reportSoon.kick()
	return b.protection.ChangeSettings(ctx, uuid, s)
}

// SetGuestGroup writes the group metadata of a guest on this host. Only the leader may request it.
func (b *guestAPI) SetGuestGroup(ctx context.Context, peer ft.HostID, uuid string, m *ft.GroupMetadata) error {
	if err := b.RequireLeader(peer, "writes metadata"); err != nil {
		return err
	}
	return b.setGuestGroup(ctx, uuid, m)
}

func (b *guestAPI) setGuestGroup(ctx context.Context, uuid string, m *ft.GroupMetadata) error {
	defer b.reportSoon.kick()
	return b.protection.ReplaceGroup(ctx, uuid, m)
}
