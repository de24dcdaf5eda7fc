package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// This file decides what happens to a guest that could not move before its host shut down. Such a guest is "left behind". Most
// shutdowns are reboots, after which the host starts the guest again, so the leader waits for the host before it fails the guest
// over. DESIGN.md has the rules under "A host that shuts down".

// IsDownWithHost reports whether the guest has stopped with its host, and has a required replica to which it can be failed over.
func (a *Assessment) IsDownWithHost() bool { return a.TargetIsRequired() && a.hasStoppedWithHost() }

// CountsAsDownWithHost is like IsDownWithHost, but includes a guest that has no current replica. That guest was not stopped on
// purpose either, although it can only wait for its host.
func (a *Assessment) CountsAsDownWithHost() bool {
	return a.IsDownWithHost() || a.target == nil && a.hasStoppedWithHost()
}

// hasStoppedWithHost reports whether the guest was left behind by a host that has completed its shutdown. It is false if the host
// failed while the guest and the agent were still running, because such a guest is failed over at once.
func (a *Assessment) hasStoppedWithHost() bool {
	lastKnown := &a.record.LastKnown
	if !lastKnown.LeftBehind || lastKnown.Host != a.primaryHost || a.record.StoppedWithAll {
		return false
	}
	if !a.hostIsUnreachable() {
		return false
	}
	hv := a.view.Host(a.primaryHost)
	return lastKnown.Stopped.IsOff() || hv != nil && hv.Left
}

// HostReturnWait returns how much longer the leader waits for the host that has left the guest behind, or zero if it does not wait.
// The time starts again with each leader and after each pause, because all hosts may then be booting after a power outage.
func (a *Assessment) HostReturnWait() time.Duration {
	if !a.IsDownWithHost() || a.hostIsFenced() {
		return 0
	}
	return max(0, leader.HostReturnTimeout-min(a.hostSilence(), a.now.Sub(a.state.PausedAt)))
}

// withHostReturnWait delays the failover of a guest that was left behind.
func (a *Assessment) withHostReturnWait(verdict Verdict) Verdict {
	wait := a.HostReturnWait()
	if wait == 0 {
		return verdict
	}
	if verdict.ForceReason.IsZero() {
		verdict.Wait = wait
	}
	verdict.ForceReason = ft.JoinReasons("; ", verdict.ForceReason, reasons.MayBeRebooting.With(a.primaryHost))
	return verdict
}

// upTimeTolerated returns how long the guest's host may have been up without heartbeats or reports before the replica is
// distrusted. A host that shuts down stays up after its agent has stopped, but systemd then starts no guest. That no longer holds
// once the host responds after it has been silent, because it has booted again.
func (a *Assessment) upTimeTolerated() time.Duration {
	hasBooted := a.kernelAnswers() && a.state.Probes[a.primaryHost].UnansweredAt.After(a.lastReport())
	if a.record.LastKnown.LeftBehind && !hasBooted {
		return leader.ShutdownDurationMax
	}
	return unwatchedMax
}
