package bootlog

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft/wire"
)

// Await waits until the agent of a guest that has just started responds, or until timeout has passed. It returns the result as a
// wire.TestBoot constant. probe reports whether the agent responds, and fails if the guest has stopped running.
func Await(ctx context.Context, timeout time.Duration, hasGuestAgent bool, probe func() (responds bool, err error)) (string, error) {
	for end := time.Now().Add(timeout); ; {
		responds, err := probe()
		switch timedOut := time.Now().After(end); {
		case err != nil:
			return "", err
		case responds:
			return wire.TestBootAnswered, nil
		case timedOut && hasGuestAgent:
			return wire.TestBootSilent, nil
		case timedOut:
			return wire.TestBootRan, nil
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return "", err
		}
	}
}
