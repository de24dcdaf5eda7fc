package report_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/monitor/report"
	"ftagent/internal/monitor/report/reporttest"
)

const day = 24 * time.Hour

var now = time.Date(2027, 2, 1, 0, 0, 0, 0, time.UTC)

func build(t *testing.T, request published.ReportRequest, record uptime.Record, status *overview.Status) *published.Report {
	t.Helper()
	r, err := report.Build(request, record, status, now)
	if err != nil {
		t.Fatal(err)
	}
	return &r
}

// ago returns a period that began and ended the given numbers of seconds before now.
func ago(state uptime.State, from, to time.Duration) uptime.Period {
	return uptime.Period{State: state, From: now.Add(-from * time.Second), To: now.Add(-to * time.Second)}
}

func TestAvailability(t *testing.T) {
	for _, test := range []struct {
		name    string
		age     time.Duration // of the guest
		periods []uptime.Period
		silence time.Duration // since a leader has confirmed the record
		want    string
	}{
		{name: "no incident", age: day, want: "100 %"},
		{name: "an outage", age: 1000 * time.Second, periods: []uptime.Period{ago(uptime.Down, 500, 490)}, want: "99.000 %"},
		{name: "a second in a year", age: 365 * day, periods: []uptime.Period{ago(uptime.Down, 500, 499)}, want: "99.999 %"},
		{name: "unknown time is not available", age: 1000 * time.Second, periods: []uptime.Period{ago(uptime.Unknown, 500, 250)}, want: "75.000 %"},
		{name: "nor is time that no leader has confirmed", age: 1000 * time.Second, silence: 100 * time.Second, want: "90.000 %"},
		{name: "unprotected time is", age: day, periods: []uptime.Period{ago(uptime.Unprotected, 500, 250)}, want: "100 %"},
		{name: "a stop does not count", age: 1000 * time.Second, periods: []uptime.Period{ago(uptime.Stopped, 900, 400), ago(uptime.Down, 100, 50)}, want: "90.000 %"},
		{name: "never expected to run", age: 1000 * time.Second, periods: []uptime.Period{ago(uptime.Stopped, 1000, 0)}, want: "-"},
	} {
		g := &uptime.Guest{Identity: uptime.Identity{ID: "1"}, Began: now.Add(-test.age), Periods: test.periods, Current: ago(uptime.Protected, 0, 0)}
		record := uptime.Record{Began: g.Began, Confirmed: now.Add(-test.silence), Guests: []*uptime.Guest{g}}
		r := build(t, report.Since(now.Add(-365*day)), record, &overview.Status{})
		if got, total := report.Percent(r.Guests[0].Uptime), report.Percent(r.Total.Uptime); got != test.want || total != test.want {
			t.Errorf("%s: the guest has %s and the total is %s, want %s", test.name, got, total, test.want)
		}
	}
}

