package archive

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/archive/store"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

// The [[guest]] tables apply by name, and the cluster chooses the names. So a rename can reduce the backups of a guest without any change
// to the archive's settings. The archive reports that, and the leader warns until an operator acknowledges it.

// dropped is droppedDisks for the point of a pull. It reads the earlier points only if a disk is skipped.
func (p *pull) dropped() ([]string, error) {
	if !slices.ContainsFunc(p.draft.Disks, func(disk store.Disk) bool { return disk.Skipped }) {
		return nil, nil
	}
	earlier, err := p.guest.Points()
	return droppedDisks(p.draft.Disks, earlier), err
}

// droppedDisks returns the skipped disks of a new point whose data an earlier point had. Each point passes the list on to the next, so
// the finding outlasts the last complete point.
func droppedDisks(disks []store.Disk, earlier []store.Point) (names []string) {
	for _, disk := range disks {
		hadData := func(p store.Point) bool {
			before := p.Disk(disk.Name)
			return before != nil && !before.Skipped || slices.Contains(p.Dropped, disk.Name)
		}
		if disk.Skipped && slices.ContainsFunc(earlier, hadData) {
			names = append(names, disk.Name)
		}
	}
	return names
}

// reduction says how the newest restore points of a guest fall short of its earlier ones, or returns "". The text continues "the restore
// points of db". It must not vary while the facts stay the same, because an acknowledgement holds for one text.
func reduction(settings config.Archive, points []store.Point) string {
	points = slices.DeleteFunc(slices.Clone(points), func(p store.Point) bool { return p.Guest == "" }) // unreadable manifests
	if len(points) == 0 {
		return ""
	}
	newest := points[len(points)-1]
	var findings []string
	if len(newest.Dropped) > 0 {
		findings = append(findings, "no longer have the data of "+ft.NameDisks(newest.Dropped)+" (skip_disks)")
	}
	schedule := settings.For(newest.Guest).Schedule
	for _, p := range slices.Backward(points) {
		if how := weakerSchedule(schedule, settings.For(p.Guest).Schedule); how != "" {
			findings = append(findings, fmt.Sprintf("are %s than under its former name %s", how, p.Guest))
			break
		}
	}
	return strings.Join(findings, ", and ")
}

// weakerSchedule says in which way a schedule protects less than a former one, or returns "".
func weakerSchedule(now, former config.Schedule) string {
	keepsFewerDays := now.KeepAll < former.KeepAll || now.KeepDaily < former.KeepDaily
	keepsFewerPeriods := now.KeepWeekly < former.KeepWeekly || now.KeepMonthly < former.KeepMonthly || now.KeepYearly < former.KeepYearly
	switch {
	case keepsFewerDays, keepsFewerPeriods:
		return "kept for less time"
	case now.Every > former.Every:
		return "taken less often"
	case former.FreezeDaily && !now.FreezeDaily:
		return "frozen less often"
	}
	return ""
}
