package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// A guest that is recreated under its old name has a new UUID, so an archive keeps the restore points of the two guests apart.
// The name always refers to the current guest. An earlier guest with that name is listed alongside it, and is restored by its
// UUID.

// earlierUUIDs returns the UUIDs of the guests with the given name that an archive has, but the cluster no longer has. archived
// maps the UUIDs of the archive's guests to their names.
func earlierUUIDs(s overview.Status, archived map[string]string, name string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(archived)), func(uuid string) bool {
		g := operation.GuestWithUUID(s, uuid)
		exists := g.UUID != "" && g.State != overview.ServiceUnknown // The status lists a deleted guest as unknown for as long as a replica remains.
		return archived[uuid] != name || exists
	})
}

// earlierGuests returns an archive's restore points of the earlier guests with the given name, the most recent guest first.
func earlierGuests(ctx context.Context, cl Cluster, s overview.Status, archive, name string) ([]ui.GuestPoints, error) {
	archived, err := cl.ArchivedNames(ctx, archive)
	if err != nil {
		return nil, err
	}
	var all []ui.GuestPoints
	for _, uuid := range earlierUUIDs(s, archived, name) {
		found, err := cl.ArchivedGuest(ctx, archive, uuid)
		if err != nil {
			return nil, err
		}
		all = append(all, withPointList(ui.GuestPoints{Guest: name, UUID: uuid, Archived: ft.Archived{Archive: archive}}, found.Points))
	}
	slices.SortStableFunc(all, func(a, b ui.GuestPoints) int { return b.Last.Compare(a.Last) })
	return all, nil
}

// restoreEarlierCommand returns the command that restores an earlier guest as a copy, because its own name belongs to its
// successor.
func restoreEarlierCommand(s overview.Status, g ui.GuestPoints, copyName string) string {
	command := fmt.Sprintf("ftctl restore %s --in-place --as %s", text.Shell(g.UUID), text.Shell(copyName))
	if len(s.Archives) > 1 {
		command += " --archive " + g.Archive
	}
	return command
}

// suggestEarlierGuest improves the error for a restore point that was not found. If an earlier guest with the same name has a
// matching restore point, the new error suggests restoring that guest. Otherwise, notFoundErr is returned unchanged.
func (r *clusterRestore) suggestEarlierGuest(ctx context.Context, args []string, notFoundErr error) error {
	if r.all || r.fromRecoveryInstance || !exit.Is(notFoundErr, exit.Usage) {
		return notFoundErr
	}
	current, err := guestOrZero(r.initialStatus, args[0])
	if err != nil || current.UUID == "" {
		return notFoundErr
	}
	for _, entry := range r.initialStatus.Archives {
		earlier, _ := earlierGuests(ctx, r.cl, r.initialStatus, entry.Name, current.Name) // If the archive does not respond, the original error is returned.
		for _, g := range earlier {
			if !slices.ContainsFunc(g.List, r.isWanted) || r.hasWantedPoint(ctx, current) {
				continue
			}
			command := restoreEarlierCommand(r.initialStatus, g, cmp.Or(r.copyName, g.Guest))
			if r.at != "" {
				command += " --at " + text.Shell(r.at)
			}
			return exit.New(exit.Usage, current.Name+" has no such restore point, but an earlier guest with the same name has one", command)
		}
	}
	return notFoundErr
}

// isWanted reports whether a restore point is intact and matches --at.
func (r *clusterRestore) isWanted(p ui.PointSummary) bool {
	if p.Damaged != "" {
		return false
	}
	if r.atNumber > 0 {
		return p.Number == r.atNumber
	}
	return r.atTime.IsZero() || !p.Taken.Truncate(time.Second).After(r.atTime)
}

// hasWantedPoint reports whether any archive has a restore point of g that matches --at. If so, the restore has failed for
// another reason.
func (r *clusterRestore) hasWantedPoint(ctx context.Context, g overview.GuestStatus) bool {
	return slices.ContainsFunc(r.initialStatus.Archives, func(entry ft.Archive) bool {
		found, _ := findArchived(ctx, r.cl, entry.Name, g.Name, g.UUID) // An archive that does not respond offers no restore points.
		return found != nil && slices.ContainsFunc(found.Points, r.isWanted)
	})
}

// withEarlierReadable returns the UUIDs of the invited guests, plus those of earlier guests with the same names. Without them, a
// new invitation would lock the cluster out of the earlier guests' restore points. Only guests that the archive could already
// read are added, because the list comes from the archive, which must not be able to extend its own access.
func withEarlierReadable(ctx context.Context, cl Cluster, s overview.Status, archive string, uuids []string) []string {
	archiveIndex := slices.IndexFunc(s.Archives, func(entry ft.Archive) bool { return entry.Name == archive })
	if archiveIndex < 0 || len(uuids) == 0 {
		return uuids
	}
	archived, _ := cl.ArchivedNames(ctx, archive) // An archive that is offline can still be invited.
	all := slices.Clone(uuids)
	for _, uuid := range uuids {
		for _, earlier := range earlierUUIDs(s, archived, operation.GuestWithUUID(s, uuid).Name) {
			if s.Archives[archiveIndex].Opened.MayRead(earlier, "") && !slices.Contains(all, earlier) {
				all = append(all, earlier)
			}
		}
	}
	return all
}
