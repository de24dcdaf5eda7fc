package main

import (
	"context"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/monitor/report"
	"ftagent/internal/monitor/report/reporttest"
)

// reports is the part of the published API that ftctl uses.
type reports struct{ published.Service }

func (reports) GetReport(_ context.Context, r published.ReportRequest) (published.Report, error) {
	record, status := reporttest.Cluster(1, 30, monday)
	status.Leader = new(ft.HostID("host-a"))
	return report.Build(r, record, status, monday)
}
