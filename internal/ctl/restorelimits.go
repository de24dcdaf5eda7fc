package ctl

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file warns, before a restore in the cluster, about what the restore cannot do or will lose. A rollback, which overwrites
// the disks of an existing guest, normally first saves the guest's current state as a restore point on the archive (the backup
// server), so that it can be undone.

// warnOfPause warns before a restore if the guest will get no replicas, because the cluster is paused.
func (r *clusterRestore) warnOfPause(g guestRestore) {
	inCluster := operation.GuestWithUUID(r.initialStatus, g.Request.UUID)
	getsReplicas := !g.Copy && (g.Request.New || inCluster.Pair != "")
	if getsReplicas && operation.PauseOf(r.initialStatus) != nil {
		r.Say("  %s.", g.UnprotectedDuringPause())
	}
}

// warnOfEmptyDisks warns about each disk of a recreated guest that will be empty, because the restore point has skipped it. For
// a rollback, the host's preview gives that warning.
func (r *clusterRestore) warnOfEmptyDisks(g guestRestore) {
	points := g.Archived.Points
	chosen := slices.IndexFunc(points, func(p wire.PointSummary) bool { return p.Number == g.Request.Source.Point })
	if !g.Request.New || chosen < 0 {
		return
	}
	for _, disk := range points[chosen].Skipped {
		warning := fmt.Sprintf("%s: its disk %s will be empty, because skip_disks excluded it from the backup", g.Request.Guest, text.Line(disk))
		for _, earlier := range slices.Backward(points[:chosen]) {
			if earlier.Damaged == "" && !slices.Contains(earlier.Skipped, disk) {
				warning += fmt.Sprintf("; restore point %d is the last one that contains the disk", earlier.Number)
				break
			}
		}
		r.Warn("%s", warning)
	}
}

// certainLoss describes the data that a restore is certain to discard. It returns an empty string if no such data is known in
// advance.
func (r *clusterRestore) certainLoss(g guestRestore) string {
	if g.hasLostItsImages() {
		return fmt.Sprintf("any image of %s that is left on %s would be overwritten, and cannot be saved as a restore point", g.Request.Guest, g.Request.Host)
	}
	if g.Deleted == nil {
		return ""
	}
	nameOrUUID := g.Deleted.Name
	if hasNamesake(r.initialStatus, nameOrUUID, g.Deleted.UUID) {
		nameOrUUID = g.Deleted.UUID
	}
	return fmt.Sprintf("the replica of %s on %s has newer data than any restore point, and would be discarded; run ftctl failover %s --force to start it with that data",
		g.Deleted.Name, phrase.SomeHosts(g.Deleted.Replicas), text.Shell(nameOrUUID))
}

// hasNamesake reports whether an existing or deleted guest has this name, but a different UUID. The name is then ambiguous in a
// command.
func hasNamesake(s ft.Status, name, uuid string) bool {
	if slices.ContainsFunc(s.Guests, func(g ft.GuestStatus) bool { return g.Name == name && g.UUID != uuid }) {
		return true
	}
	return slices.ContainsFunc(s.Deleted, func(g ft.DeletedGuest) bool { return g.Name == name && g.UUID != uuid })
}
