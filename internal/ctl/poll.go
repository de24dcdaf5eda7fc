package ctl

import (
	"cmp"
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// This file has the waits of the commands that are no operations.

// pollUntil waits until a condition holds, or until limit has passed. The condition makes its own requests. The error is that of ctx.
func pollUntil(ctx context.Context, limit time.Duration, holds func() bool) (held bool, _ error) {
	noStatus := func(context.Context) (overview.Status, error) { return overview.Status{}, nil }
	return operation.Local(noStatus, operation.Running, ft.AuditInfo{}, operation.Discard).Await(ctx, limit, holds)
}

// repeatWhile sends a request, and repeats it while its error is of some kind, for at most limit.
func repeatWhile(ctx context.Context, isOfKind func(error) bool, limit time.Duration, request func() error) (err error) {
	_, waitErr := pollUntil(ctx, limit, func() bool {
		err = request()
		return err == nil || !isOfKind(err)
	})
	return cmp.Or(waitErr, err)
}
