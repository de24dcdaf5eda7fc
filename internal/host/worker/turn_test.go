package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
)

// occupy begins work that takes a minute unless it gives way. Its result comes on the channel.
func occupy(ctx context.Context, p *Pool, kind Kind) <-chan error {
	ended := make(chan error, 1)
	go func() {
		ended <- p.Do(ctx, "u", kind, func(ctx context.Context) (err error) {
			for i := 0; i < 60 && err == nil && p.Aborted(ctx, "u") == 0; i++ {
				err = clock.Sleep(ctx, time.Second)
			}
			return err
		})
	}()
	synctest.Wait()
	return ended
}

func nothing(context.Context) error { return nil }

func TestWhichWorkGivesWay(t *testing.T) {
	tests := []struct {
		first, second       Kind
		waits               time.Duration
		firstErr, secondErr error
	}{
		{first: Order, second: Pause, firstErr: ErrInterrupted},
		{first: LostReplica, second: Pause},
		{first: Order, second: Resume},
		{first: Trim, second: Resume, waits: time.Minute},
		{first: Switchover, second: Promotion, firstErr: ErrInterrupted},
		{first: Replica, second: Promotion, waits: time.Minute},
		{first: Order, second: FailedDisk, waits: time.Second},
		{first: Upkeep, second: LostReplica, firstErr: ErrInterrupted},
		{first: Order, second: Switchover, waits: time.Minute},
		{first: LostReplica, second: Rollback, firstErr: ErrInterrupted},
		{first: NewProcess, second: Rollback, firstErr: ErrInterrupted},
		{first: Trim, second: Rollback, firstErr: ErrInterrupted},
		{first: Order, second: Group},
		{first: Order, second: Upkeep, waits: time.Second, secondErr: ErrBusy},
	}
	for _, tt := range tests {
		synctest.Test(t, func(t *testing.T) {
			p, began := NewPool(nil), time.Now()
			first := occupy(t.Context(), p, tt.first)
			err := errors.Join(p.Do(t.Context(), "another", tt.second, nothing), p.Do(t.Context(), "u", tt.second, nothing))
			if waited := time.Since(began); waited != tt.waits || !errors.Is(err, tt.secondErr) {
				t.Errorf("%v after %v: got %v after %v, want %v after %v", tt.second, tt.first, err, waited, tt.secondErr, tt.waits)
			}
			if err := <-first; !errors.Is(err, tt.firstErr) {
				t.Errorf("%v before %v: got %v, want %v", tt.first, tt.second, err, tt.firstErr)
			}
		})
	}
}

// A peer that repeats its request fills only its own part of the queue.
func TestUrgentWorkGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := NewPool(nil), time.Now()
		for range queuedMax {
			occupy(t.Context(), p, Replica)
		}
		if err := p.Do(t.Context(), "u", Replica, nothing); !errors.Is(err, ErrBusy) {
			t.Errorf("one request too many: got %v, want %v", err, ErrBusy)
		}
		if err := p.Do(t.Context(), "u", Promotion, nothing); err != nil || time.Since(began) != time.Minute {
			t.Errorf("got %v after %v, want it to follow the first request", err, time.Since(began))
		}
	})
}

func TestTryNeitherWaitsNorInterrupts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(nil)
		order := occupy(t.Context(), p, Order)
		if err := errors.Join(p.Try(t.Context(), "u", Promotion, func(context.Context) error { return errors.New("it has begun") }), <-order); err != nil {
			t.Error(err)
		}
	})
}

func TestAContextOwnsOneGuestUntilItsTurnEnds(t *testing.T) {
	p := NewPool(nil)
	var owns func(uuid string) bool
	err := p.Do(t.Context(), "u", Switchover, func(ctx context.Context) error {
		if owns = func(uuid string) bool { return p.Owns(ctx, uuid) }; !owns("u") || owns("another") {
			t.Errorf("it owns its guest: %v, and another: %v", owns("u"), owns("another"))
		}
		return p.Do(ctx, "u", Replica, nothing)
	})
	if err != nil || owns("u") {
		t.Errorf("got %v, and it still owns the guest: %v", err, owns("u"))
	}
}
