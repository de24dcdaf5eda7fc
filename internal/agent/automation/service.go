// Package automation answers the requests of the published HTTP API on the leader. It turns each change of a guest or a host into an operation,
// as ftctl does. See DESIGN.md.
package automation

import (
	"context"

	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/engine"
)

// Service implements published.Service.
type Service struct {
	// Cluster calls this host's leader through Operations.Backend, so that the end of a drain cancels its operation. It must be set
	// before the first request arrives.
	Cluster    operation.Cluster
	Operations *engine.Service
	// ReadOnlyStatus returns a status that concurrent requests share.
	ReadOnlyStatus func(context.Context) (overview.Status, error)
	Reports
}
