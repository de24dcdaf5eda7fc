package files

import (
	"cmp"
	"context"
	"errors"

	"ftagent/internal/archive/store"
)

// whileVerifying calls read, and compares the restore point's files with their checksums meanwhile. It succeeds only if both do,
// because a corrupt block of an image can read as wrong data without any error. Damage cancels read, and is returned as
// store.ErrDamaged.
func whileVerifying(ctx context.Context, g store.Guest, point store.Point, read func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	verified := make(chan error, 1) // receives the result of the check, and is never closed
	go func() {
		err := g.Verify(ctx, point)
		if err != nil {
			cancel()
		}
		verified <- err
	}()
	readErr := read(ctx)
	// A mistyped path must not wait for a check that may take hours. If guestfish has failed, damage may be the cause.
	if readErr != nil && !errors.Is(readErr, errExited) {
		cancel()
	}
	verifyErr := <-verified
	if errors.Is(verifyErr, context.Canceled) {
		return cmp.Or(readErr, verifyErr)
	}
	return cmp.Or(verifyErr, readErr)
}
