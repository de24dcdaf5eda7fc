package webui

import (
	"context"
	"strings"
	"testing"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/monitor/report"
	"ftagent/internal/monitor/report/reporttest"
)

// GetReport invents 60 days for as many guests as the cluster has pairs.
func (m made) GetReport(_ context.Context, r published.ReportRequest) (published.Report, error) {
	now := time.Now()
	record, status := reporttest.Cluster(len(m.s.Pairs), 60, now)
	if m.say != nil {
		status.Guests[0].Name = m.say(status.Guests[0].Name)
	}
	return report.Build(r, record, status, now)
}

func TestTheReportView(t *testing.T) {
	o := Options{Host: "host-2", Source: cluster(6, 3, 64)}
	_, _, page := get(t, o, "/?tab=report", "")
	wantAll(t, page, "64 guests", "1 to 50 of 64", "host-1 was lost", "ftctl report --since 30d -o html")

	month := time.Now().AddDate(0, 0, -32).Format(report.MonthLayout)
	_, _, page = get(t, o, "/?tab=report&q=LDAP&since="+month, "")
	wantAll(t, page, month+"-01 00:00", "ftctl report --month "+month, "<p>ldap</p>")
	if strings.Contains(page, "<p>web</p>") {
		t.Error("the search lists other guests")
	}
}
