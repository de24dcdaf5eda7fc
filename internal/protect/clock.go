package protect

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/ft"
)

// Clock is the only way in which this package waits, starts a goroutine or reads the time. A context can carry its own
// clock (WithClock), like its deadline; the default is the real one. The simulator's clock stands still while an order
// works, which lets it run this very code.
type Clock interface {
	Now() time.Time
	// Within is context.WithTimeout.
	Within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Wait returns the next event, or an event without a name after d. It fails when ctx ends or the event channel is
	// closed. With nil events it only sleeps.
	Wait(ctx context.Context, d time.Duration, events <-chan ft.QMPEvent) (ft.QMPEvent, error)
	// Beside runs work concurrently until stop is called; stop waits for it to return.
	Beside(ctx context.Context, work func(context.Context)) (stop func())
}

type clockKey struct{}

// WithClock returns a context that carries its own clock.
func WithClock(ctx context.Context, c Clock) context.Context {
	return context.WithValue(ctx, clockKey{}, c)
}

func clock(ctx context.Context) Clock {
	if c, ok := ctx.Value(clockKey{}).(Clock); ok {
		return c
	}
	return machine{}
}

func now(ctx context.Context) time.Time { return clock(ctx).Now() }

func within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return clock(ctx).Within(ctx, d)
}

// pause sleeps for d. It fails only when ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	_, err := clock(ctx).Wait(ctx, d, nil)
	return err
}

// errSessionEnded means that no more events from QEMU will arrive. Open another session.
var errSessionEnded = errors.New("the connection to libvirt has ended")

// machine is the real clock.
type machine struct{}

func (machine) Now() time.Time { return time.Now() }

func (machine) Within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

func (machine) Wait(ctx context.Context, d time.Duration, events <-chan ft.QMPEvent) (ft.QMPEvent, error) {
	end := time.NewTimer(d)
	defer end.Stop()
	select {
	case <-ctx.Done():
		return ft.QMPEvent{}, ctx.Err()
	case e, ok := <-events:
		if !ok {
			return e, errSessionEnded
		}
		return e, nil
	case <-end.C:
		return ft.QMPEvent{}, nil
	}
}

func (machine) Beside(ctx context.Context, work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		work(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}
