package disk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// This file has the step that compares replicas. The hosts do the work, and each host takes part in one verification at a time, so the
// step begins the verifications as their hosts become free, and follows them in the status.

const (
	// verificationLostTimeout is how long a running verification may be missing from the status before it counts as lost. Every
	// host reports several times within this period.
	verificationLostTimeout = 20 * time.Second
	// AgentRestartTimeout is how long a verification or a test boot waits for an agent that may be restarting.
	AgentRestartTimeout = 10 * time.Second
	// requestInterval is the shortest time between two requests for one verification.
	requestInterval = 500 * time.Millisecond
)

// Verified is the outcome of the verification of one replica.
type Verified struct {
	Guest string `json:"guest"` // the guest's name in libvirt
	Pair  string `json:"pair"`  // the pair's name
	// The host of the replica. A guest with several replicas is listed once for each. It is omitted if the guest has only one.
	Replica ft.HostID `json:"replica,omitempty"`
	// The verification. It is omitted if none has begun.
	Verification *ft.Verification `json:"verification,omitempty"`
	Refused      string           `json:"refused,omitempty"` // a sentence that says why the verification could not begin

	guest          operation.Guest
	err            error     // err is the refusal.
	firstRequestAt time.Time // firstRequestAt is the time of the first request since the hosts were last busy.
	lastRequestAt  time.Time
	lastSeenAt     time.Time // lastSeenAt is when the status last showed the verification.
	shownPercent   int       // shownPercent is the progress that was last shown to the operator.
	isRecorded     bool      // isRecorded is true once the operation's result for the guest has been set.
}

// Called returns the guest's name, followed by the replica's host if the guest has several replicas.
func (v *Verified) Called() string {
	if v.Replica == "" {
		return v.Guest
	}
	return v.Guest + " (" + string(v.Replica) + ")"
}

func (v *Verified) describe() string {
	switch {
	case v.Verification != nil:
		return v.Called() + ": " + v.Verification.Result()
	case v.err != nil:
		return v.Called() + " was not verified: " + v.Refused
	}
	return v.Called() + " was not verified"
}

// isPending reports whether the verification has neither begun nor been refused.
func (v *Verified) isPending() bool { return v.Verification == nil && v.err == nil }

func (v *Verified) isRunning() bool { return v.Verification.Running() }

func (v *Verified) isIncomplete() bool { return !v.Verification.Complete() }

func (v *Verified) isOpen() bool { return v.isPending() || v.isRunning() }

// IsAgentUnavailable reports whether a request has failed because an agent is not responding, or has not reported its guest yet.
func IsAgentUnavailable(err error) bool {
	if refusal, ok := errors.AsType[*ft.Refusal](err); ok {
		return refusal.Code == ft.RefusedUnreachable
	}
	return ft.HasCode(err, ft.FaultUnavailable)
}

// compare runs the verifications until all have ended. After a cancellation, it only follows those that have begun.
func (g *Verify) compare(ctx context.Context, l Leader, r *operation.Run) error {
	r.IfInterrupted("interrupted: verifications already started will continue", "run ftctl verify GUEST --stop to stop one")
	_, err := r.AwaitWork(ctx, operation.NoLimit, func() bool {
		g.adopt(&r.State)
		pairs := r.Status.PairsByName()
		for _, v := range g.all {
			if v.isRunning() {
				v.follow(r.Log, pairs[v.Pair])
			}
		}
		g.beginOnFreeHosts(ctx, l, r, pairs)
		for _, v := range g.all {
			if !v.isRecorded && !slices.ContainsFunc(g.byGuest[v.Pair], (*Verified).isOpen) {
				g.record(r, v.Pair)
			}
		}
		if r.Cancel != nil {
			return !slices.ContainsFunc(g.all, (*Verified).isRunning)
		}
		return !slices.ContainsFunc(g.all, (*Verified).isOpen)
	})
	return err
}

// adopt takes the verifications that an earlier leader has begun for the operation from the status, so that no disk is read twice.
func (g *Verify) adopt(s *operation.State) {
	if !s.IsResumed {
		return
	}
	pairs := s.Status.PairsByName()
	for _, v := range g.all {
		for _, shown := range verificationsOf(pairs[v.Pair]) {
			isOfReplica := v.Replica == "" || v.Replica == shown.Replica
			if v.isPending() && isOfReplica && !shown.Began.Before(s.At) {
				v.Verification, v.lastSeenAt = new(*shown), time.Now()
			}
		}
	}
}

