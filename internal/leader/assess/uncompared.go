package assess

import "ftagent/internal/ft"

// A replica that was resynced quickly after a failover receives every new write, but may still hold a few old blocks that the
// guest never acknowledged. It is "uncompared", and counts as outdated, until the guest's host has compared it with the guest's
// disks.

// hasEveryWrite reports whether the failover target has every acknowledged write, and is not current only because it has not
// been compared yet. A replica whose process has exited does not qualify, because it has lost the unflushed writes.
func (a *Assessment) hasEveryWrite() bool {
	s := a.target
	if !s.Metadata().Uncompared || s.State(a.record) != ft.ReplicaInSync || s.Metadata().Peer.Host != a.primaryHost {
		return false
	}
	return a.riskOfRestart().IsZero() && a.riskOfChangedDisks().IsZero()
}
