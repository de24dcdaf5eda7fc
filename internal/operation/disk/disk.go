// Package disk has the goals that concern the disks of guests, and their copies.
package disk

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Leader is the part of the leader that the goals of this package need.
type Leader interface {
	Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error)
	Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error)
	Discard(ctx context.Context, r wire.DiscardRequest) (overview.StaleCopy, error)
}
