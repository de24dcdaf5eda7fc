package uptimerecord

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
)

// This file finds what the record is missing about a guest's backups. The status says on which archives restore points are expected,
// and each archive's report says when they were taken. That report may arrive after the guest's backups have ended.

const (
	// backupsRecordedEvery is the minimum time between two entries that have nothing but backups.
	backupsRecordedEvery = 5 * time.Second
	// pointsPerEntryMax limits what the archives can write to the ledger. Further restore points wait for the next entry.
	pointsPerEntryMax = 2000
)

// backupsOf returns what the record of a guest is missing about its backups.
func (r *recorder) backupsOf(old *uptime.Guest, g *overview.GuestStatus) []uptime.Seen {
	news := r.uncountedPoints(old, g.Archived)
	for i := range g.Archived {
		archive, everyS := g.Archived[i].Archive, g.Archived[i].EveryS
		if j := slices.IndexFunc(r.status.Archives, func(a ft.Archive) bool { return a.Name == archive }); j >= 0 {
			everyS = cmp.Or(everyS, r.status.Archives[j].EveryS)
		}
		if recorded, _ := old.BackupsOn(archive); everyS > 0 && everyS != recorded.EveryS {
			news = append(news, uptime.Seen{Archive: archive, EveryS: everyS})
		}
	}
	// While a guest is down or unknown, the status may omit its archives.
	if g.State == overview.ServiceRunning || g.State.Rests() {
		news = append(news, endedBackups(old, g.Archived)...)
	}
	return news
}

// uncountedPoints returns a guest's new restore points on the given archives, and on those that have backed it up earlier.
func (r *recorder) uncountedPoints(old *uptime.Guest, archived []ft.Archived) (news []uptime.Seen) {
	for i := range r.status.Archives {
		archive := &r.status.Archives[i]
		if _, isRecorded := old.BackupsOn(archive.Name); !isRecorded && !includes(archived, archive.Name) {
			continue
		}
		points := old.UncountedPoints(archive.Name, archive.Recent[old.ID])
		points = points[:min(len(points), pointsPerEntryMax-r.points)]
		r.points += len(points)
		news = append(news, points...)
	}
	return news
}

// endedBackups returns the news that a guest gets no more backups on the archives other than the given ones.
func endedBackups(old *uptime.Guest, remaining []ft.Archived) (news []uptime.Seen) {
	for _, b := range old.Backups {
		if b.EveryS > 0 && !includes(remaining, b.Archive) {
			news = append(news, uptime.Seen{Archive: b.Archive})
		}
	}
	return news
}

func includes(archived []ft.Archived, archive string) bool {
	return slices.ContainsFunc(archived, func(a ft.Archived) bool { return a.Archive == archive })
}
