package latch

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// Outdate makes sure that these replicas of one guest are never promoted: by the ledger, or else by the word of each one's host. It
// releases those that are latched. They are sorted by generation.
func (l *Latches) Outdate(ctx context.Context, all []Replica) error {
	err := l.askLedger(ctx, all[len(all)-1], callTimeout)
	if err == nil || errors.Is(err, ErrTakenOver) {
		return err
	}
	errs := make([]error, len(all))
	work := make([]func(context.Context), len(all))
	for i, h := range all {
		work[i] = func(ctx context.Context) {
			if errs[i] = l.askHost(ctx, h); refusal(errs[i]) == ft.RefusedNotSecondary {
				errs[i] = fmt.Errorf("%w: %w", ErrTakenOver, errs[i])
			}
		}
	}
	clock.All(ctx, work)
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("no leader answers, and the replica has not resigned: %w", err)
	}
	for _, h := range all {
		l.without(ctx, h)
	}
	return nil
}

// Override is Outdate for an operator, who takes the risk if nobody answers: then forced is true. It still fails with ErrTakenOver.
func (l *Latches) Override(ctx context.Context, all []Replica) (forced bool, err error) {
	if err = l.Outdate(ctx, all); err == nil || errors.Is(err, ErrTakenOver) || ctx.Err() != nil {
		return false, err
	}
	leader := settled
	if l.with(all[0].UUID, func(g *guest) { leader = g.leader }); leader >= switching {
		return false, ErrTakenOver
	}
	for _, h := range all {
		l.without(ctx, h)
	}
	return true, nil
}
