package api

import (
	"context"
	"net/url"

	"ftagent/internal/cluster/api/published"
)

// GetReport asks the leader for a report of the guests' availability and backups.
func (c *Client) GetReport(ctx context.Context, r published.ReportRequest) (published.Report, error) {
	return get[published.Report](ctx, c, publishedPath+"/report?"+url.Values{"from": {r.From}, "to": {r.To}}.Encode())
}
