package backup

import (
	"maps"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	restoring "ftagent/internal/operation/restore"
)

// This file decides which guests "ftctl restore --all" starts, and warns about guests that would conflict on the network. A
// guest was "stopped individually" if it was deliberately shut off on its own, rather than by "ftctl stop --all". Such a guest
// stays off. A recovery instance is a guest that was booted from a restore point on the archive, the backup server.

// whyGone returns why --all and --application leave out a guest that was deleted, or no longer offered for backup, by the time of --at.
// It returns an empty string for any other guest. The arguments are the times of these events, or zero.
func (r *restoreRun) whyGone(deleted, retired time.Time) string {
	hasHappened := func(at time.Time) bool { return !at.IsZero() && (r.atTime.IsZero() || at.Before(r.atTime)) }
	switch {
	case hasHappened(deleted):
		return "it was deleted"
	case hasHappened(retired):
		return "its cluster had stopped offering it for backup"
	}
	return ""
}

// macOwner is a guest's name, together with the MAC addresses that the guest has after a restore.
type macOwner struct {
	name string
	macs []string
}

// warnOfDuplicateMACs prints one warning for each MAC address that several guests have.
func (r *restoreRun) warnOfDuplicateMACs(guests []macOwner) {
	owners := map[string][]string{}
	for _, g := range guests {
		for _, mac := range slices.Compact(slices.Sorted(slices.Values(g.macs))) {
			owners[mac] = append(owners[mac], text.Line(g.name))
		}
	}
	for _, mac := range slices.Sorted(maps.Keys(owners)) {
		if names := owners[mac]; len(names) > 1 {
			slices.SortFunc(names, text.CompareNatural)
			r.Warn("the MAC address %s belongs to several guests (%s); run only one of them on a network", text.Line(mac), text.List(names))
		}
	}
}

// selectForBoot returns the guests that --all boots on the archive, and the names of those that it leaves off because they were
// stopped individually. Guests that stay off are not even defined, because booting one later needs no copying.
func (r *restoreRun) selectForBoot(requests []restore.Request) (booted []restore.Request, leftOff []string) {
	var owners []macOwner
	for _, request := range requests {
		if original, err := request.Original(); err == nil { // If this fails, the guest's own restore reports the error.
			owners = append(owners, macOwner{request.Point.Guest, original.MACs()})
		}
	}
	r.warnOfDuplicateMACs(owners)

	for _, request := range requests {
		if !request.Point.Stopped {
			booted = append(booted, request)
			continue
		}
		leftOff = append(leftOff, request.Point.Guest)
		r.Warn("%s stays off, because it was stopped individually; to start it: ftctl restore %s", request.Point.Guest, request.Guest.UUID)
	}
	return booted, leftOff
}

// planStarts marks the guests that --all restores in the cluster without starting them, and warns about duplicate MAC addresses.
func (r *clusterRestore) planStarts(guests []restoring.Restoration) {
	if !r.all {
		return
	}
	r.warnOfDuplicateMACs(r.macOwners(guests))
	for i := range guests {
		if g := &guests[i]; !r.noStart && staysOff(g.Archived, g.Request.Source) {
			g.Request.StayOff, g.WasStopped = true, true
		}
	}
}

// macOwners returns those of the archive's guests that the cluster will have after the restore: the restored guests, and those
// that it already has.
func (r *clusterRestore) macOwners(restored []restoring.Restoration) (owners []macOwner) {
	for _, found := range r.archived {
		isRestored := slices.ContainsFunc(restored, func(g restoring.Restoration) bool { return g.Archived.UUID == found.UUID })
		isInCluster := operation.GuestWithUUID(r.initialStatus, found.UUID).UUID != ""
		if isRestored || isInCluster {
			owners = append(owners, macOwner{found.Name, found.MACs})
		}
	}
	return owners
}

// staysOff reports whether a guest was stopped individually in the state that is being restored, and so must not be started.
//
// If the source is a recovery instance that is running on the archive, the guest is always started. If the recovery instance is
// off, the original's newest restore point decides, because an earlier attempt to return the guest may have shut the instance
// down.
func staysOff(g wire.ArchivedGuest, source ft.RestoreSource) bool {
	if source.RecoveryInstance == "" {
		return slices.ContainsFunc(g.Points, func(p wire.PointSummary) bool { return p.Number == source.Point && p.Stopped })
	}
	if slices.ContainsFunc(g.RecoveryInstances, func(t ft.RecoveryInstance) bool { return t.Name == source.RecoveryInstance && t.Running }) {
		return false
	}
	return len(g.Points) > 0 && g.Points[len(g.Points)-1].Stopped
}
