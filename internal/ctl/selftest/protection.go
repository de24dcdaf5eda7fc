package selftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/power"
)

// This file has the requests with which a round of the self-test protects its test guest and fails it over, and the waits for
// their results. The waits poll with await, which repeats a check for as long as it returns a notYet error.

// leaderRetryTimeout is how long the test lets the leader retry after an attempt to create the replica has failed. The leader
// itself would retry forever.
const leaderRetryTimeout = 15 * time.Second

// awaitStatus polls the status until check returns nil or a permanent error. check receives the test guest and its pair, which
// may be nil.
func (r *round) awaitStatus(ctx context.Context, check func(overview.GuestStatus, *overview.PairStatus) error) error {
	return await(ctx, responseTimeout, func() error {
		s, err := r.cluster.Status(ctx)
		if err != nil {
			return err
		}
		for _, g := range s.Guests {
			if g.UUID == r.uuid {
				return check(g, operation.PairOf(s, r.name))
			}
		}
		return notYet{fmt.Errorf("%s has not reported the test guest to the leader", r.primaryHost)}
	})
}

// beginProtection makes the test guest the primary of a pair. This is the first of the two requests of ftctl protect.
func (r *round) beginProtection(ctx context.Context) error {
	if err := r.awaitStatus(ctx, func(overview.GuestStatus, *overview.PairStatus) error { return nil }); err != nil {
		return err
	}
	request := wire.ProtectRequest{Guest: r.name, Kind: ft.MechanismMirror, Host: r.primaryHost, To: r.standbyHost, By: r.o.By}
	return await(ctx, responseTimeout, func() error {
		// Wait for the response even after Ctrl-C, so that the removal cannot overtake this request.
		_, err := r.cluster.Protect(context.WithoutCancel(ctx), request)
		return err
	})
}

// getReplica requests a replica on the standby host, and waits until the guest is protected. This is the second request of
// ftctl protect.
func (r *round) getReplica(ctx context.Context) error {
	request := wire.WantReplicas{Specs: []ft.ReplicaSpec{{Pair: r.name, Count: 1, Host: r.standbyHost, HostRequired: true}}, By: r.o.By}
	err := await(ctx, responseTimeout, func() error {
		_, err := r.cluster.WantReplicas(ctx, request)
		if ft.CauseOf(err) != "" {
			return notYet{err}
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := r.awaitRequest(ctx); err != nil {
		return err
	}
	_, err = r.awaitProtected(ctx)
	return err
}

// awaitRequest waits until the leader has created the replica. It gives up when the request is closed, or has been failing for
// leaderRetryTimeout.
func (r *round) awaitRequest(ctx context.Context) error {
	lastHealthy := time.Now() // lastHealthy is the last time at which the request had no error.
	return await(ctx, stepTimeout, func() error {
		all, err := r.cluster.ReplicaProgress(ctx, wire.ReplicaQuery{Pairs: []string{r.name}})
		if err != nil {
			return err
		}
		p := all[0]
		if p.State == ft.RequestMet {
			return nil
		}
		if p.Code == "" {
			lastHealthy = time.Now()
		}
		if p.Open() && time.Since(lastHealthy) < leaderRetryTimeout {
			return notYet{fmt.Errorf("the test guest has no replica yet; %s", cmp.Or(p.Waits, p.Why, "the initial sync has not finished"))}
		}
		return &finding{code: cmp.Or(p.Code, ft.RefusedDestination), cause: p.Why, remedy: p.Remedy}
	})
}

// awaitProtected waits until the status shows the guest as protected, with the guest and its replica on the expected hosts.
func (r *round) awaitProtected(ctx context.Context) (pair overview.PairStatus, err error) {
	err = r.awaitStatus(ctx, func(g overview.GuestStatus, p *overview.PairStatus) error {
		switch {
		case p == nil || !g.IsReplicated():
			return notYet{fmt.Errorf("the test guest is not protected; %s", cmp.Or(g.Reason, string(g.Protection)))}
		case g.Host != r.primaryHost || g.Replica != r.standbyHost:
			return notYet{fmt.Errorf("the test guest is on %s with its replica on %s, which is not where the test placed them", g.Host, g.Replica)}
		}
		pair = *p
		r.Method = cmp.Or(r.Method, g.Method)
		return nil
	})
	return pair, err
}

// awaitLoss waits until the leader has noticed that the replica is lost. generation is the number of that replica. A replica
// that replaces it has a higher one.
func (r *round) awaitLoss(ctx context.Context, generation int) error {
	return r.awaitStatus(ctx, func(_ overview.GuestStatus, p *overview.PairStatus) error {
		if p == nil || p.Protection == nil {
			return errors.New("the test guest was unprotected by another command")
		}
		if p.Protection.State == ft.ProtectionUnprotected || p.Protection.Generation > generation {
			return nil
		}
		return notYet{errors.New("the leader has not noticed that the replica is lost")}
	})
}

// orderFailover does what ftctl failover does. It retries refusals, because the leader refuses until it is sure that the guest
// has stopped.
func (r *round) orderFailover(ctx context.Context, force bool) error {
	return await(ctx, responseTimeout, func() error {
		err := r.reach(ctx, &power.Failover{Scope: r.scope(), From: []ft.HostID{""}, Force: force})
		if ft.HasCode(err, ft.FaultRefused) {
			return notYet{err}
		}
		return blame(r.standbyHost, err)
	})
}
