package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// An archive is a backup server outside the cluster. This file lists its restore points from within the cluster: the totals
// come from the cluster's status, and the individual restore points from requests to the archives. An "earlier guest" is a
// deleted guest that had the same name as a current one, but another UUID (see pointsearlier.go).

// reportedPoints implements "ftctl points" in the cluster, using what the archives report.
func (a *Ftctl) reportedPoints(ctx context.Context, args []string) error {
	cl, err := a.Connect()
	if err != nil {
		return err
	}
	s, err := a.Status(ctx)
	if err != nil {
		return err
	}
	if len(args) > 0 {
		return a.pointsOfGuest(ctx, cl, s, args[0])
	}
	answer := ui.PointsAnswer{Version: 1, Guests: []ui.GuestPoints{}}
	for _, g := range s.Guests {
		for _, archived := range g.Archived {
			answer.Guests = append(answer.Guests, ui.GuestPoints{Guest: g.Name, UUID: g.UUID, Archived: archived})
		}
	}
	var notes []string
	for _, archive := range s.Archives {
		if archive.Space != nil {
			answer.Spaces = append(answer.Spaces, ui.PointsSpace{Archive: archive.Name, ArchiveSpace: *archive.Space})
		}
		names, _ := cl.ArchivedNames(ctx, archive.Name) // The status already has an alarm for an archive that is offline.
		maps.DeleteFunc(names, func(uuid, _ string) bool { return len(operation.GuestWithUUID(s, uuid).Archived) > 0 })
		var labels []string
		for _, uuid := range slices.Sorted(maps.Keys(names)) {
			g := ui.GuestPoints{Guest: names[uuid], UUID: uuid, Archived: ft.Archived{Archive: archive.Name}}
			label := formerGuestLabel(s, names, uuid)
			if found, err := cl.ArchivedGuest(ctx, archive.Name, uuid); err == nil { // Otherwise the guest is listed without its size.
				g = withPointList(g, found.Points)
				g.List = nil
				label += " with " + phrase.Size(g.Bytes)
			}
			answer.Earlier = append(answer.Earlier, g)
			labels = append(labels, label)
		}
		slices.Sort(labels)
		if len(labels) > 0 {
			notes = append(notes, fmt.Sprintf("%s has restore points of guests that are no longer backed up: %s.", archive.Name, text.Line(text.List(labels))))
		}
	}
	return a.Print(answer, func(p *ui.Page) {
		if len(answer.Guests) > 0 || len(s.Archives) == 0 {
			p.GuestsWithPoints(answer.Guests)
		} else if len(notes) == 0 {
			p.Linef("No archive has reported restore points.")
		}
		for _, line := range notes {
			p.Linef("%s", line)
		}
		p.ArchiveSpace(answer.Spaces)
	})
}

// formerGuestLabel returns the name of a guest that is no longer backed up. It adds the UUID if the name alone is ambiguous.
// formerGuests maps the UUIDs of such guests to their names.
func formerGuestLabel(s overview.Status, formerGuests map[string]string, uuid string) string {
	name := formerGuests[uuid]
	hasSuccessor := slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Name == name && g.UUID != uuid })
	if hasSuccessor || len(earlierUUIDs(s, formerGuests, name)) > 1 {
		return fmt.Sprintf("an earlier %s (%s)", name, uuid)
	}
	return name
}

// pointsOfGuest implements "ftctl points GUEST" in the cluster. For an archive that does not respond, it shows the totals from
// the cluster's status.
func (a *Ftctl) pointsOfGuest(ctx context.Context, cl Cluster, s overview.Status, name string) error {
	current, err := guestOrZero(s, name)
	if err != nil {
		return err
	}
	answer := ui.PointsAnswer{Version: 1, Guests: []ui.GuestPoints{}}
	for _, archive := range s.Archives {
		if err := addPointsAt(ctx, cl, s, &answer, archive.Name, name, current); err != nil {
			a.Warn("the restore points are not listed, because %v", err)
		}
	}
	if _, err := operation.LookupPair(s, name); err != nil && len(answer.Guests)+len(answer.Earlier) == 0 {
		return err
	}
	if current.NoPoints != "" {
		a.Warn("%s gets no restore points, because %s", current.Name, current.NoPoints)
	}
	return a.Print(answer, func(p *ui.Page) { showPointsOfGuest(p, s, answer) })
}

