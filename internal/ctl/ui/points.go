package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// PointsAnswer is the output of `ftctl points -o json`.
type PointsAnswer struct {
	Version int           `json:"version"`
	Guests  []GuestPoints `json:"guests"`            // one entry for each guest and archive
	Awaited []GuestPoints `json:"awaited,omitempty"` // on an archive, the guests that are waiting for their first restore point
	Spaces  []PointsSpace `json:"rooms,omitempty"`   // the disk space of each archive that has reported it; omitted for a single guest
	// In the cluster, the guests that have restore points but are not backed up any more. For a single guest, the earlier
	// guests that had the same name; only these have `list`. Omitted if there are none.
	Earlier []GuestPoints `json:"earlier,omitempty"`
}

// PointsSpace is the used and free space of one archive.
type PointsSpace struct {
	Archive string `json:"archive,omitempty"` // the archive's name; omitted on the archive itself
	ft.ArchiveSpace
}

// GuestPoints are the restore points of a guest at one archive.
type GuestPoints struct {
	Guest string `json:"guest"` // the guest's name
	UUID  string `json:"uuid"`  // the guest's UUID, which is also the name of its directory on the archive
	ft.Archived
	Deleted time.Time `json:"deleted,omitzero"` // on an archive, when it learned that the guest was deleted; omitted if it was not
	// each restore point, oldest first; in the cluster, present only for a single guest and only if the archive responds
	List []wire.PointSummary `json:"list,omitempty"`
}

// PointSummary is one restore point.
type PointSummary = wire.PointSummary

// GuestsWithPoints prints a line for each guest and archive.
func (p *Page) GuestsWithPoints(all []GuestPoints) {
	if len(all) == 0 {
		p.Linef("There are no restore points. Run ftctl archive to check the archives.")
		return
	}
	g := p.grid("GUEST", "UUID", "ARCHIVE", "POINTS", "NEWEST", "SIZE", "TEST BOOT", "NOTE")
	g.onlyWide("UUID")
	g.alignRight("POINTS", "NEWEST", "SIZE")
	for _, guest := range all {
		newest, boot := "-", "-"
		if !guest.Last.IsZero() {
			newest = pointAge(guest.Last, guest.AgeS)
		}
		if guest.TestBoot != nil {
			boot = guest.TestBoot.Result
		}
		g.row(guest.Guest, guest.UUID, cmp.Or(guest.Archive, "here"), strconv.Itoa(guest.Points), newest, phrase.Size(guest.Bytes), boot, guest.Note())
	}
	g.print()
}

