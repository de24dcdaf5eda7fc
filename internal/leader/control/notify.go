package control

import (
	"context"

	"ftagent/internal/ft/wire"
)

// TestNotify sends a test message to all receivers, or to the named one.
func (b API) TestNotify(ctx context.Context, r wire.NotifyTest) (out []wire.NotifyResult, err error) {
	if _, err := b.leading(); err != nil {
		return nil, err
	}
	return b.notifier.Test(ctx, r.Name, byWhom(r.By))
}
