package host

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func ignoreEnd(context.Context, wire.SecondaryRef, error) {}

// A repeated request may cross the answer that ends a switchover. Its refusal is not the answer to a later one.
func TestARefusalAnswersOnlyItsOwnSwitchover(t *testing.T) {
	tests := []struct {
		name, first, next string
		after             time.Duration
		refused           bool
	}{
		{name: "the same", first: "s-1", next: "s-1", refused: true},
		{name: "the next", first: "s-1", next: "s-2"},
		{name: "a request without an ID is repeated", after: time.Second, refused: true},
		{name: "it is repeated much later", after: time.Minute},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			runs := 0
			s := newSwitchovers(func(context.Context, wire.SecondaryRef) error { runs++; return ft.BusyWith("web", "a backup") }, ignoreEnd)
			s.begin(t.Context(), wire.SecondaryRef{UUID: "web", Order: tt.first})
			synctest.Wait()
			time.Sleep(tt.after)
			err := s.begin(t.Context(), wire.SecondaryRef{UUID: "web", Order: tt.next})
			if synctest.Wait(); (err != nil) != tt.refused || (runs == 1) != tt.refused {
				t.Errorf("%s: %v after %d runs; want it refused: %v", tt.name, err, runs, tt.refused)
			}
		})
	}
}

func TestASwitchoverOutlivesItsRequestButNotItsAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		s := newSwitchovers(func(ctx context.Context, _ wire.SecondaryRef) error {
			running.Add(1)
			defer running.Add(-1)
			return clock.Sleep(ctx, time.Minute)
		}, func(context.Context, wire.SecondaryRef, error) { t.Error("its outcome is taken for known") })
		stop := clock.Go(t.Context(), func(ctx context.Context) { s.Run(ctx) })
		for range 2 {
			request, answered := context.WithCancel(t.Context())
			s.begin(request, wire.SecondaryRef{UUID: "web"})
			answered()
		}
		if synctest.Wait(); running.Load() != 1 {
			t.Errorf("%d run after two requests, want 1", running.Load())
		}
		stop()
		if err := s.begin(t.Context(), wire.SecondaryRef{UUID: "db"}); err == nil || running.Load() != 0 {
			t.Errorf("after the agent's end %d run, and the next is answered with %v", running.Load(), err)
		}
	})
}
