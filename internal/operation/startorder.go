package operation

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Reorder changes a guest's position in the start order. If the guest is running without a secondary, Reorder changes nothing
// and returns done = false. The caller then uses Protect, which also sets the start order. If dryRun is set, Reorder only
// reports the order that would result.
func (r *Runner) Reorder(ctx context.Context, request wire.ProtectRequest, dryRun bool) (done bool, err error) {
	request.Check = true
	request.By = r.By
	resp, err := r.Cluster.Protect(ctx, request)
	called := func(pair string) string { return r.displayName(ctx, pair) }
	switch {
	case err != nil || resp.Secondary == nil && resp.Host != "":
		return false, err
	case dryRun:
		return true, r.Report.Result(resp, fmt.Sprintf("dry run: %s would start with %s", request.Guest, resp.Start.Text(called)))
	}
	request.Check = false
	if resp, err = r.Cluster.Protect(ctx, request); err != nil {
		return false, err
	}
	return true, r.Report.Result(resp, fmt.Sprintf("%s starts with %s", request.Guest, resp.Start.Text(called)))
}

// startSpecOf returns the request that restores a guest's previous start order. It drops dependencies on guests that are not
// protected any more.
func startSpecOf(s ft.Snapshot, previous ft.StartOrder) wire.StartSpec {
	if previous.IsZero() {
		return wire.StartSpec{}
	}
	after := slices.DeleteFunc(append([]string{}, previous.After...), func(pair string) bool { return ft.PairByName(s.Pairs, pair) == nil })
	return wire.StartSpec{Priority: &previous.Priority, After: &after}
}
