package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// This file decides what happens to a guest that could not move before its host shut down. Such a guest is "left behind". Most
// shutdowns are reboots, after which the host starts the guest again, so the leader waits for the host before it fails the guest
// over. DESIGN.md has the rules under "A host that shuts down".

const (
	// hostReturnTimeout is how long a host that has shut down may stay offline before the guests that it has left behind are
	// failed over. It is long enough for a server to reboot.
	hostReturnTimeout = 10 * time.Minute
	// shutdownDurationMax is how long a host may stay up, as part of its shutdown, after its last heartbeat or report. While its
	// agent reports, a shutdown has no time limit. After that, the leader relies on systemd, which kills all processes 30 minutes
	// after the shutdown began, and allows ten more minutes for the final steps.
	shutdownDurationMax = 45 * time.Minute
	// recentShutdownFor is how long after a host has gone offline its shutdown may still be the first of many, as on a UPS.
	recentShutdownFor = 2 * time.Minute
)

// hasRecentShutdown returns the value of ft.HostView.RecentShutdown. A host that has left the cluster without a report to this
// leader counts too, because it may have been the previous leader.
func hasRecentShutdown(m ft.Member, r Received, now time.Time) bool {
	isAnnounced := r.Report.ShutsDown || m.Left && r.At.IsZero()
	return isAnnounced && (m.State == ft.StateAlive || now.Sub(m.LastSeen) < recentShutdownFor)
}

// isLeftBehind returns the next value of ft.LastKnownGuest.LeftBehind. The host also lists a guest that an administrator has
// paused, which a failover must not set running.
func isLeftBehind(previous ft.LastKnownGuest, guest *reportedInstance) bool {
	return slices.Contains(guest.host.LeftBehind, guest.guest.UUID) && (previous.LeftBehind || !previous.Stopped.Intentional())
}

// isDownWithHost reports whether the guest has stopped with its host, and has a required replica to which it can be failed over.
func (a *Assessment) isDownWithHost() bool { return a.targetIsRequired() && a.hasStoppedWithHost() }

// countsAsDownWithHost is like isDownWithHost, but includes a guest that has no current replica. That guest was not stopped on
// purpose either, although it can only wait for its host.
func (a *Assessment) countsAsDownWithHost() bool {
	return a.isDownWithHost() || a.target == nil && a.hasStoppedWithHost()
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

// hostReturnWait returns how much longer the leader waits for the host that has left the guest behind, or zero if it does not wait.
// The time starts again with each leader and after each pause, because all hosts may then be booting after a power outage.
func (a *Assessment) hostReturnWait() time.Duration {
	if !a.isDownWithHost() || a.hostIsFenced() {
		return 0
	}
	return max(0, hostReturnTimeout-min(a.hostSilence(), a.now.Sub(a.state.PausedAt)))
}

// withHostReturnWait delays the failover of a guest that was left behind.
func (a *Assessment) withHostReturnWait(verdict Verdict) Verdict {
	wait := a.hostReturnWait()
	if wait == 0 {
		return verdict
	}
	if verdict.ForceReason == "" {
		verdict.Wait = wait
	}
	verdict.ForceReason = joinReasons(verdict.ForceReason, fmt.Sprintf("%s has shut down, and may be rebooting", a.primaryHost))
	return verdict
}

// upTimeTolerated returns how long the guest's host may have been up without heartbeats or reports before the replica is
// distrusted. A host that shuts down stays up after its agent has stopped, but systemd then starts no guest. That no longer holds
// once the host responds after it has been silent, because it has booted again.
func (a *Assessment) upTimeTolerated() time.Duration {
	hasBooted := a.kernelAnswers() && a.state.Probes[a.primaryHost].unansweredAt.After(a.lastReport())
	if a.record.LastKnown.LeftBehind && !hasBooted {
		return shutdownDurationMax
	}
	return unwatchedMax
}

// mayBeUpWithoutAgent reports whether a host's agent was stopped on purpose, so that the host must not be fenced. The exception is a
// host that has shut down and stayed off for so long that its guests are due for a failover.
func (d *decision) mayBeUpWithoutAgent(hv *ft.HostView) bool {
	isDue := func(p ft.PairView) bool {
		a := d.assess(p.Pair)
		isOverdue := a.primaryHost == hv.Host && a.isDownWithHost() && a.hostReturnWait() == 0
		return isOverdue && a.kernelSilent()
	}
	return hv.Left && !slices.ContainsFunc(d.view.Protected, isDue)
}
