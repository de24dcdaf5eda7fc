package leader

import (
	"time"

	"ftagent/internal/ft"
)

// FailoverSettings are the leader's [failover] configuration. The agent sets all of them.
type FailoverSettings struct {
	Mode         FailoverMode
	FenceAfter   time.Duration // zero means ft.DefaultFenceAfter
	PromoteAfter time.Duration // zero means ft.DefaultPromoteAfter
	// HasFence reports whether the leader can power a host off automatically through its fence devices. If HasFence is nil, no
	// host can be fenced.
	HasFence func(ft.HostID) bool
	// ResetAfter is the usual time after which an armed watchdog resets its host (see ft.Report.ResetAfter). The leader assumes
	// this time for hosts that have never reported to it, because they may have a watchdog.
	ResetAfter time.Duration
	// RequireWatchdog applies ft.Replication.RequireWatchdog to all guests.
	RequireWatchdog bool
	// Quiet is the time from a guest's last heartbeat until a watchdog has reset its host, if the default tolerance for missed
	// heartbeats is used. It applies to guests with a required replica, that is, one for which their writes must wait.
	Quiet time.Duration
}

// FailoverMode is who decides about a failover. The zero value is FailoverConfirm.
type FailoverMode uint8

// The failover modes.
const (
	FailoverConfirm FailoverMode = iota // an operator confirms each failover
	FailoverOff                         // a failover needs an operator and --force
	FailoverAuto                        // the leader fails guests over automatically
)

// FenceAfterOrDefault returns how long after its last accepted report a host pauses the guests that need the leader's lease.
func (s FailoverSettings) FenceAfterOrDefault() time.Duration {
	return orElse(s.FenceAfter, ft.DefaultFenceAfter)
}

// PromoteAfterOrDefault returns how long the leader waits for a silent host before such guests may run elsewhere.
func (s FailoverSettings) PromoteAfterOrDefault() time.Duration {
	return orElse(s.PromoteAfter, ft.DefaultPromoteAfter)
}
