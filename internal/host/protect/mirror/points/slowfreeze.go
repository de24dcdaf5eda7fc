package points

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// awaitFreeze sends a request for a freeze or a thaw. A guest's freeze hooks may take longer than one request, so awaitFreeze asks
// again for as long as the guest's host answers that the freeze is in progress.
func awaitFreeze(ctx context.Context, send func(context.Context, wire.FreezeRequest) error, r wire.FreezeRequest) error {
	for {
		err := send(ctx, r)
		if ft.CauseOf(err) != ft.CauseInProgress || ctx.Err() != nil {
			return err
		}
		r.Await = true
	}
}
