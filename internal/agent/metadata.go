package agent

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// metadataTimeout limits writing the metadata of one guest.
const metadataTimeout = 5 * time.Second

// SetGuestPair writes the metadata of a guest of this host, for the leader.
func (b *guestAPI) SetGuestPair(ctx context.Context, peer ft.HostID, domain string, mark *ft.PairMark) error {
	if err := b.OnlyLeader(peer, "marks guests"); err != nil {
		return err
	}
	return b.setGuestPair(ctx, domain, mark)
}

func (b *guestAPI) setGuestPair(ctx context.Context, domain string, mark *ft.PairMark) error {
	guests, err := b.hypervisor.Guests(ctx)
	if err != nil {
		return err
	}
	for _, g := range guests {
		if g.Name == domain {
			defer b.reportSoon.kick()
			if mark == nil && g.Pair != nil && g.Pair.Replication != nil && g.Pair.Role == ft.RolePrimary && b.colo != nil && b.colo.unset != nil {
				return b.colo.unset(ctx, g)
			}
			if leader.Overtaken(mark, g.Pair) {
				return nil
			}
			if g.Pair == nil && b.colo != nil {
				b.colo.watch.Anew(g.UUID)
			}
			return b.hypervisor.SetPair(ctx, g.UUID, mark)
		}
	}
	return input("no guest %q on %s", domain, b.Host)
}

// SetGuestGroup writes the metadata of a guest of this host, for the leader.
func (b *guestAPI) SetGuestGroup(ctx context.Context, peer ft.HostID, uuid string, m *ft.GroupMark) error {
	if err := b.OnlyLeader(peer, "marks guests"); err != nil {
		return err
	}
	return b.setGuestGroup(ctx, uuid, m)
}

// groupMarker is a hypervisor that can store a group's mark with a guest.
type groupMarker interface {
	SetGroup(ctx context.Context, uuid string, m *ft.GroupMark) error
}

func (b *guestAPI) setGuestGroup(ctx context.Context, uuid string, m *ft.GroupMark) error {
	h, can := b.hypervisor.(groupMarker)
	if !can { // such as one from tests with agents of several versions
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("the hypervisor of %s keeps no marks of groups", b.Host)}
	}
	defer b.reportSoon.kick()
	return h.SetGroup(ctx, uuid, m)
}
