// Package reporttest invents the past of a cluster, for the tests and the benchmark of the report.
package reporttest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
)

const day = 24 * time.Hour

// Cluster returns the record of some guests for a number of days until now, and their status. Each guest has one outage in
// every 30 days, and so has the whole site. In each group of eight guests, some have further trouble.
func Cluster(guests, days int, now time.Time) (uptime.Record, *overview.Status) {
	now = now.Truncate(time.Second).UTC()
	record := uptime.Record{Began: now.Add(-time.Duration(days) * day), Confirmed: now}
	status := &overview.Status{}
	names := []string{"web", "müller-db", "mail", "build-1", "Windows 10", "customer-portal-db-01", "ldap", "template"}
	for i := range guests {
		name := names[i%len(names)]
		if i >= len(names) {
			name = fmt.Sprintf("vm-%d", i+1)
		}
		g := &uptime.Guest{Identity: uptime.Identity{ID: fmt.Sprintf("uuid-%05d", i), Name: name}, Began: record.Began}
		g.Current = uptime.Period{State: uptime.Protected, From: now.Add(-time.Hour)}
		s := overview.GuestStatus{Name: name, UUID: g.ID, State: overview.ServiceRunning, Protection: overview.ProtectionLevelNone}
		switch i % len(names) {
		case 3:
			g.Current = uptime.Period{State: uptime.Unprotected, From: g.Began}
		case 7:
			g.Current = uptime.Period{State: uptime.Stopped, From: g.Began}
			s.State = overview.ServiceOff
		default:
			addPeriods(g, i, now)
			protect(g, &s, i, now)
		}
		record.Guests = append(record.Guests, g)
		status.Guests = append(status.Guests, s)
	}
	slices.SortFunc(record.Guests, func(a, b *uptime.Guest) int { return strings.Compare(a.ID, b.ID) })
	return record, status
}

func addPeriods(g *uptime.Guest, i int, now time.Time) {
	for month := g.Began; now.Sub(month) >= 30*day; month = month.Add(30 * day) {
		add := func(after, length time.Duration, p uptime.Period) {
			p.From, p.To = month.Add(after), month.Add(after+length)
			g.Periods = append(g.Periods, p)
		}
		lost := time.Duration(2+i%6*2)*day + 3*time.Hour + 17*time.Minute
		add(lost, 7*time.Second, uptime.Period{State: uptime.Down, Cause: fmt.Sprintf("host-%d was lost", i%6+1), DataLost: i%40 == 2})
		add(lost+7*time.Second, time.Duration(1+i%3*i%7*9)*20*time.Minute, uptime.Period{State: uptime.Unprotected})
		if i%8 == 4 {
			add(16*day, 2*day, uptime.Period{State: uptime.Stopped})
		}
		add(22*day, 12*time.Minute, uptime.Period{State: uptime.Unknown, Cause: uptime.NoLeader, Bounded: true})
	}
}

// protect gives a guest a replica, and most guests hourly backups.
func protect(g *uptime.Guest, s *overview.GuestStatus, i int, now time.Time) {
	s.Kind, s.Protection = ft.MechanismMirror.String(), overview.ProtectionLevelProtected
	s.Verified = &ft.Verification{Ended: now.Add(-time.Duration(i%7) * day)}
	s.TestBoot = &ft.TestBootOutcome{At: now.Add(-2 * day)}
	if i%8 == 6 {
		return
	}
	run := uptime.Run{From: g.Began, To: now, Taken: int64(now.Sub(g.Began) / time.Hour), GapS: 3600}
	archived := ft.Archived{Archive: "vault", Points: 61, Encrypted: 61, Last: now, Checked: now.Add(-3 * day), TestBoot: s.TestBoot, Rehearsal: &ft.TestBootOutcome{At: now.Add(-9 * day)}}
	if i%8 == 1 {
		run.Taken -= 5
		run.Missed, run.GapS = 5, 6*3600
		archived.Held = 2
		archived.TestBoot = &ft.TestBootOutcome{At: now.Add(-day), Error: "the guest did not answer within 5m"}
	}
	g.Backups = []uptime.Backups{{Archive: archived.Archive, EveryS: 3600, Last: now, Runs: []uptime.Run{run}}}
	s.Archived = []ft.Archived{archived}
}
