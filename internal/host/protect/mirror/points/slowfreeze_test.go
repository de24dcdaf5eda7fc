package points

import (
	"context"
	"errors"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestASlowFreezeIsBegunOnceAndThenAwaited(t *testing.T) {
	for _, result := range []error{nil, errors.New("the hook has failed")} {
		var awaits []bool
		send := func(_ context.Context, r wire.FreezeRequest) error {
			awaits = append(awaits, r.Await)
			if len(awaits) < 3 {
				return &ft.Fault{Cause: ft.CauseInProgress}
			}
			return result
		}
		if err := awaitFreeze(t.Context(), send, wire.FreezeRequest{}); !errors.Is(err, result) || !slices.Equal(awaits, []bool{false, true, true}) {
			t.Errorf("got %v after the requests %v, want %v", err, awaits, result)
		}
	}
}