// addPointsAt adds one archive's restore points for a name to answer, including those of earlier guests with that name. current
// is the cluster's guest with that name, or the zero value if there is none.
func addPointsAt(ctx context.Context, cl Cluster, s overview.Status, answer *ui.PointsAnswer, archive, name string, current overview.GuestStatus) error {
	g := ui.GuestPoints{Guest: current.Name, UUID: current.UUID, Archived: ft.Archived{Archive: archive}}
	reportIndex := slices.IndexFunc(current.Archived, func(archived ft.Archived) bool { return archived.Archive == archive })
	if reportIndex >= 0 {
		g.Archived = current.Archived[reportIndex]
	}
	found, err := findArchived(ctx, cl, archive, name, current.UUID)
	if err == nil && found != nil {
		g.Guest, g.UUID = cmp.Or(current.Name, found.Name), found.UUID
		g = withPointList(g, found.Points)
	}
	if reportIndex >= 0 || len(g.List) > 0 {
		answer.Guests = append(answer.Guests, g)
	}
	isAmbiguous := exit.Is(err, exit.Usage)
	if err != nil && !isAmbiguous {
		return err
	}
	earlier, err := earlierGuests(ctx, cl, s, archive, cmp.Or(current.Name, name))
	answer.Earlier = append(answer.Earlier, slices.DeleteFunc(earlier, func(e ui.GuestPoints) bool { return e.UUID == g.UUID })...)
	return err
}

func showPointsOfGuest(p *ui.Page, s overview.Status, answer ui.PointsAnswer) {
	if len(answer.Guests) > 0 || len(answer.Earlier) == 0 {
		p.GuestsWithPoints(answer.Guests)
	}
	for _, g := range answer.Guests {
		if len(g.List) > 0 {
			p.Linef("\nAt %s:", g.Archive)
			p.Points(g.List)
		}
	}
	for _, g := range answer.Earlier {
		p.Linef("\nAt %s, of an earlier guest named %s (%s):", g.Archive, g.Guest, g.UUID)
		p.Points(g.List)
		p.Linef("To restore a copy: %s", restoreEarlierCommand(s, g, g.Guest))
	}
}

// guestOrZero returns the cluster's guest with the given name, or the zero value if there is none. An ambiguous name is an
// error.
func guestOrZero(s overview.Status, name string) (overview.GuestStatus, error) {
	switch p, err := operation.Lookup(s, name); {
	case p != nil:
		return operation.GuestOf(s, p.Name), nil
	case err != nil && ft.CauseOf(err) != ft.CauseNoPair:
		return overview.GuestStatus{}, err
	}
	switch found := summary.Find(&s, name); len(found) {
	case 0:
		return overview.GuestStatus{}, nil
	case 1:
		return *found[0], nil
	}
	return overview.GuestStatus{}, exit.New(exit.Usage, fmt.Sprintf("%q is the name of several guests", name), "name one by its UUID")
}

// findArchived returns an archive's record of the guest with the given UUID. If uuid is empty, it looks the guest up by name,
// which may itself be a UUID. It returns nil if there is no such guest, and a usage error if several guests match.
func findArchived(ctx context.Context, cl Cluster, archive, name, uuid string) (*wire.ArchivedGuest, error) {
	names, err := cl.ArchivedNames(ctx, archive)
	if err != nil {
		return nil, err
	}
	matches := func(archivedUUID, archivedName string) bool {
		if uuid != "" {
			return archivedUUID == uuid
		}
		return archivedUUID == name || archivedName == name
	}
	maps.DeleteFunc(names, func(archivedUUID, archivedName string) bool { return !matches(archivedUUID, archivedName) })
	switch uuids := slices.Sorted(maps.Keys(names)); len(uuids) {
	case 0:
		return nil, nil
	case 1:
		found, err := cl.ArchivedGuest(ctx, archive, uuids[0])
		found.UUID = uuids[0]
		found.Name = names[uuids[0]]
		return &found, err
	default:
		return nil, exit.New(exit.Usage, fmt.Sprintf("several guests were named %q; name one by its UUID: %s", name, text.List(uuids)), "")
	}
}