func TestGuestsWithoutProtectionOrBackupsComeFirst(t *testing.T) {
	record, status := reporttest.Cluster(8, 30, now)
	record.Guests[0].Current = ago(uptime.Absent, 60, 0) // web is deleted, and another guest has its name
	status.Guests[0] = overview.GuestStatus{Name: "web", UUID: "new", Protection: overview.ProtectionLevelSyncing}
	record.Guests[4].Pair = "windows" // No host reports the UUID of Windows 10.
	status.Guests[4].UUID, status.Guests[4].Pair = "", "windows"
	r := build(t, published.ReportRequest{}, record, status)
	var got []string
	for _, g := range r.Guests {
		got = append(got, strings.TrimSpace(g.Name+": "+strings.Join(report.Warnings(&g), ", ")+" "+report.Remark(r, &g)))
	}
	want := []string{
		"build-1: no protection, no backups", "template: no protection, no backups", "web: syncing, no backups recorded since " + report.Time(now),
		"ldap: no backups", "mail: data may be lost", "müller-db: check failed, backups missed", "Windows 10:", "customer-portal-db-01:", "web:  deleted",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	wantBackups := published.BackupCount{Taken: 5*720 - 5, Missed: 5, LongestGapS: 6 * 3600, Stored: 4 * 61, Encrypted: 4 * 61, Held: 2}
	if total := r.Total; total.BackupCount != wantBackups || total.WithoutProtection != 3 || total.WithoutBackups != 4 || total.Outages != 6 {
		t.Errorf("the total is %+v", total)
	}
}

func TestAMonthWithoutBackupsIsNotHiddenByLaterOnes(t *testing.T) {
	record, status := reporttest.Cluster(1, 90, now)
	record.Guests[0].Backups[0].Runs[0].From = now.Add(-10 * day)
	december, err := report.Month("2026-12")
	if err != nil {
		t.Fatal(err)
	}
	r := build(t, december, record, status)
	if g := r.Guests[0]; !g.WithoutBackups || g.Backups[0].Taken != 0 || r.To.Sub(r.From) != 31*day {
		t.Errorf("from %v to %v: %+v", r.From, r.To, g)
	}
}

func TestADeletedGuestNeedsNoProtection(t *testing.T) {
	record, status := reporttest.Cluster(4, 30, now)
	build1 := record.Guests[3]
	build1.Periods, build1.Current = []uptime.Period{ago(uptime.Unprotected, 30*86400, 60)}, ago(uptime.Absent, 60, 0)
	status.Guests = status.Guests[:3]
	if total := build(t, published.ReportRequest{}, record, status).Total; total.Guests != 4 || total.WithoutProtection+total.WithoutBackups != 0 {
		t.Errorf("the total is %+v", total)
	}
}

func TestDamagedAndEndedBackups(t *testing.T) {
	record, status := reporttest.Cluster(5, 30, now)
	status.Guests[0].Archived[0].Damaged = 2
	status.Guests[4].Archived = nil
	r := build(t, published.ReportRequest{}, record, status)
	page, err := report.Page(r)
	for _, want := range []string{
		`(?s)<p>web</p><span class="flag">check failed<.*failed</b> \(2 restore points are damaged\)`,
		`(?s)<p>Windows 10</p><span class="flag">no backups<.*720 taken[^<]*; the backups have ended`,
	} {
		if err != nil || !regexp.MustCompile(want).Match(page) {
			t.Errorf("%v: the report does not match %s", err, want)
		}
	}
}

func TestWrongRangesAreRefused(t *testing.T) {
	for request, want := range map[published.ReportRequest]string{
		{From: "yesterday"}:                                        `from="yesterday" is not a time`,
		{To: "2027-01-01T00:00:00 01:00"}:                          "write + as %2B",
		{From: "2027-03-01T00:00:00Z", To: "2027-04-01T00:00:00Z"}: "in the future",
		{From: "2027-01-02T00:00:00Z", To: "2027-01-01T00:00:00Z"}: "would end before it begins",
	} {
		if _, err := report.Build(request, uptime.Record{}, &overview.Status{}, now); !ft.HasCode(err, ft.FaultInput) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", request, err, want)
		}
	}
}

func TestThePageIsSelfContainedAndKeepsNamesAsText(t *testing.T) {
	record, status := reporttest.Cluster(8, 30, now)
	status.Guests[0].Name = "<script>alert(1)</script>\x1b[2J"
	record.Guests[1].Periods[0].Cause = `<img src="https://example.org/">`
	for _, from := range []time.Time{now, now.Add(-time.Minute), now.Add(-60 * day), {}} {
		page, err := report.Page(build(t, report.Since(from), record, status))
		if err != nil {
			t.Fatal(err)
		}
		if found := regexp.MustCompile(`<script|<img|url\(|@import|href="[^d]|ZgotmplZ|\x1b`).Find(page); found != nil {
			t.Errorf("since %v, the report contains %q", from, found)
		}
		if got := strings.Count(string(page), `viewBox="0 0 1000 20"`); got != 8 {
			t.Errorf("since %v, the report has %d timelines", from, got)
		}
	}
}

