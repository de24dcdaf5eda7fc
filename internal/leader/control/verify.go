package control

import (
	"context"
	"maps"
	"sync"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/verify"
)

// This file passes two checks of a replica on to the hosts. A verification compares the replica with the guest's disks, and
// repairs any differences. A test boot starts a guest from the replica, without disturbing the running guest.

// VerificationHosts sends the requests for verifications and test boots to the hosts.
type VerificationHosts interface {
	Verify(ctx context.Context, at ft.HostID, o wire.VerifyOrder) (ft.Verification, error)
	TestBoot(ctx context.Context, at ft.HostID, o wire.TestBootOrder) (wire.TestBoot, error)
}

// recentVerifications remembers the verifications that operators have just started, until their hosts have reported them.
type recentVerifications struct {
	mu sync.Mutex // mu is held for a whole request, so that two requests cannot both find a host idle.
	// beganAt maps a pair's name to when its verification began.
	beganAt map[string]time.Time
}

// isUnreported reports whether an operator has just started a verification of a pair that the view does not show yet.
func (b *recentVerifications) isUnreported(v *ft.View, pair string) bool {
	began, ok := b.beganAt[pair]
	if !ok || time.Since(began) > leader.OrderTimeout {
		return false
	}
	protection := v.ProtectedPair(pair).Protection
	shows := func(verification *ft.Verification) bool {
		return verification != nil && !verification.Began.Before(began)
	}
	return !shows(protection.Verified) && !shows(protection.Verifying)
}

// Verify tells a mirrored guest's host to start a verification of a replica, or with r.Stop to end it. It returns the
// verification without waiting for it. The status shows its progress and result.
func (b API) Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	l, err := b.leading()
	if err != nil {
		return ft.Verification{}, err
	}
	recent := &l.verifications
	recent.mu.Lock()
	defer recent.mu.Unlock()
	v := l.View()
	if ft.PairByName(v.Snapshot.Pairs, r.Pair) == nil {
		return ft.Verification{}, lookup.NoPair(&v, r.Pair)
	}
	action, refusal := verify.Now(time.Now(), &v, r, func(pair string) bool { return recent.isUnreported(&v, pair) })
	if refusal != nil {
		return ft.Verification{}, refusal
	}
	if err := api.StopDryRun(ctx); err != nil {
		return ft.Verification{}, err
	}
	action.Order.Stop = r.Stop
	verification, err := l.peers.Verify(ctx, action.At, action.Order)
	if err != nil {
		return verification, forbiddenAsTemporary(err)
	}
	// The generation is the number that identifies a replica.
	if r.Replica != "" && !r.Stop && verification.Generation != action.Order.Generation {
		return ft.Verification{}, reasons.OtherReplicaBeingVerified.With(v.Snapshot.Called(r.Pair)).Refusal(ft.RefusedBusy)
	}
	if recent.beganAt == nil {
		recent.beganAt = map[string]time.Time{}
	}
	maps.DeleteFunc(recent.beganAt, func(_ string, began time.Time) bool { return time.Since(began) > leader.OrderTimeout })
	recent.beganAt[r.Pair] = verification.Began
	l.log.Info().Str("pair", r.Pair).Str("by", r.By).Str("reason", r.Reason).Bool("stop", r.Stop).Msg("verification requested")
	return verification, nil
}

// forbiddenAsTemporary turns a "forbidden" answer into a temporary fault, so that the client retries. An agent gives that answer
// until it has learned who leads, for example just after its restart.
func forbiddenAsTemporary(err error) error {
	if ft.HasCode(err, ft.FaultForbidden) {
		return reasons.HostDoesNotKnowLeader.With(err).Fault(ft.FaultUnavailable).Unapplied()
	}
	return err
}

// StartTestBoot tells the host of a mirrored guest's replica to start a test boot, or to end it.
func (b API) StartTestBoot(ctx context.Context, r wire.TestBootRequest) (wire.TestBoot, error) {
	l, err := b.leading()
	if err != nil {
		return wire.TestBoot{}, err
	}
	if r.WaitS < 0 || r.WaitS > int64(wire.TestBootMax/time.Second) {
		return wire.TestBoot{}, lookup.BadInput("wait %d s for a test boot: want at most %v", r.WaitS, wire.TestBootMax)
	}
	v := l.View()
	if ft.PairByName(v.Snapshot.Pairs, r.Pair) == nil {
		return wire.TestBoot{}, lookup.NoPair(&v, r.Pair)
	}
	at, ref, refusal := verify.Bootable(&v, r.Pair, r.Replica)
	if refusal != nil {
		return wire.TestBoot{}, refusal
	}
	if err := api.StopDryRun(ctx); err != nil {
		return wire.TestBoot{}, err
	}
	boot, err := l.peers.TestBoot(ctx, at, wire.TestBootOrder{SecondaryRef: ref, Wait: time.Duration(r.WaitS) * time.Second})
	if err != nil {
		return boot, forbiddenAsTemporary(err)
	}
	l.log.Info().Str("pair", r.Pair).Str("by", r.By).Str("reason", r.Reason).Int64("wait_s", r.WaitS).Msg("test boot requested")
	return boot, nil
}

// TestBootOn returns the latest test boot on a host.
func (b API) TestBootOn(ctx context.Context, h ft.HostID) (wire.TestBoot, error) {
	l, err := b.leading()
	if err != nil {
		return wire.TestBoot{}, err
	}
	lead := l.Leadership()
	return l.peers.TestBoot(ctx, h, wire.TestBootOrder{SecondaryRef: wire.SecondaryRef{Term: lead.Term, By: b.Host}})
}
