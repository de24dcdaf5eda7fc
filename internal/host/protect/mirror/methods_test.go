package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Methods for the external tests.

func (h *Replicas) Check(ctx context.Context, uuid string) { h.check(ctx, ft.Guest{UUID: uuid}) }

func (h *Replicas) Restart(ctx context.Context, g ft.Guest, ownNames bool) (at wire.Endpoint, err error) {
	err = h.Locked(ctx, g.UUID, func(ctx context.Context) (err error) {
		at, err = h.restart(ctx, g, client{knows: ownNames})
		return err
	})
	return at, err
}