func TestTheTimelineShowsAnOutageOfSeconds(t *testing.T) {
	record, status := reporttest.Cluster(1, 30, now)
	page, err := report.Page(build(t, report.Since(now.Add(-60*day)), record, status))
	for _, want := range []string{`class="in-protected" d="M0 6h1000v8h-1000z"`, `class="in-down" d="M71 0h4v20h-4z"`, "Earlier time is not counted"} {
		if err != nil || !strings.Contains(string(page), want) {
			t.Errorf("%v: the report does not contain %s", err, want)
		}
	}
}

func page(t *testing.T, r *published.Report) string {
	t.Helper()
	page, err := report.Page(r)
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(string(page), "<body>")
	return strings.ReplaceAll(body, "\u00a0", " ")
}

func TestTheReportClaimsNothingAboutUnknownTime(t *testing.T) {
	record, status := reporttest.Cluster(2, 20, now)
	silent := record
	silent.Confirmed = now.Add(-time.Hour)
	november, _ := report.Month("2026-11")
	for _, tt := range []struct {
		name      string
		request   published.ReportRequest
		record    uptime.Record
		want, not string
	}{
		{name: "a month before the record", request: november, record: record, want: "Nothing is recorded for this time", not: `never down|missed|data|Available|0 guests`},
		{name: "no record yet", want: "Nothing is recorded yet", not: `never down|none missed|no data was lost`},
		{name: "an hour without a leader", record: silent, want: "no outage is recorded", not: `never down`},
		{name: "a complete record", record: record, want: "never down", not: `Nothing is recorded`},
	} {
		got := page(t, build(t, tt.request, tt.record, status))
		if claim := regexp.MustCompile(tt.not).FindString(got); claim != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%s: got the claim %q, want only %q:\n%s", tt.name, claim, tt.want, got)
		}
	}
}

func TestBackupsOfUnknownTimesAreBounds(t *testing.T) {
	record, status := reporttest.Cluster(2, 30, now)
	record.Guests[1].Backups[0].Runs[0].Bounded = true
	got := page(t, build(t, published.ReportRequest{}, record, status))
	if strings.Count(got, "at most 5 missed</b>, longest gap at most 6 h") != 2 || !strings.Contains(got, "backups may be missed") {
		t.Errorf("want bounds for the guest and in the total:\n%s", got)
	}
}

func TestAReplicatedPairAndItsGuestsCountOnce(t *testing.T) {
	var record uptime.Record
	begin := func(age time.Duration, state uptime.State, guests ...uptime.Identity) {
		var u uptime.Update
		for _, id := range guests {
			u.Guests = append(u.Guests, uptime.Change{Identity: id, Begun: []uptime.Period{{State: state, From: now.Add(-age)}}})
		}
		record = record.Apply(u, now.Add(-age))
	}
	want := func(request published.ReportRequest, guests int, rows ...string) {
		t.Helper()
		r := build(t, request, record, &overview.Status{})
		var got []string
		for _, g := range r.Guests {
			g.From = r.From // Remark would say since when the guest is recorded.
			got = append(got, g.Name+":"+report.Remark(r, &g))
		}
		if diff := cmp.Diff(rows, got); diff != "" || r.Total.Guests != guests {
			t.Errorf("got %d guests, want %d (-want +got):\n%s", r.Total.Guests, guests, diff)
		}
	}
	a, b := uptime.Identity{ID: "1", Name: "a"}, uptime.Identity{ID: "2", Name: "b"}
	pair := uptime.Identity{ID: uptime.PairID("db"), Name: "db", Pair: "db"}
	begin(9*day, uptime.Unprotected, a, b)
	a.Joined, b.Joined = "db", "db"
	begin(5*day, uptime.Absent, a, b)
	begin(5*day, uptime.Protected, pair)
	want(published.ReportRequest{}, 1, "db:", "a:before it joined the pair db", "b:before it joined the pair db")
	want(report.Since(now.Add(-day)), 1, "db:")
	want(published.ReportRequest{To: now.Add(-6 * day).Format(time.RFC3339)}, 2, "a:", "b:")
	begin(day, uptime.Absent, pair)
	begin(day, uptime.Unprotected, a, b)
	want(published.ReportRequest{}, 2, "a:", "b:", "db:no longer a pair")
}
