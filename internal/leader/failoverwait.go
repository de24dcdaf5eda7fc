package leader

import (
	"time"

	"ftagent/internal/ft"
)

// This file computes how long the guests of a lost host must wait before they may run elsewhere. A guest with a required
// replica, for which its writes must wait, needs only a few seconds. For any other guest, only time shows that it has stopped:
// an agent that is cut off from the leader pauses its guests after fence_after, and a watchdog resets a host whose agent hangs.
// A host's ResetAfter is the watchdog's timeout, or zero if no watchdog is armed.

// PausedAfter returns how long a host must have been unreachable before its guests may run elsewhere, even with --force. After
// this time a live agent has paused its guests, and an armed watchdog has reset a host whose agent could not. If nothing is
// known about the host's watchdog from a report or from gossip, the leader assumes that one is armed.
func (s State) PausedAfter(v *ft.View, h ft.HostID) time.Duration {
	reset := s.Settings.Failover.ResetAfter
	if hv := v.Host(h); hv != nil && (hv.ReportVersion != (ft.ReportVersion{}) || hv.ResetAfter > 0) {
		reset = hv.ResetAfter
	}
	return max(s.Settings.Failover.FenceAfterOrDefault(), reset) + ft.FenceMargin
}

// LostAfter returns how long a host must have been unreachable before its guests may run elsewhere without --force. It is never
// shorter than PausedAfter.
func (s State) LostAfter(v *ft.View, h ft.HostID) time.Duration {
	return max(s.Settings.Failover.PromoteAfterOrDefault(), s.PausedAfter(v, h))
}

// StartsAfter returns the time from the loss of a host until its mirrored guests without a required replica can start
// elsewhere. For the leader's own host it assumes an empty view, because the next leader will have no report from that host.
func (s Settings) StartsAfter(v *ft.View, h ft.HostID) time.Duration {
	if h == v.Leadership.Leader {
		v = &ft.View{}
	}
	return State{Settings: s}.LostAfter(v, h)
}

// NeedsOperator reports whether the failover of a mirrored guest would need an operator although failovers are automatic. This
// is the case if the guest must be known to have stopped, and its host has no fence device or suitable watchdog to ensure that.
func (s Settings) NeedsOperator(hv *ft.HostView, pairView *ft.PairView) bool {
	settings := s.Failover
	switch {
	case settings.Mode != FailoverAuto, hv.Off, settings.HasFence != nil && settings.HasFence(hv.Host):
		return false
	case pairView.OnSharedStorage:
		return true
	}
	stopMustBeCertain := !pairView.Protection.Required || settings.RequireWatchdog || pairView.Protection.RequireWatchdog
	return hv.ResetAfter == 0 && stopMustBeCertain
}

// RequiredStartsAfter returns the time from the loss of a guest's host until the guest can start elsewhere. It returns zero
// unless the guest has a required replica and only local disks. t says how long the replica's host tolerates missing
// heartbeats.
func (s Settings) RequiredStartsAfter(pairView *ft.PairView, t ft.Tolerance) time.Duration {
	switch {
	case !pairView.Protection.Required || pairView.OnSharedStorage:
		return 0
	case s.Failover.RequireWatchdog || pairView.Protection.RequireWatchdog:
		return s.Failover.Quiet + t.Extra()
	}
	return t.StartDelay()
}
