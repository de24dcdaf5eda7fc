package webui

import (
	"context"
	"html/template"
	"io"
	"net/http"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/monitor/report"
)

// reportView is the template data for the report of availability and backups.
type reportView struct {
	list[published.ReportedGuest]
	Ranges  []reportRange
	Chosen  reportRange
	Section template.HTML
	Error   string // Error is the reason why there is no report.
}

// reportRange is a time that the report can cover.
type reportRange struct {
	Key, Text string
	Flag      string // Flag selects the same time for ftctl report.
	request   published.ReportRequest
}

// reportRanges returns the times that the user can choose, which include each month that may be recorded. The first is the default.
func reportRanges(now time.Time) (all []reportRange) {
	for _, last := range []struct {
		key, text string
		days      time.Duration
	}{{"30d", "the last 30 days", 30}, {"1d", "the last 24 hours", 1}, {"7d", "the last 7 days", 7}, {"365d", "the last year", 365}} {
		all = append(all, reportRange{last.key, last.text, "--since " + last.key, report.Since(now.Add(-last.days * 24 * time.Hour))})
	}
	oldest := now.Add(-uptime.Retention)
	for first := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.Local); first.After(oldest); first = first.AddDate(0, -1, 0) {
		key := first.Format(report.MonthLayout)
		request, _ := report.Month(key) // The key is a valid month.
		all = append(all, reportRange{key, first.Format("January 2006"), "--month " + key, request})
	}
	return all
}

// newReportView asks the leader for the report that a query selects, and renders one page of the guests that match its search.
func newReportView(ctx context.Context, from Source, q query) *reportView {
	v := &reportView{Ranges: reportRanges(time.Now())}
	v.Chosen = v.Ranges[0]
	for _, other := range v.Ranges {
		if other.Key == q.Since {
			v.Chosen = other
		}
	}
	r, err := from.GetReport(ctx, v.Chosen.request)
	if err == nil {
		var found []published.ReportedGuest
		for _, g := range r.Guests {
			if q.finds(g.Name) {
				found = append(found, g)
			}
		}
		v.list = pageOf(found, q, guestsShown)
		v.Section, err = report.Section(&r, v.Rows)
	}
	if err != nil {
		v.Error = err.Error()
	}
	return v
}

func serveReportStyle(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/css; charset=utf-8")
	_, _ = io.WriteString(w, report.Style) // The write fails only if the client has disconnected.
}
