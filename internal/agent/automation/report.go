package automation

import (
	"context"

	"ftagent/internal/cluster/api/published"
)

// Reports is the part of published.Service that the leader's controller implements, because it needs the ledger.
type Reports interface {
	GetReport(context.Context, published.ReportRequest) (published.Report, error)
}
