package ctl

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// When a protected guest is deleted in libvirt, the cluster keeps its replicas for a while, because they may be its last
// copies. This file finds such guests in the status, and removes their replicas on request.

// deletedNamed returns the deleted guest with the given UUID or name, or nil. A name matches only if no existing guest has it.
// If several deleted guests match, the most recently deleted one is returned.
func deletedNamed(s *overview.Status, name string) (found *ft.DeletedGuest) {
	for i, g := range s.Deleted {
		matches := g.UUID == name || g.Name == name && len(summary.Find(s, name)) == 0
		if matches && (found == nil || g.At.After(found.At)) {
			found = &s.Deleted[i]
		}
	}
	return found
}

// missingNamed returns a guest that was deleted or has disappeared, or nil. In addition to the guests that deletedNamed finds,
// it finds by UUID a guest that is missing from its host although no deletion was observed.
func missingNamed(s *overview.Status, name string) *ft.DeletedGuest {
	i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == name && g.State == overview.ServiceUnknown })
	if i >= 0 {
		// No host reports the guest itself, although it is a mirrored or COLO guest.
		if p := summary.PairOf(s, &s.Guests[i]); p != nil && p.Primary == nil && p.Mechanism.IsMirroredOrCOLO() {
			return &ft.DeletedGuest{Name: p.Called(), UUID: name, Pair: p.Name, Replicas: summary.SetOf(p).Hosts()}
		}
	}
	return deletedNamed(s, name)
}

// removeDeleted implements "ftctl unprotect" for a deleted or missing guest. It removes the guest's remaining replicas.
func (a *app) removeDeleted(ctx context.Context, cl Cluster, g ft.DeletedGuest) error {
	remove := func(ctx context.Context) error { return cl.UnsetPair(ctx, g.UUID) }
	answer, what := wire.Unprotected{Pair: g.Pair}, "the last copy of "+g.Name+", on "+phrase.SomeHosts(g.Replicas)
	if a.isDryRun {
		return a.previewRequest(ctx, remove, answer, "this would remove %s", what)
	}
	if err := a.askToConfirm(ctx, nothingChanged, "Remove %s?", what); err != nil {
		return err
	}
	if err := remove(ctx); err != nil {
		return err
	}
	return a.Result(answer, what+", was removed")
}
