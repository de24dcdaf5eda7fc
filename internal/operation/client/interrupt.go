package client

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// Backoff is the delay before a broken stream is reopened. It starts short, so that a new leader is found quickly, and grows
// while there is no leader. The zero value starts with the shortest delay.
type Backoff struct{ Tries int }

// Wait sleeps for the current delay, and doubles the next delay, up to 2 s.
func (b *Backoff) Wait(ctx context.Context) error {
	delay := min(200*time.Millisecond<<min(b.Tries, 4), 2*time.Second)
	b.Tries++
	return clock.Sleep(ctx, delay)
}

// CleanupTimeout is how long a command may spend after an interrupt to undo what it has begun. It then tells the operator what
// remains to be done.
const CleanupTimeout = 3 * time.Second

// CleanupContext returns a context that ends CleanupTimeout after ctx does, so that cleanup can still run after an interrupt.
func CleanupContext(ctx context.Context) (context.Context, context.CancelFunc) {
	cleanupCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		_ = clock.Sleep(cleanupCtx, CleanupTimeout) // An error only means that the caller has finished sooner.
		cancel()
	})
	return cleanupCtx, func() { stop(); cancel() }
}

// UnknownOutcome extends the error of a request to say whether the request may have changed something. It returns err unchanged
// if there is nothing to add.
func UnknownOutcome(ctx context.Context, err error) error {
	const check = "check with ftctl status; it is safe to repeat the command"
	f, isFault := errors.AsType[*ft.Fault](err)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.Canceled):
		err = exit.New(exit.Interrupted, "interrupted: the request may or may not have taken effect", check)
	case isFault && f.NotApplied:
		err = exit.Restate(err, exit.Of(f.Code), err.Error()+" (nothing was changed)", f.Hint)
	case isFault && f.Code == ft.FaultUnavailable:
		err = exit.Restate(err, exit.Unavailable, err.Error()+" (the request may or may not have taken effect)", check)
	}
	return err
}
