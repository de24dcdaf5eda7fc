package workflow

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file finds out for a dry run where the images of new replicas would be. The paths are only informative, so the result is
// empty after an error, and if an agent is too old to report them.

// PreviewImages returns the images of the replicas that a guest would get in order to have count replicas.
func (r *Runner) PreviewImages(ctx context.Context, request wire.ProtectRequest, count int) []ft.ReplicaImage {
	request.Check = true
	request.PreviewReplicas = count
	request.Start = wire.StartSpec{}
	request.By = r.By
	response, _ := r.Cluster.Protect(ctx, request)
	return response.Images
}

// PreviewMovedImages returns the images that a replica would have after a move.
func (r *Runner) PreviewMovedImages(ctx context.Context, move ft.Move) []ft.ReplicaImage {
	preflight, _ := r.Cluster.Preflight(ctx, wire.PreflightRequest{Pair: move.Pair, From: move.From, To: move.To})
	return ft.PlannedImages(preflight.Checks)
}
