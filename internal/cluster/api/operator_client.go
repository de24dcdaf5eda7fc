package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft/wire"
)

// The client's other methods for the requests in Operator are generated from the table in endpoints.go.

// WantReplicas implements [Operator.WantReplicas].
func (c *Client) WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	if IsDryRun(ctx) { // The response to a dry run is not a list, so it is not decoded.
		return nil, c.call(ctx, http.MethodPost, "/v1/wishes", r, nil)
	}
	return post[[]wire.ReplicaProgress](ctx, c, "/v1/wishes", r)
}
