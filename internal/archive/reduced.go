package archive

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/archive/store"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// This file detects that a guest's backups protect less than they used to. The [[guest]] tables in the archive's settings apply
// by guest name, and the names come from the cluster. If a guest is renamed, whether by mistake or by an attacker in the
// cluster, a table that skips disks or has a weaker schedule may apply to it, although the settings have not changed. The
// archive reports that, and the leader warns until an operator acknowledges it.

// findDroppedDisks returns the disks that this backup run (a pull) skips, although an earlier restore point had their data.
// p.draft is the restore point being written, and p.guest is the guest's store of restore points. The earlier restore points
// are read only if a disk is skipped.
func (p *pull) findDroppedDisks() ([]string, error) {
	if !slices.ContainsFunc(p.draft.Disks, func(disk store.Disk) bool { return disk.Skipped }) {
		return nil, nil
	}
	earlier, err := p.guest.Points()
	return droppedDisks(p.draft.Disks, earlier), err
}

// droppedDisks returns the skipped disks of a new restore point whose data an earlier one had. The result is stored as the new
// restore point's Dropped list, and the next call also consults those lists. The finding therefore persists after the last
// restore point with the disk's data has expired.
func droppedDisks(disks []store.Disk, earlier []store.Point) (names []string) {
	for _, disk := range disks {
		hadData := func(point store.Point) bool {
			before := point.Disk(disk.Name)
			wasBackedUp := before != nil && !before.Skipped
			return wasBackedUp || slices.Contains(point.Dropped, disk.Name)
		}
		if disk.Skipped && slices.ContainsFunc(earlier, hadData) {
			names = append(names, disk.Name)
		}
	}
	return names
}

// describeReduction describes how a guest's newest restore points protect less than its earlier ones, or returns an empty
// string. The text completes a sentence that begins "the restore points of db", for example with "are taken less often than
// under its former name web". It must not change while the facts stay the same, because an operator's acknowledgement applies
// to the exact text.
func describeReduction(settings config.Archive, points []store.Point) string {
	isUnreadable := func(point store.Point) bool { return point.Guest == "" } // Without a manifest, the guest's name is unknown.
	points = slices.DeleteFunc(slices.Clone(points), isUnreadable)
	if len(points) == 0 {
		return ""
	}
	newest := points[len(points)-1]
	var findings []string
	if len(newest.Dropped) > 0 {
		findings = append(findings, "no longer have the data of "+ft.NameDisks(newest.Dropped)+" (skip_disks)")
	}
	schedule := settings.For(newest.Guest).Schedule
	for _, earlier := range slices.Backward(points) {
		if weakness := weakerSchedule(schedule, settings.For(earlier.Guest).Schedule); weakness != "" {
			findings = append(findings, fmt.Sprintf("are %s than under its former name %s", weakness, earlier.Guest))
			break
		}
	}
	for _, earlier := range slices.Backward(points) {
		if former := settings.ApplicationOf(earlier.Guest); former != "" && former != settings.ApplicationOf(newest.Guest) {
			findings = append(findings, fmt.Sprintf("no longer belong to the application %s, as they did under its former name %s", former, earlier.Guest))
			break
		}
	}
	return strings.Join(findings, ", and ")
}

// weakerSchedule describes how a schedule protects less than a former one, in a phrase such as "taken less often". It returns
// an empty string if the schedule is not weaker.
func weakerSchedule(current, former config.Schedule) string {
	keepsFewerDays := current.KeepAll < former.KeepAll || current.KeepDaily < former.KeepDaily
	keepsFewerPeriods := current.KeepWeekly < former.KeepWeekly || current.KeepMonthly < former.KeepMonthly || current.KeepYearly < former.KeepYearly
	switch {
	case keepsFewerDays, keepsFewerPeriods:
		return "kept for less time"
	case current.Every > former.Every:
		return "taken less often"
	// FreezeDaily has the guest's file systems frozen (fsfreeze) for one restore point a day.
	case current.FreezeDaily < former.FreezeDaily:
		return "frozen less often"
	}
	return ""
}
