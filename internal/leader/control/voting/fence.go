package voting

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/fencing"
)

// FenceHost powers a host off, and returns the device that did it. It tries this host's own fence devices first, and then asks
// each of the other live voters to try theirs.
func (b VoterAPI) FenceHost(ctx context.Context, h ft.HostID) (by string, err error) {
	if by, err = b.PowerOff(ctx, h); err == nil {
		return by, nil
	}
	errs := []error{err}
	for _, voter := range b.VoterHosts() {
		canHelp := voter != h && voter != b.Host && b.IsAlive(voter)
		if !canHelp || ctx.Err() != nil {
			continue
		}
		if by, err = b.fenceThrough(ctx, voter, h); err == nil {
			return fmt.Sprintf("%s, asked by %s,", by, voter), nil
		}
		errs = append(errs, fmt.Errorf("asked by %s: %w", voter, err))
	}
	return "", errors.Join(errs...)
}

// fenceThrough orders another voter to power off the host h, and polls until that has succeeded or failed.
func (b VoterAPI) fenceThrough(ctx context.Context, voter, h ft.HostID) (by string, err error) {
	term := b.core.Term()
	o := wire.FenceOrder{ID: fmt.Sprintf("%d/%d", term, time.Now().UnixNano()), Host: h, Term: term, By: b.Host}
	tick := time.NewTicker(fencing.FencePollInterval)
	defer tick.Stop()
	for {
		outcome, err := b.peers.To(voter).RunFence(ctx, o)
		switch {
		case err != nil:
			return "", err
		case outcome.Phase == ft.FenceOff:
			return outcome.Detail, nil
		case outcome.Phase != ft.FenceRunning:
			return "", errors.New(outcome.Detail)
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-tick.C:
		}
	}
}
