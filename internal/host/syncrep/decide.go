package syncrep

import (
	"cmp"
	"fmt"
	"time"

	"ftagent/internal/base/enum"
	"ftagent/internal/ft"
	"ftagent/internal/relay"
)

// This file decides, without any I/O, what the agent of a guest's host does about each required replica. A replica is "required"
// while the relay acknowledges none of the guest's writes until that replica has them, so a lost one blocks the guest.
//
// To unblock the guest, the replica is first marked as outdated, which guarantees that no failover will use it. Either the
// leader records that in the ledger (the cluster state), or the replica's own host does. Only then is the replica "dropped": the
// relay stops waiting for it. Each heartbeat that the replica answers also renews the guest's lease, its time-limited right to
// run. Monitor.plan calls decide after each poll of the relay.

// replica is the state of one required replica: what the relay has last said about it, and what this agent has found out.
type replica struct {
	relay.Replica
	// tolerance is how long the replica may fail to answer before it counts as lost, and also sets the length of the lease. It
	// is this host's setting, but no longer than the replica's host has promised to wait before a takeover.
	tolerance ft.Tolerance
	// activePromise is the promise of the replica's host from which tolerance is derived. newestPromise is the last one that
	// was received; it becomes active when the replica answers a later heartbeat. See promise.go.
	activePromise, newestPromise promise
	silentFor                    time.Duration // how long the replica has answered no heartbeat; 0 while it answers
	// relayHeartbeatAt is when the relay sent the newest heartbeat that was answered. If none was, it is when the relay
	// started.
	relayHeartbeatAt time.Time
	// leaseRenewedAt is when the newest answered heartbeat was sent, by the relay or by this agent. It is zero if none is
	// known.
	leaseRenewedAt time.Time
	// excusedUntil is the time before which missing answers do not count against the replica, because it had no chance to
	// answer.
	excusedUntil      time.Time
	disconnectedSince time.Time // zero while the relay is connected to the replica
	// reopenFailsSince is when the first of the attempts to reconnect began that have failed in a row. An attempt on which the
	// replica's host is still working has not failed. It is zero if there is no such attempt.
	reopenFailsSince time.Time
	unwantedReason   string // if not empty, why the replica must be dropped even if it is healthy
	becamePrimary    bool   // its host says that it is not a secondary any more, as after a switchover
	// bypassedAt is when the lease ended because the guest's writes stopped going through the relay, as after a failed mirror
	// job. It is zero if that has not happened.
	bypassedAt time.Time
	lostReason string // why the replica counted as lost at the last decision; empty if it did not
	// inquiredAt is when the ledger was last asked about an unanswered request to outdate the replica. It is zero if there was
	// no such request.
	inquiredAt time.Time
	// isOutdated is true if the replica will never be promoted, or if an operator has accepted that risk. Only then may it be
	// dropped.
	isOutdated bool
	// isSelfOutdated is true if the replica has answered that it has declared itself outdated.
	isSelfOutdated bool
}

// update applies the relay's latest report about the replica. polledAt is when the relay was asked for that report.
// relayStalled is true if the relay had not answered for a while before that.
func (r *replica) update(report relay.Replica, polledAt time.Time, relayStalled bool) {
	isFirstReport := r.Generation == 0 // r is still the zero value
	if relayStalled || isFirstReport && report.Disconnected {
		r.excusedUntil = polledAt
	}
	// While the replica was disconnected, its agent answered the heartbeats instead. Do not count that time against the
	// replica, because the first heartbeat on a new connection may still be on its way.
	if r.Disconnected {
		r.excusedUntil = latest(r.excusedUntil, r.leaseRenewedAt)
	}
	if !report.Disconnected {
		r.disconnectedSince, r.reopenFailsSince = time.Time{}, time.Time{}
	} else if r.disconnectedSince.IsZero() {
		r.disconnectedSince = polledAt
	}
	r.Replica = report
	r.relayHeartbeatAt = polledAt.Add(-report.HeartbeatAge)
	if report.Answered {
		r.recordHeartbeat(r.relayHeartbeatAt)
	}
}

// leaseEnd returns when the guest's lease ends, unless this replica answers another heartbeat. If no answered heartbeat is
// known, it returns the latest possible end.
func (r *replica) leaseEnd() time.Time {
	return cmp.Or(r.bypassedAt, cmp.Or(r.leaseRenewedAt, r.relayHeartbeatAt).Add(r.tolerance.Lease()))
}

