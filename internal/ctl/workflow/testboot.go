package workflow

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// TestBoot boots a throw-away guest from a replica of a pair, and returns when that is removed. An interrupt ends it.
func (r *Runner) TestBoot(ctx context.Context, pair string, replica ft.HostID, wait time.Duration, reason string) (wire.TestBoot, error) {
	request := wire.TestBootRequest{Pair: pair, Replica: replica, WaitS: int64(wait / time.Second), By: r.By, Reason: reason}
	is, err := retry(ctx, pollFast, agentReturnsWithin, agentIsAway, func() (wire.TestBoot, error) { return r.Cluster.StartTestBoot(ctx, request) })
	if err == nil {
		r.Report.Say("%s boots on %s, for at most %v", is.Domain, is.Host, wait)
	}
	for host := is.Host; err == nil && is.Result == wire.TestBootRunning; {
		if err = clock.Sleep(ctx, pollFast); err == nil {
			is, err = retry(ctx, pollSlow, pairWithin, transient, func() (wire.TestBoot, error) { return r.Cluster.TestBootOn(ctx, host) })
		}
	}
	switch {
	case interrupted(ctx):
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pollSlow)
		defer cancel()
		request.WaitS = 0
		_, _ = r.Cluster.StartTestBoot(ctx, request) // otherwise it ends after its time
		return is, exit.New(exit.Interrupted, "interrupted: the test guest is removed", "")
	case err == nil && is.Pair != pair:
		return is, exit.New(exit.Failed, "the result is lost: "+string(is.Host)+" has begun another test boot", "")
	}
	return is, err
}
