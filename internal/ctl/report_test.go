package ctl

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/monitor/report"
	"ftagent/internal/monitor/report/reporttest"
)

// withPast is a cluster that has a record. Its report is encoded and decoded, as on the way from a leader.
type withPast struct {
	*fake
	record uptime.Record
	guests *overview.Status
}

func newWithPast(guests, days int, now time.Time) withPast {
	record, status := reporttest.Cluster(guests, days, now)
	return withPast{&fake{}, record, status}
}

func (c withPast) GetReport(_ context.Context, request published.ReportRequest) (received published.Report, _ error) {
	r, err := report.Build(request, c.record, c.guests, c.record.Confirmed)
	if err != nil {
		return r, err
	}
	sent, _ := json.Marshal(r)
	return received, json.Unmarshal(sent, &received)
}

func TestReportOfAMonth(t *testing.T) {
	c := newWithPast(8, 30, time.Date(2027, 2, 1, 0, 0, 0, 0, time.Local))
	got := ftctl(t.Context(), c, "report", "--month", "2027-01")
	zone, _ := c.record.Confirmed.Local().Zone()
	table := strings.ReplaceAll(got.stdout, " "+zone, " UTC") + got.stderr
	const file = "testdata/screens/report.txt"
	if *rewrite {
		os.WriteFile(file, []byte(table), 0o644)
	}
	want, _ := os.ReadFile(file)
	if diff := cmp.Diff(string(want), table); diff != "" {
		t.Errorf("(-want +got; -rewrite renews it):\n%s", diff)
	}
	for format, begins := range map[string]string{"json": "{\n  \"version\": 1,", "html": "<!doctype html>"} {
		if got := ftctl(t.Context(), c, "report", "--month", "2027-01", "-o", format); !strings.HasPrefix(got.stdout, begins) || !strings.Contains(got.stdout, "host-3 was lost") {
			t.Errorf("-o %s: %+v", format, got)
		}
	}
}

func TestReportRefusesWrongFlags(t *testing.T) {
	c := newWithPast(1, 30, time.Date(2027, 2, 1, 0, 0, 0, 0, time.Local))
	for line, want := range map[string]string{
		"report --month 2027-13":            "is not a month",
		"report --month=":                   "is not a month",
		"report --month 2999-01":            "in the future",
		"report --since soon":               "is not a valid time",
		"report --since 7d --month 2027-01": "cannot be combined",
		"report -o pdf":                     "yaml, html",
		"status -o html":                    "want table",
	} {
		if got := ftctl(t.Context(), c, strings.Fields(line)...); got.code != exit.Usage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", line, got, want)
		}
	}
	if got := ftctl(t.Context(), &fake{}, "report"); !strings.Contains(got.stderr, "upgrade all agents") {
		t.Errorf("with an agent that has no report: %+v", got)
	}
}

// BenchmarkReport measures the work of the leader and of ftctl together, for 2,000 guests and a year.
func BenchmarkReport(b *testing.B) {
	c := newWithPast(2000, 365, time.Now())
	for _, format := range []string{"table", "wide", "json", "html"} {
		b.Run(format, func(b *testing.B) {
			for b.Loop() {
				got := ftctl(b.Context(), c, "report", "--since", "365d", "-o", format)
				if got.code != exit.Done {
					b.Fatal(got.stderr)
				}
				b.ReportMetric(float64(len(got.stdout))/1e6, "MB")
			}
		})
	}
}

func TestAMonthBeforeTheRecordHasNoFigures(t *testing.T) {
	c := newWithPast(8, 30, time.Date(2027, 2, 1, 0, 0, 0, 0, time.Local))
	got := ftctl(t.Context(), c, "report", "--month", "2026-11")
	_, afterRange, _ := strings.Cut(got.stdout, "\n")
	if !strings.HasPrefix(afterRange, "Nothing is recorded for this time. The record begins at 2027-01-02") || strings.Count(afterRange, "\n") != 1 {
		t.Errorf("got %+v, want only that nothing is recorded", got)
	}
}
