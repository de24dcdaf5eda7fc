// Package report makes the report of the guests' availability and backups, and describes it for people.
//
// The leader builds the report from its record of the past (package uptime) and from the current status. The published API
// returns it as it is. ftctl and the web UI get it from there, and share this package's wording and HTML.
package report

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/ft/wire"
)

// Build returns the report that a request asks for.
func Build(request published.ReportRequest, record uptime.Record, status *overview.Status, now time.Time) (published.Report, error) {
	now = now.Truncate(time.Second).UTC()
	from, to, err := rangeOf(request, now)
	if err != nil {
		return published.Report{}, err
	}
	r := published.Report{From: from, To: to, Now: now, RecordedFrom: record.Began, Guests: []published.ReportedGuest{}}
	if status.Leader != nil {
		r.Leader = string(*status.Leader)
	}
	byID := make(map[string]*overview.GuestStatus, len(status.Guests))
	byPair := make(map[string]*overview.GuestStatus, len(status.Guests))
	for i := range status.Guests {
		g := &status.Guests[i]
		byID[uptime.IDOf(g)] = g
		byPair[g.Pair] = g
	}
	delete(byPair, "")
	isListed := map[*overview.GuestStatus]bool{}
	accounts := record.Read(from, to, now)
	recorded := make(map[string]*uptime.Account, len(accounts))
	for i := range accounts {
		recorded[accounts[i].ID] = &accounts[i]
	}
	for _, account := range accounts {
		g := byID[account.ID]
		if g == nil && !account.IsAbsent { // No host may have reported the guest's UUID to this leader.
			g = byPair[account.Pair]
		}
		if !account.IsAbsent || recorded[uptime.PairID(account.Joined)] == nil {
			account.Joined = ""
		}
		r.Guests = append(r.Guests, reportedGuest(account, g, now))
		isListed[g] = true
	}
	// A report that reaches the present lists every guest, even one of which nothing is recorded yet.
	for i := range status.Guests {
		if g := &status.Guests[i]; to.Equal(now) && !isListed[g] {
			r.Guests = append(r.Guests, reportedGuest(uptime.Account{Identity: uptime.Identity{ID: uptime.IDOf(g)}, From: now}, g, now))
		}
	}
	slices.SortStableFunc(r.Guests, worstFirst)
	r.Total = totalOf(r.Guests)
	r.Total.Guests -= countedTwice(recorded)
	return r, nil
}

// countedTwice returns how many of the accounts, which are by ID, continue in another one. A replicated pair stands for the guests that
// have joined it, until it ends and they are on their own again.
func countedTwice(accounts map[string]*uptime.Account) int {
	continued := map[string]bool{}
	for _, guest := range accounts {
		switch pair := accounts[uptime.PairID(guest.Joined)]; {
		case pair == nil:
		case guest.IsAbsent:
			continued[guest.ID] = true
		case pair.IsAbsent:
			continued[pair.ID] = true
		}
	}
	return len(continued)
}

// reportedGuest combines the record of a guest with its status, which is nil if the status does not list the guest.
func reportedGuest(account uptime.Account, status *overview.GuestStatus, now time.Time) published.ReportedGuest {
	g := published.ReportedGuest{
		ID: account.ID, Name: account.Name, Deleted: account.Deleted && status == nil, PartOf: account.Joined, From: account.From,
		Uptime: published.Uptime{
			ProtectedS: account.ProtectedS, UnprotectedS: account.UnprotectedS, StoppedS: account.StoppedS,
			DownS: account.DownS, UnknownS: account.UnknownS, Outages: account.Outages,
		},
		Periods: make([]published.ReportedPeriod, len(account.Periods)),
	}
	g.Percent = availablePercent(g.Uptime)
	for i, p := range account.Periods {
		g.Periods[i] = published.ReportedPeriod{
			State: string(p.State), From: p.From, To: p.To, Seconds: p.Seconds(), Cause: p.Cause,
			Bounded: p.Bounded, Ongoing: account.Ongoing && i == len(account.Periods)-1, DataLost: p.DataLost, Count: p.Count,
		}
		if p.DataLost {
			g.DataLosses++
		}
	}
	var archived []ft.Archived
	if status != nil {
		g.Name = status.Called()
		g.Kind = status.Kind
		g.Protection = string(status.Protection)
		g.Verification = verification(status.Verified)
		g.TestBoot = bootCheck(status.TestBoot)
		archived = status.Archived
	}
	g.Backups = reportedBackups(account.Backups, archived, now)

	if hasEnded(&g) { // It needs neither protection nor backups any more.
		return g
	}
	neverProtected := g.UnprotectedS > 0 && g.ProtectedS == 0
	g.WithoutProtection = neverProtected || status != nil && !isProtected(status)
	count := backupTotal(g.Backups)
	ranWithoutArchive := g.ProtectedS+g.UnprotectedS > 0 && len(account.Backups) == 0
	gotNone := count.Taken == 0 && (count.Missed > 0 || ranWithoutArchive)
	g.WithoutBackups = gotNone || status != nil && count.Stored == 0
	return g
}

// hasEnded reports whether a guest is deleted, or continues in the row of a replicated pair.
func hasEnded(g *published.ReportedGuest) bool { return g.Deleted || g.PartOf != "" }

// isProtected reports whether a guest is protected, or will be when it is started.
func isProtected(g *overview.GuestStatus) bool {
	return g.Protection == overview.ProtectionLevelProtected || g.Protection == overview.ProtectionLevelInactive
}

