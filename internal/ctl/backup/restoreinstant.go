package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
)

// This file chooses restore points of several guests that were taken at one instant, both in the cluster and on the archive.

// instantLagMax is by how much the common instant of an application may be older than a restore point of one of its guests, for
// --all to prefer it. Beyond that, consistency would cost too much data for a choice that the operator has not made.
const instantLagMax = 24 * time.Hour

// namesSeveral reports whether the command line selects several guests that are to be restored to one instant.
func (r *restoreRun) namesSeveral(args []string) bool { return len(args) > 1 || r.application != "" }

// selectedHistories returns the guests on this archive that the command line selects.
func (r *restoreRun) selectedHistories(ctx context.Context, args []string) (selected []restore.History, err error) {
	if r.application != "" {
		all, err := restore.Histories(r.site.Store())
		if err != nil {
			return nil, err
		}
		if args, err = r.applicationMembers(slices.DeleteFunc(all, func(h restore.History) bool { return r.whyGone(h.Guest.Deleted(), h.Guest.Retired()) != "" })); err != nil {
			return nil, err
		}
	}
	if len(args) == 0 {
		return r.historiesOf(ctx, r.site, nil)
	}
	for _, name := range args {
		named, err := r.historiesOf(ctx, r.site, []string{name})
		if err != nil {
			return nil, err
		}
		selected = append(selected, named...)
	}
	return selected, checkDistinct(selected)
}

// applicationMembers returns the UUIDs of those guests that belonged to the application of --application at the time of --at.
func (r *restoreRun) applicationMembers(all []restore.History) (uuids []string, err error) {
	applications := r.byApplication(all)
	for _, h := range applications[r.application] {
		uuids = append(uuids, h.Guest.UUID)
	}
	if len(uuids) > 0 {
		return uuids, nil
	}
	hint := "an [[application]] table in the archive's settings defines one"
	if len(applications) > 0 {
		hint = "there are restore points of " + text.Line(text.List(slices.Sorted(maps.Keys(applications))))
	}
	if !r.atTime.IsZero() {
		return nil, exit.New(exit.Usage, fmt.Sprintf("the application %q has no restore point up to the requested time", r.application), "ftctl points lists the guests")
	}
	return nil, exit.New(exit.Usage, fmt.Sprintf("the application %q has no restore point", r.application), hint)
}

func (r *restoreRun) byApplication(all []restore.History) map[string][]restore.History {
	applications := map[string][]restore.History{}
	for _, h := range all {
		if name := h.ApplicationAt(r.atTime); name != "" {
			applications[name] = append(applications[name], h)
		}
	}
	return applications
}

func checkDistinct(guests []restore.History) error {
	for i, h := range guests {
		if slices.ContainsFunc(guests[:i], func(other restore.History) bool { return other.Guest.UUID == h.Guest.UUID }) {
			return exit.New(exit.Usage, text.Line(h.Name)+" is named twice", "")
		}
	}
	return nil
}

// chooseInstants records in r.pointNumbers the restore points of the guests that are restored to a common instant. Those are all
// guests if several are named, and with --all the guests of each application.
func (r *restoreRun) chooseInstants(guests []restore.History) error {
	r.pointNumbers = map[string]int{}
	if !r.all {
		return r.chooseNamedInstant(guests)
	}
	applications := r.byApplication(guests)
	for _, name := range slices.Sorted(maps.Keys(applications)) {
		members := applications[name]
		if len(members) < 2 {
			continue
		}
		points, found := restore.CommonInstant(members, r.atTime)
		if !found || r.newerThanInstant(members, points).Taken.Sub(points[0].Taken) > instantLagMax {
			r.Warn("the guests of the application %q have no recent restore points from one instant, so each gets its own newest", name)
			continue
		}
		r.useInstant(members, points)
	}
	return nil
}