// needsHeartbeat reports whether this agent has to send a heartbeat itself, because the relay's heartbeats are not answered.
func (r *replica) needsHeartbeat(now time.Time) bool { return now.Sub(r.leaseRenewedAt) >= renewAfter }

// inquireEvery is how often the ledger is asked again about an unanswered request, which may reach the ledger at any later
// time.
const inquireEvery = 30 * time.Second

// needsInquiry reports whether it is time to ask the ledger again whether an unanswered request has outdated the replica.
func (r *replica) needsInquiry(now time.Time) bool {
	return !r.inquiredAt.IsZero() && now.Sub(r.inquiredAt) >= inquireEvery
}

// leaderResult is the result of the last request to the leader to outdate a replica of a guest. The code compares values, so
// their order matters.
type leaderResult uint8

const (
	resultSettled    leaderResult = iota // there was no request, or it was granted
	resultUnanswered                     // no leader has answered, but the request may have reached the ledger
	resultSwitching                      // resultRefused because of a switchover; the replica may still declare itself outdated
	resultRefused                        // refused because a failover is under way, or has taken place
)

// step is what to do about a replica.
type step uint8

const (
	stepNone        step = iota
	stepReopen           // have the replica's exports reopened, and reconnect
	stepInquire          // ask whether an unanswered request has outdated the replica after all
	stepAskLeader        // ask the leader to outdate the replica
	stepOutdateSelf      // ask the leader, and also ask the replica to declare itself outdated
	stepDrop             // let the guest write without the replica
)

// stepNames has the names of the steps, in the order of the constants above.
var stepNames = enum.Names{"none", "reopen", "inquire", "ledger", "resign", "release"}

func (s step) String() string { return stepNames.Text(int(s)) }

// decide returns the next step for a required replica of a running guest. lostReason is why the replica counts as lost, or
// empty. polledAt is when the relay was last asked.
//
// The invariant is that stepDrop is returned only for an outdated replica, so a replica that can take over has every
// acknowledged write. A replica is "sole" if the guest's own disk has failed, so that only the replica has the current data. A
// sole replica is never given up.
func decide(r *replica, lastRequest leaderResult, polledAt time.Time) (s step, lostReason string) {
	lostReason = r.diagnoseLoss(polledAt)
	switch {
	case r.Sole && r.Disconnected && r.FailureReason == "":
		return stepReopen, lostReason
	case r.Sole:
		return stepNone, lostReason
	case r.isOutdated:
		return stepDrop, lostReason
	case lostReason != "" && (lastRequest == resultUnanswered || lastRequest == resultSwitching):
		return stepOutdateSelf, lostReason
	case lostReason != "":
		return stepAskLeader, lostReason
	case r.Disconnected:
		return stepReopen, ""
	case lastRequest == resultUnanswered, lastRequest == resultSettled && r.needsInquiry(polledAt):
		return stepInquire, ""
	}
	return stepNone, ""
}

// diagnoseLoss returns why a replica counts as lost, or an empty string if it does not. polledAt is when the relay was last
// asked.
func (r *replica) diagnoseLoss(polledAt time.Time) string {
	lastAnswerAt := r.relayHeartbeatAt
	if r.Disconnected { // its process may be restarting, so the answers of its agent count too
		lastAnswerAt = latest(lastAnswerAt, r.leaseRenewedAt)
	}
	switch silentFor := polledAt.Sub(lastAnswerAt); {
	case r.unwantedReason != "":
		return r.unwantedReason
	case r.FailureReason != "":
		return fmt.Sprintf("its replica on %s reported a write error: %s", r.Host, r.FailureReason)
	case silentFor >= r.tolerance.HeartbeatTimeout() && polledAt.Sub(r.excusedUntil) >= r.tolerance.HeartbeatTimeout():
		return fmt.Sprintf("its replica on %s does not answer", r.Host)
	case !r.reopenFailsSince.IsZero() && polledAt.Sub(r.reopenFailsSince) >= r.tolerance.StallTimeout():
		return fmt.Sprintf("its replica on %s has been disconnected for %v", r.Host, r.tolerance.StallTimeout())
	case r.Disconnected && polledAt.Sub(r.disconnectedSince) >= restartMax+r.tolerance.Extra():
		return fmt.Sprintf("its replica on %s has been disconnected for %v", r.Host, restartMax+r.tolerance.Extra())
	case r.StalledFor >= r.tolerance.StallTimeout():
		return fmt.Sprintf("its replica on %s has not confirmed a write for %v", r.Host, r.tolerance.StallTimeout())
	}
	return ""
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
