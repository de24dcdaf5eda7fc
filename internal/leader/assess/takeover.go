package assess

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/reported"
)

// This file chooses the target of a failover for a guest with a replica set, which means that more than one replica was
// requested for it (FailoverRecord.Replicas is zero otherwise). Each replica has a generation, a number that is higher for
// newer replicas. To "outdate" a generation is to record in the ledger, the replicated cluster state, that the replica is
// missing writes.
//
// Such a guest runs on a new host only after a further ledger entry, the commit, has outdated the other replicas. Until the
// target announces its paused start, which comes just before that commit, it cannot have run the guest. The leader can therefore
// abandon the target without its answer, and the next replica still has every write.

// nextGeneration returns a generation above every one that a copy of the guest may have. It leaves a margin, because an
// unreachable primary host may have used generations that it never reported.
func (a *Assessment) nextGeneration() int {
	return a.record.Ownership.HighestGeneration + ft.UnseenGenerations
}

// IsCurrent reports whether a replica has every acknowledged write of this guest, and so may be a failover target. A replica
// with a missing image does not count until its storage is available again, because a failover to it could never finish.
func (a *Assessment) IsCurrent(r Replica) bool {
	if !r.State.CanTakeOver() || r.Metadata().Uncompared || r.Guest.ImageMissing {
		return false
	}
	return !a.ofAnotherGuest(r.Instance) && !a.hasRefused(r.Host.Host)
}

// hasRefused reports whether the given host is the guest's primary host and has refused the last failover. The ownership record
// still lists its copy as current, because the record never outdates the last current copy.
func (a *Assessment) hasRefused(host ft.HostID) bool {
	f := a.record.Failover
	if f == nil || f.End() != ft.EndFailed || f.Refused == "" {
		return false
	}
	return host == f.To && host == a.record.Ownership.PrimaryHost
}

// targetRank ranks a current replica of a set as a failover target. The criteria are in order of importance, and higher values are
// better, so two results can be compared with slices.Compare.
func (a *Assessment) targetRank(s reported.Instance) []int {
	host := s.Host.Host
	missingDisks := reported.DiskChanges(a.record.LastKnown.Disks, a.primary, a.instances).For(*s.Metadata()).Added
	takesGuests := reported.WhyClosed(reported.HostByName(a.view, host), host).IsZero()
	isFirstReplica := a.pairInView != nil && len(a.pairInView.Secondaries) > 0 && a.pairInView.FirstSecondary().Host == host
	return []int{
		leader.OneIf(reported.HasReported(s.Host)),
		leader.OneIf(a.memory.missing(s, false) == 0),
		leader.OneIf(s.Guest.State.Active()),
		leader.OneIf(len(missingDisks) == 0 && s.Health().Unsent == ft.Unsent{}),
		leader.OneIf(s.IsReady()),
		leader.OneIf(!s.Host.ShutsDown),
		leader.OneIf(a.leftBySwitchover(s)),
		leader.OneIf(allowedhosts.IsAllowed(a.view, a.pairInView, host)),
		leader.OneIf(host == a.record.Host),
		// A host that reports missing heartbeats has survived. If it had been lost together with the guest's host, its last
		// report would still say that heartbeats arrive.
		leader.OneIf(s.DisconnectedFor() >= s.Tolerance().FailoverDelay()),
		leader.OneIf(s.DisconnectedFor() > 0),
		leader.OneIf(a.memory.isReserved(s)),
		leader.OneIf(takesGuests),
		leader.OneIf(isFirstReplica),
		s.Generation(),
	}
}

// RankedTargets returns the current replicas, beginning with the best target of a failover.
func (a *Assessment) RankedTargets() []Replica {
	replicas := slices.DeleteFunc(slices.Clone(a.replicas), func(r Replica) bool { return !a.IsCurrent(r) })
	slices.SortStableFunc(replicas, func(x, y Replica) int {
		return slices.Compare(a.targetRank(y.Instance), a.targetRank(x.Instance))
	})
	return replicas
}

// leftBySwitchover reports whether a replica was the target of an interrupted switchover, and may still have the shared disks
// open or still receives heartbeats from the old host's process.
func (a *Assessment) leftBySwitchover(s reported.Instance) bool {
	f := a.record.Failover
	if f == nil || !f.Switch {
		return false
	}
	if f.End() != ft.EndVoid || f.To != s.Host.Host {
		return false
	}
	return f.Shared || a.primary == nil && s.GetsHeartbeats()
}

// WithTargetOn returns a copy of the assessment whose failover target is the replica on the given host. It returns nil if that host
// has no current replica.
func (a *Assessment) WithTargetOn(h ft.HostID) *Assessment {
	i := slices.IndexFunc(a.replicas, func(r Replica) bool { return r.Host.Host == h && a.IsCurrent(r) })
	if i < 0 {
		return nil
	}
	aimed := *a
	aimed.target = &a.replicas[i].Instance
	return &aimed
}

// HasNextTarget reports whether another replica could take over if the failover f were abandoned.
func (a *Assessment) HasNextTarget(f ft.Failover) bool {
	return slices.ContainsFunc(a.replicas, func(r Replica) bool {
		isSibling := r.Generation() != f.ReplicaGeneration && r.Metadata().Peer.Host == f.From // f.Replica is the target's generation
		if !isSibling || !a.IsCurrent(r) {
			return false
		}
		if a.memory.missing(r.Instance, false) > 0 {
			return false
		}
		return reported.HasReported(r.Host) && r.IsReady()
	})
}
