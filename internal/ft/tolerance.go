package ft

import "time"

// The host of a mirrored guest sends heartbeats to each replica, and each answer renews the guest's lease, its permission to
// run. If the heartbeats stop, a series of timeouts expires in a fixed order: the replica counts as lost, the leader may decide
// on a failover, the lease ends and the old guest is paused, and only then the new guest starts. This file derives all of them
// from one setting.

// Tolerance is the setting failover.tolerate_silence: how long hosts may be unable to reach each other with no effect other
// than that writes wait. The gaps between the timeouts that are derived from it are the time that each step needs, so they do
// not grow with the tolerance.
//
// Any value below DefaultTolerance counts as DefaultTolerance. This includes zero.
type Tolerance time.Duration

const (
	// DefaultTolerance is the minimum.
	DefaultTolerance = Tolerance(2 * time.Second)
	// MaxTolerance is the maximum. It covers the 50 s that classic spanning tree needs to converge, plus TCP's retransmission
	// delay.
	MaxTolerance = Tolerance(2 * time.Minute)
)

// OverdueAfter is how long a guest's relay, its heartbeat or the progress of its writes may be missing before the guest is no
// longer reported as protected. It does not depend on the tolerance, because the guest's writes wait during this time.
const OverdueAfter = 2 * time.Second

// HeartbeatTimeout returns how long a replica may fail to answer heartbeats before it is considered lost.
func (t Tolerance) HeartbeatTimeout() time.Duration { return time.Duration(max(t, DefaultTolerance)) }

// Extra returns by how much each timeout exceeds its default.
func (t Tolerance) Extra() time.Duration {
	return t.HeartbeatTimeout() - time.Duration(DefaultTolerance)
}

// FailoverDelay returns how long a replica must have received no heartbeat, and the leader no report from the guest's host, before a
// failover.
func (t Tolerance) FailoverDelay() time.Duration { return t.HeartbeatTimeout() + time.Second }

// Lease returns how long a guest may run, measured from when it sent the last heartbeat that its replica answered.
func (t Tolerance) Lease() time.Duration { return t.HeartbeatTimeout() + 2*time.Second }

// StartDelay returns how long a replica's host waits after the last heartbeat before it starts the guest. It is longer than
// Lease, so that the old guest is paused before the new one starts.
func (t Tolerance) StartDelay() time.Duration { return t.HeartbeatTimeout() + 3*time.Second }

// StallTimeout returns how long a replica that answers heartbeats may make no progress, or be disconnected, before it is considered
// lost.
func (t Tolerance) StallTimeout() time.Duration { return t.HeartbeatTimeout() + 8*time.Second }

func (t Tolerance) String() string { return t.HeartbeatTimeout().String() }