// verificationsOf returns the verifications that the status shows for a pair, the current one first. p may be nil.
func verificationsOf(p *overview.PairStatus) []*ft.Verification {
	if p == nil || p.Protection == nil {
		return nil
	}
	ended := []*ft.Verification{p.Protection.Verified}
	for _, replica := range p.Protection.Replicas {
		ended = append(ended, replica.Verified)
	}
	// One of these that is still running may be a stale record in the cluster state.
	all := slices.Insert(slices.DeleteFunc(ended, (*ft.Verification).Running), 0, p.Protection.Verifying)
	return slices.DeleteFunc(all, func(v *ft.Verification) bool { return v == nil })
}

// follow updates a running verification from the status of its pair, and shows its progress in steps of at least 10%.
func (v *Verified) follow(log operation.Log, p *overview.PairStatus) {
	shown := verificationsOf(p)
	switch i := slices.IndexFunc(shown, func(other *ft.Verification) bool { return other.Began.Equal(v.Verification.Began) }); {
	case i >= 0:
		v.Verification, v.lastSeenAt = new(*shown[i]), time.Now()
	case time.Since(v.lastSeenAt) > verificationLostTimeout:
		v.Verification.Ended = time.Now()
		v.Verification.Error = "the guest has moved to another host, or its host or its agent was lost"
	}
	if percent := v.Verification.Percent(); v.isRunning() && percent >= v.shownPercent+10 {
		v.shownPercent = percent
		log.Note(v.Called(), fmt.Sprintf("%d%% compared", percent))
	}
}

// beginOnFreeHosts begins each pending verification whose hosts are free, as far as the status shows. The leader refuses one whose hosts
// are verifying a guest that the operation does not claim.
func (g *Verify) beginOnFreeHosts(ctx context.Context, l Leader, r *operation.Run, pairs map[string]*overview.PairStatus) {
	verifying := map[ft.HostID]string{} // verifying has the pair that each busy host is verifying.
	markBusy := func(pair string) {
		for _, h := range hostsOf(pairs[pair]) {
			verifying[h] = pair
		}
	}
	for name, p := range pairs {
		if IsBeingVerified(*p) || slices.ContainsFunc(g.byGuest[name], (*Verified).isRunning) {
			markBusy(name)
		}
	}
	for _, v := range g.all {
		if !v.isPending() || slices.ContainsFunc(g.byGuest[v.Pair], (*Verified).isRunning) {
			continue
		}
		isBusy := slices.ContainsFunc(hostsOf(pairs[v.Pair]), func(h ft.HostID) bool { return verifying[h] != "" && verifying[h] != v.Pair })
		if isBusy || time.Since(v.lastRequestAt) < requestInterval || !r.MayBegin(v.guest) {
			continue
		}
		g.begin(ctx, l, r, v)
		if v.isRunning() {
			markBusy(v.Pair)
		}
	}
}

// begin sends the request for a verification. The verification stays pending if the request is worth repeating.
func (g *Verify) begin(ctx context.Context, l Leader, r *operation.Run, v *Verified) {
	v.lastRequestAt = time.Now()
	if v.firstRequestAt.IsZero() {
		v.firstRequestAt = v.lastRequestAt
	}
	switch started, err := l.Verify(ctx, g.request(&r.State, v)); {
	case err == nil:
		v.Verification, v.lastSeenAt = &started, time.Now()
		if v.Replica == "" {
			r.Say("Comparing %s with its replica", v.Guest)
		} else {
			r.Say("Comparing %s with its replica on %s", v.Guest, v.Replica)
		}
	case operation.IsBusy(err): // This wait has no time limit.
		v.firstRequestAt = time.Time{}
	case ctx.Err() != nil: // The next leader continues.
	case IsAgentUnavailable(err) && time.Since(v.firstRequestAt) < AgentRestartTimeout:
	default:
		v.err, v.Refused = err, err.Error()
	}
}

// stopRunning ends the verifications that the operation is following.
func (g *Verify) stopRunning(ctx context.Context, l Leader, r *operation.Run) error {
	var errs []error
	for _, v := range g.all {
		if !v.isRunning() {
			continue
		}
		stopped, err := l.Verify(ctx, wire.VerifyRequest{Pair: v.Pair, Replica: v.Replica, Stop: true, By: r.By, Reason: r.Reason})
		if err == nil && stopped.Began.Equal(v.Verification.Began) {
			v.Verification = &stopped
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// IsBeingVerified reports whether a verification of a guest is running.
func IsBeingVerified(p overview.PairStatus) bool {
	return p.Protection != nil && p.Protection.Verifying.Running()
}

// hostsOf returns the hosts of all instances of a pair. p may be nil.
func hostsOf(p *overview.PairStatus) []ft.HostID {
	if p == nil {
		return nil
	}
	hosts := summary.SetOf(p).Hosts()
	if p.Primary != nil {
		hosts = append(hosts, p.Primary.Host)
	}
	return hosts
}