// availablePercent returns nil if a guest was never expected to run. Unknown time counts as not available. The result is rounded
// down to three decimals, so that the shortest outage keeps it below 100.
func availablePercent(u published.Uptime) *float64 {
	running := u.ProtectedS + u.UnprotectedS
	expected := running + u.DownS + u.UnknownS
	if expected == 0 {
		return nil
	}
	thousandths := running * 100_000 / expected
	return new(float64(thousandths) / 1000)
}

// reportedBackups returns an entry for each archive that has backed a guest up during the report, or may do so now.
func reportedBackups(recorded []uptime.BackupAccount, archived []ft.Archived, now time.Time) []published.ReportedBackups {
	all := []published.ReportedBackups{}
	for _, b := range recorded {
		count := published.BackupCount{Taken: b.Taken, Missed: b.Missed, LongestGapS: b.LongestGapS, Bounded: b.Bounded}
		all = append(all, published.ReportedBackups{Archive: b.Archive, Ended: true, BackupCount: count})
	}
	for _, a := range archived {
		i := slices.IndexFunc(all, func(b published.ReportedBackups) bool { return b.Archive == a.Archive })
		if i < 0 {
			i = len(all)
			all = append(all, published.ReportedBackups{Archive: a.Archive})
		}
		b := &all[i]
		b.Ended = false
		b.Stored = a.Points
		b.Encrypted = a.Encrypted
		b.Held = a.Held
		b.Newest = a.Last
		b.Checksums = checksumCheck(a, now)
		b.TestBoot = bootCheck(a.TestBoot)
		b.Rehearsal = bootCheck(a.Rehearsal)
	}
	slices.SortFunc(all, func(a, b published.ReportedBackups) int { return text.CompareNatural(a.Archive, b.Archive) })
	return all
}

// verification returns nil unless a verification has compared everything or has found a difference.
func verification(v *ft.Verification) *published.ReportedCheck {
	switch {
	case v.Differed():
		return &published.ReportedCheck{At: cmp.Or(v.Ended, v.Began), Problem: v.Result()}
	case v.Complete():
		return &published.ReportedCheck{At: v.Ended}
	}
	return nil
}

// checksumCheck returns nil if it is unknown when the restore points were checked. Damage has the time now, because it lasts.
func checksumCheck(a ft.Archived, now time.Time) *published.ReportedCheck {
	switch {
	case a.Damaged > 0:
		return &published.ReportedCheck{At: now, Problem: phrase.CountOf(a.Damaged, "restore point is damaged", "restore points are damaged")}
	case a.Checked.IsZero():
		return nil
	}
	return &published.ReportedCheck{At: a.Checked}
}

func bootCheck(boot *ft.TestBootOutcome) *published.ReportedCheck {
	if boot == nil {
		return nil
	}
	return &published.ReportedCheck{At: boot.At, Problem: boot.Error, Unconfirmed: boot.Result == wire.TestBootRan}
}

// worstFirst orders the guests of a report. Those that have ended come last, because nothing can be done about them.
func worstFirst(a, b published.ReportedGuest) int {
	return cmp.Or(
		trueFirst(!hasEnded(&a), !hasEnded(&b)),
		trueFirst(a.WithoutProtection, b.WithoutProtection),
		trueFirst(a.WithoutBackups, b.WithoutBackups),
		cmp.Compare(b.DataLosses, a.DataLosses),
		trueFirst(hasFailedCheck(&a), hasFailedCheck(&b)),
		trueFirst(backupTotal(a.Backups).Missed > 0, backupTotal(b.Backups).Missed > 0),
		trueFirst(a.Percent != nil, b.Percent != nil),
		cmp.Compare(*cmp.Or(a.Percent, new(float64)), *cmp.Or(b.Percent, new(float64))),
		text.CompareNatural(a.Name, b.Name),
	)
}

// hasFailedCheck reports whether the last check of any kind has found a problem.
func hasFailedCheck(g *published.ReportedGuest) bool {
	failed := func(c *published.ReportedCheck) bool { return c != nil && c.Problem != "" }
	onArchive := slices.ContainsFunc(g.Backups, func(b published.ReportedBackups) bool {
		return failed(b.Checksums) || failed(b.TestBoot) || failed(b.Rehearsal)
	})
	return onArchive || failed(g.Verification) || failed(g.TestBoot)
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func totalOf(guests []published.ReportedGuest) published.ReportTotal {
	total := published.ReportTotal{Guests: len(guests)}
	var backups []published.ReportedBackups
	for i := range guests {
		g := &guests[i]
		if g.WithoutProtection {
			total.WithoutProtection++
		}
		if g.WithoutBackups {
			total.WithoutBackups++
		}
		total.ProtectedS += g.ProtectedS
		total.UnprotectedS += g.UnprotectedS
		total.StoppedS += g.StoppedS
		total.DownS += g.DownS
		total.UnknownS += g.UnknownS
		total.Outages += g.Outages
		total.DataLosses += g.DataLosses
		backups = append(backups, g.Backups...)
	}
	total.Percent = availablePercent(total.Uptime)
	total.BackupCount = backupTotal(backups)
	return total
}

func backupTotal(all []published.ReportedBackups) (total published.BackupCount) {
	for i := range all {
		b := &all[i]
		total.Taken += b.Taken
		total.Missed += b.Missed
		total.LongestGapS = max(total.LongestGapS, b.LongestGapS)
		total.Bounded = total.Bounded || b.Bounded
		total.Stored += b.Stored
		total.Encrypted += b.Encrypted
		total.Held += b.Held
	}
	return total
}
