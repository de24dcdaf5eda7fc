package control

import (
	"context"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/monitor/report"
)

// GetReport returns a report of the guests' availability and backups.
func (b API) GetReport(ctx context.Context, r published.ReportRequest) (published.Report, error) {
	status, err := b.ReadOnlyStatus(ctx)
	if err != nil {
		return published.Report{}, err
	}
	return report.Build(r, b.Voter.Ledger().Uptime, &status, time.Now())
}