// damageAtInstantOf returns an error if any guest has a damaged restore point from the instant of the first guest's restore point
// with the given number.
func damageAtInstantOf(guests []restore.History, number int) error {
	i := slices.IndexFunc(guests[0].Points, func(p store.Point) bool { return p.Number == number && p.Instant != "" })
	if i < 0 {
		return nil
	}
	for _, h := range guests {
		for _, p := range h.Points {
			if p.Instant == guests[0].Points[i].Instant && p.Damaged != "" {
				return exit.New(exit.Usage, fmt.Sprintf("restore point %d of %s is damaged, because %s", p.Number, h.Name, p.Damaged), "choose another instant with --at")
			}
		}
	}
	return nil
}

// chooseNamedInstant chooses the instant of the guests that the command line names. A number in --at is that of the first guest's
// restore point.
func (r *restoreRun) chooseNamedInstant(guests []restore.History) (err error) {
	if len(guests) < 2 {
		return nil
	}
	guests = slices.Clone(guests)
	if guests[0].Points, err = r.candidatesOf(guests[0]); err != nil {
		return err
	}
	points, found := restore.CommonInstant(guests, r.atTime)
	if found {
		r.useInstant(guests, points)
		return nil
	}
	if err := damageAtInstantOf(guests, r.atNumber); err != nil {
		return err
	}
	var names []string
	for _, h := range guests {
		names = append(names, text.Line(h.Name))
	}
	problem := phrase.SomeOf(names) + " have no intact restore points from one instant"
	if r.atNumber > 0 {
		problem = fmt.Sprintf("restore point %d of %s was not taken at one instant with intact ones of the other guests", r.atNumber, names[0])
	} else if !r.atTime.IsZero() {
		problem += " up to the requested time"
	}
	if r.isolated && r.atNumber == 0 {
		r.Warn("%s, so each gets its own newest", problem)
		return nil
	}
	return exit.New(exit.Usage, problem, "restore each guest on its own; an [[application]] in the archive's settings gives guests common restore points")
}

// useInstant records the restore points of an instant, and warns if a guest has newer data that are not restored.
func (r *restoreRun) useInstant(guests []restore.History, points []store.Point) {
	for i, h := range guests {
		r.pointNumbers[h.Guest.UUID] = points[i].Number
	}
	if newer := r.newerThanInstant(guests, points); r.atNumber == 0 && newer.Number > 0 {
		r.Warn("the instant %s is used, because not all guests share the later restore point %d of %s, taken at %s",
			points[0].Taken.Local().Format(time.DateTime), newer.Number, text.Line(newer.Guest), newer.Taken.Local().Format(time.DateTime))
	}
}

// newerThanInstant returns the latest restore point that one of the guests would get on its own instead of its point of an instant.
// It returns the zero value if there is none.
func (r *restoreRun) newerThanInstant(guests []restore.History, points []store.Point) (newest store.Point) {
	for i, h := range guests {
		if own, _ := restore.At(h.Points, r.atTime); own.Number > points[i].Number && own.Taken.After(newest.Taken) {
			newest = own
			newest.Guest = h.Name
		}
	}
	return newest
}

// candidatesOf returns the restore points from which a guest's is chosen. That is only one if --at or the choice of an instant has
// given its number, and it is an error if that one is missing or damaged.
func (r *restoreRun) candidatesOf(h restore.History) ([]store.Point, error) {
	number := cmp.Or(r.pointNumbers[h.Guest.UUID], r.atNumber)
	if number == 0 {
		return h.Points, nil
	}
	i := slices.IndexFunc(h.Points, func(p store.Point) bool { return p.Number == number })
	if i < 0 {
		return nil, exit.New(exit.Usage, fmt.Sprintf("%s has no restore point %d", h.Name, number), text.Command("ftctl points", h.Name)+" lists them")
	}
	if damage := h.Points[i].Damaged; damage != "" {
		return nil, exit.New(exit.Failed, fmt.Sprintf("restore point %d is damaged, because %s", number, damage), text.Command("ftctl points", h.Name)+" lists the others")
	}
	return h.Points[i : i+1], nil
}