// Note returns the NOTE cell for a guest, which lists the problems with its restore points and the progress of a running
// backup.
func (g GuestPoints) Note() string {
	var notes []string
	// Points counts only the intact restore points.
	if damaged := len(g.List) - g.Points; damaged > 0 {
		notes = append(notes, fmt.Sprintf("%d damaged", damaged))
	}
	if !g.Deleted.IsZero() {
		notes = append(notes, "deleted on "+g.Deleted.Local().Format(time.DateOnly))
	}
	if g.Suspicion != nil {
		notes = append(notes, fmt.Sprintf("possible ransomware after restore point %d", g.Suspicion.Held))
	}
	if g.Rehearsal.Failed() {
		notes = append(notes, "failed its rehearsal on "+g.Rehearsal.At.Local().Format(time.DateOnly))
	} else if g.Rehearsal != nil {
		notes = append(notes, "rehearsed on "+bootDate(g.Rehearsal))
	}
	if g.Late {
		notes = append(notes, "late")
	}
	if g.Reduced != "" {
		notes = append(notes, "its restore points "+g.Reduced)
	}
	notes = append(notes, g.Error, summary.PullProgress(g.Pull))
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

// ArchiveSpace prints the used and free space of each archive.
func (p *Page) ArchiveSpace(all []PointsSpace) {
	for _, space := range all {
		subject, outlook := "The restore points", ""
		if space.Archive != "" {
			subject += " at " + space.Archive
		}
		if space.FullInS > 0 {
			outlook = " At the recent rate, that lasts about " + summary.PointAge(space.FullInS) + "."
		}
		p.Linef("%s use %s, and %s is still available.%s", subject, phrase.Size(space.UsedBytes), phrase.Size(space.FreeBytes), outlook)
	}
}

// Points prints a line for each restore point of a guest.
func (p *Page) Points(all []PointSummary) {
	g := p.grid("POINT", "TAKEN", "AGE", "SIZE", "CHECKED", "TEST BOOT", "NOTE")
	g.alignRight("POINT", "AGE", "SIZE")
	for _, point := range all {
		checked, booted := "-", "-"
		if !point.Checked.IsZero() {
			checked = point.Checked.Local().Format(time.DateOnly)
		}
		if point.TestBoot != nil {
			booted = bootDate(point.TestBoot)
		}
		g.row(strconv.Itoa(point.Number), point.Taken.Local().Format(time.DateTime), pointAge(point.Taken, point.AgeS), phrase.Size(point.Bytes), checked, booted, PointNote(point))
	}
	g.print()
}

// PointNote returns the NOTE cell for a restore point, which says whether it is damaged, held or encrypted, was frozen, or omits
// disks.
func PointNote(point PointSummary) string {
	if point.Damaged != "" {
		return "damaged, because " + point.Damaged
	}
	var notes []string
	addOmitted := func(what string, disks []string) {
		if len(disks) > 0 {
			notes = append(notes, "without "+what+" "+ft.NameDisks(disks))
		}
	}
	if point.SuspiciousBytes > 0 {
		notes = append(notes, "held, because the next backup may be the work of ransomware")
	}
	if point.HoldReason != "" {
		notes = append(notes, point.HoldReason+", held until "+point.HeldUntil().Local().Format(time.DateOnly))
	} else if point.KeepS > 0 {
		notes = append(notes, cmp.Or(point.Reason, "on request")+", kept for "+summary.PointAge(point.KeepS))
	} else if len(point.HeldWith) > 0 {
		notes = append(notes, fmt.Sprintf("kept with the held restore point %d of %s", point.HeldWith[0].Number, text.Line(point.HeldWith[0].Guest)))
	}
	if point.TestBoot.Failed() {
		notes = append(notes, "its test boot failed")
	}
	if point.Encrypted {
		notes = append(notes, "encrypted")
	}
	if point.Instant != "" {
		notes = append(notes, fmt.Sprintf("instant %.6s", point.Instant))
	} else if point.Separate != "" {
		notes = append(notes, "separate, because "+point.Separate)
	}
	if point.Frozen {
		notes = append(notes, "frozen")
	} else if point.Unfrozen != "" {
		notes = append(notes, "not frozen ("+point.Unfrozen+")")
	}
	if point.Stopped {
		notes = append(notes, "guest was stopped")
	}
	addOmitted("the shared", point.Shared)
	addOmitted("the read-only", point.Unread)
	addOmitted("the data of", point.Skipped)
	return strings.Join(notes, "; ")
}

// pointAge formats the age of a restore point. It returns "future" for one that was dated by a wrong clock. One minute is
// tolerated, because the leader's clock may be slightly ahead of the local one.
func pointAge(taken time.Time, seconds int64) string {
	if seconds == 0 && time.Until(taken) > time.Minute {
		return "future"
	}
	return summary.PointAge(seconds)
}

// restoreProgress prints the line of ftctl status about an unfinished restore.
func (p *Page) restoreProgress(r ft.RestoreProgress) {
	progress := phrase.RestoreStage(r)
	if r.Halted {
		progress = "the restore has stopped (" + r.Error + "); run ftctl restore again, or abandon it with --cancel"
	} else if r.LeftBytes > 0 {
		progress += fmt.Sprintf(", %s of %s", phrase.Size(r.DoneBytes), phrase.Size(r.DoneBytes+r.LeftBytes))
	}
	p.Parf(9, "%s  %s: %s", p.paint(styleHead, "RESTORE"), r.Guest, progress)
}

// bootDate returns the date of a test boot or a rehearsal. A date alone would be taken as proof that the guest has booted, so
// it says if there is none.
func bootDate(boot *ft.TestBootOutcome) string {
	date := boot.At.Local().Format(time.DateOnly)
	if boot.Result == wire.TestBootRan {
		return date + " (not confirmed)"
	}
	return date
}
