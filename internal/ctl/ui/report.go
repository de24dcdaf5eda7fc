package ui

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/monitor/report"
)

// reportRowsMax is the number of guests, and of outages, that a report lists without -o wide.
const reportRowsMax = 30

// Report prints the output of ftctl report.
func (p *Page) Report(r *published.Report) {
	p.Linef("%s", report.Range(r))
	if len(r.Guests) == 0 {
		p.sentences(0, "", report.Caveat(r))
		return
	}
	p.items([]string{
		fmt.Sprintf("GUESTS %d", r.Total.Guests),
		"AVAILABLE " + report.Percent(r.Total.Uptime),
		p.paint(styleIfAny(styleWarn, r.Total.WithoutProtection), fmt.Sprintf("WITHOUT PROTECTION %d", r.Total.WithoutProtection)),
		p.paint(styleIfAny(styleWarn, r.Total.WithoutBackups), fmt.Sprintf("WITHOUT BACKUPS %d", r.Total.WithoutBackups)),
	})
	p.sentences(0, "", report.Caveat(r))
	guests, more := firstRows(p, r.Guests, reportRowsMax)
	p.reportedUptime(r, guests)
	p.omittedRows(more, "guest")
	p.reportedOutages(r.Guests)
	p.reportedBackups(r, guests)
	p.reportedChecks(guests)
}

func (p *Page) reportedUptime(r *published.Report, guests []published.ReportedGuest) {
	p.Linef("")
	table := p.grid("GUEST", "AVAILABLE", "OUTAGES", "DOWN", "UNKNOWN", "UNPROTECTED", "STOPPED", "NOTE")
	table.alignRight("AVAILABLE", "OUTAGES", "DOWN", "UNKNOWN", "UNPROTECTED", "STOPPED")
	table.setLastResort("STOPPED", "OUTAGES")
	row := func(name string, u published.Uptime, note string) {
		table.row(name, report.Percent(u), strconv.Itoa(u.Outages),
			report.Length(u.DownS), report.Length(u.UnknownS), report.Length(u.UnprotectedS), report.Length(u.StoppedS), note)
	}
	for i := range guests {
		g := &guests[i]
		notes := report.Warnings(g)
		if remark := report.Remark(r, g); remark != "" {
			notes = append(notes, remark)
		}
		row(g.Name, g.Uptime, strings.Join(notes, ", "))
	}
	row("(total)", r.Total.Uptime, "")
	table.print()
}

// reportedOutages lists the outages of all guests, the newest first.
func (p *Page) reportedOutages(guests []published.ReportedGuest) {
	type guestOutage struct {
		guest string
		*report.Outage
	}
	var all []guestOutage
	for i := range guests {
		outages := report.Outages(&guests[i])
		for j := range outages {
			all = append(all, guestOutage{guests[i].Name, &outages[j]})
		}
	}
	if len(all) == 0 {
		return
	}
	slices.SortStableFunc(all, func(a, b guestOutage) int { return b.From.Compare(a.From) })
	p.Linef("")
	table := p.grid("OUTAGE OR UNKNOWN", "GUEST", "LASTED", "DATA", "CAUSE")
	shown, more := firstRows(p, all, reportRowsMax)
	for _, o := range shown {
		table.row(report.Time(o.From), o.guest, o.Lasted, o.Data, o.Why)
	}
	table.print()
	p.omittedRows(more, "outage")
}

func (p *Page) reportedBackups(r *published.Report, guests []published.ReportedGuest) {
	table := p.grid("GUEST", "ARCHIVE", "TAKEN", "MISSED", "LONGEST GAP", "STORED", "ENCRYPTED", "HELD")
	table.alignRight("TAKEN", "MISSED", "LONGEST GAP", "STORED")
	row := func(name string, b published.ReportedBackups) {
		stored := []string{strconv.Itoa(b.Stored), report.Share(b.Encrypted, b.Stored), report.Share(b.Held, b.Stored)}
		if b.Ended { // The cluster does not know what the archive still stores.
			stored = []string{"-", "-", "-"}
		}
		table.row(append([]string{name, b.Archive, strconv.FormatInt(b.Taken, 10), report.Missed(b.BackupCount), report.LongestGap(b.BackupCount)}, stored...)...)
	}
	for i := range guests {
		for _, b := range guests[i].Backups {
			row(guests[i].Name, b)
		}
	}
	if len(table.rows) == 0 && r.Total.BackupCount == (published.BackupCount{}) {
		return
	}
	row("(total)", published.ReportedBackups{BackupCount: r.Total.BackupCount})
	p.Linef("")
	table.print()
}

// reportedChecks lists the last checks of each guest's replica, and of its restore points on each archive.
func (p *Page) reportedChecks(guests []published.ReportedGuest) {
	table := p.grid("GUEST", "COPY", "VERIFIED", "TEST BOOT", "REHEARSAL")
	for i := range guests {
		g := &guests[i]
		if report.HasReplica(g) {
			table.row(g.Name, "replica", report.Check(g.Verification), report.Check(g.TestBoot), "-")
		}
		for _, b := range g.Backups {
			if b.Stored > 0 || b.Checksums != nil {
				table.row(g.Name, "at "+b.Archive, report.Check(b.Checksums), report.Check(b.TestBoot), report.Check(b.Rehearsal))
			}
		}
	}
	if len(table.rows) > 0 {
		p.Linef("")
		table.print()
	}
}
