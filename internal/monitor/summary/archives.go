package summary

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// backupDetails describes a guest's restore points and its scheduled test boots.
func backupDetails(g *overview.GuestStatus) []Detail {
	all := []Detail{{"last test boot", testBoot(g.TestBoot)}}
	if g.NoPoints != "" {
		all = append(all, Detail{"last backup", "it gets no restore points, because " + g.NoPoints})
	}
	for _, archived := range g.Archived {
		all = append(all, Detail{"last backup", lastPoint(archived)}, Detail{"last test boot", testBoot(archived.TestBoot)})
	}
	return all
}

// lastPoint describes a guest's newest restore point on one archive, and the progress or failure of the next backup.
func lastPoint(archived ft.Archived) string {
	description := "none yet at the archive " + archived.Archive
	if !archived.Last.IsZero() {
		description = fmt.Sprintf("%s old, from %s, at the archive %s", PointAge(archived.AgeS), phrase.Clock(archived.Last), archived.Archive)
	}
	if archived.Late {
		description += "; the next is late"
	}
	return joined(joined(description, "; ", PullProgress(archived.Pull)), "; the last reported backup has failed: ", archived.Error)
}

// PullProgress describes the progress of a guest's running backup. It returns an empty string if p is nil.
func PullProgress(p *ft.PullProgress) string {
	if p == nil {
		return ""
	}
	description := phrase.PullCause(*p)
	if all := p.DoneBytes + p.LeftBytes; all >= 1<<20 {
		description += fmt.Sprintf(": %d%% of %v", p.DoneBytes*100/all, ft.MiB(all>>20))
	}
	if p.EndsInS > 0 {
		description += ", about " + PointAge(p.EndsInS) + " left"
	}
	if p.Full && p.Waiting {
		description += ", sharing a backup slot with other guests"
	}
	return description
}

// PointAge formats the age of a restore point, or another duration in seconds, with a single unit.
func PointAge(seconds int64) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	switch {
	case seconds < 2*minute:
		return fmt.Sprintf("%d s", seconds)
	case seconds < 2*hour:
		return fmt.Sprintf("%d min", seconds/minute)
	case seconds < 2*day:
		return fmt.Sprintf("%d h", seconds/hour)
	}
	return fmt.Sprintf("%d days", seconds/day)
}

func testBoot(r *ft.TestBootOutcome) string {
	if r == nil {
		return ""
	}
	return joined(fmt.Sprintf("%s, of %s: %s", phrase.Clock(r.At), r.Of, r.Result), "; see ", r.File)
}
