package leader

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// This file chooses the target of a failover for a guest with a replica set, which means that more than one replica was
// requested for it (FailoverRecord.Replicas is zero otherwise). Each replica has a generation, a number that is higher for
// newer replicas. To "outdate" a generation is to record in the ledger, the replicated cluster state, that the replica is
// missing writes.
//
// Such a guest runs on a new host only after a further ledger entry, the commit, has outdated the other replicas. Until the
// target announces its paused start, which comes just before that commit, it cannot have run the guest. The leader can therefore
// abandon the target without its answer, and the next replica still has every write.

// failuresBeforeNext is how many promotions may fail while another replica could take over.
const failuresBeforeNext = 2

// nextGeneration returns a generation above every one that a copy of the guest may have. It leaves a margin, because an
// unreachable primary host may have used generations that it never reported.
func (a *Assessment) nextGeneration() int {
	return a.record.ownership.HighestGeneration + ft.UnseenGenerations
}

// isCurrent reports whether a replica has every acknowledged write of this guest, and so may be a failover target. A replica
// with a missing image does not count until its storage is available again, because a failover to it could never finish.
func (a *Assessment) isCurrent(r Replica) bool {
	if !r.State.CanTakeOver() || r.metadata().Uncompared || r.guest.ImageMissing {
		return false
	}
	return !a.ofAnotherGuest(r.reportedInstance) && !a.hasRefused(r.host.Host)
}

// hasRefused reports whether the given host is the guest's primary host and has refused the last failover. The ownership record
// still lists its copy as current, because the record never outdates the last current copy.
func (a *Assessment) hasRefused(host ft.HostID) bool {
	f := a.record.Failover
	if f == nil || f.End() != ft.EndFailed || f.Refused == "" {
		return false
	}
	return host == f.To && host == a.record.ownership.PrimaryHost
}

// targetRank ranks a current replica of a set as a failover target. The criteria are in order of importance, and higher values are
// better, so two results can be compared with slices.Compare.
func (a *Assessment) targetRank(s reportedInstance) []int {
	host := s.host.Host
	missingDisks := diskChanges(a.record.LastKnown.Disks, a.primary, a.instances).For(*s.metadata()).Added
	takesGuests := whyClosed(hostByName(a.view, host), host) == ""
	isFirstReplica := a.pairInView != nil && len(a.pairInView.Secondaries) > 0 && a.pairInView.FirstSecondary().Host == host
	return []int{
		oneIf(hasReported(s.host)),
		oneIf(a.memory.missing(s, false) == 0),
		oneIf(s.guest.State.Active()),
		oneIf(len(missingDisks) == 0 && s.health().Unsent == ft.Unsent{}),
		oneIf(s.isReady()),
		oneIf(!s.host.ShutsDown),
		oneIf(a.leftBySwitchover(s)),
		oneIf(isAllowed(a.view, a.pairInView, host)),
		oneIf(host == a.record.Host),
		// A host that reports missing heartbeats has survived. If it had been lost together with the guest's host, its last
		// report would still say that heartbeats arrive.
		oneIf(s.disconnectedFor() >= s.tolerance().FailoverDelay()),
		oneIf(s.disconnectedFor() > 0),
		oneIf(a.memory.isReserved(s)),
		oneIf(takesGuests),
		oneIf(isFirstReplica),
		s.generation(),
	}
}

// leftBySwitchover reports whether a replica was the target of an interrupted switchover, and may still have the shared disks
// open or still receives heartbeats from the old host's process.
func (a *Assessment) leftBySwitchover(s reportedInstance) bool {
	f := a.record.Failover
	if f == nil || !f.Switch {
		return false
	}
	if f.End() != ft.EndVoid || f.To != s.host.Host {
		return false
	}
	return f.Shared || a.primary == nil && s.getsHeartbeats()
}

// withTargetOn returns a copy of the assessment whose failover target is the replica on the given host. It returns nil if that host
// has no current replica.
func (a *Assessment) withTargetOn(h ft.HostID) *Assessment {
	i := slices.IndexFunc(a.Replicas, func(r Replica) bool { return r.host.Host == h && a.isCurrent(r) })
	if i < 0 {
		return nil
	}
	aimed := *a
	aimed.target = &a.Replicas[i].reportedInstance
	return &aimed
}

// whyTryNextReplica returns why an uncommitted failover should be abandoned in favour of another replica, or an empty string if it should
// not.
func (d *decision) whyTryNextReplica(f ft.Failover) string {
	if !f.CannotHaveRun() || f.Kind() != ft.FailoverAfterLoss {
		return ""
	}
	a := d.assess(f.Pair)
	canFollow := func(r Replica) bool {
		isSibling := r.generation() != f.ReplicaGeneration && r.metadata().Peer.Host == f.From // f.Replica is the target's generation
		if !isSibling || !a.isCurrent(r) {
			return false
		}
		if a.memory.missing(r.reportedInstance, false) > 0 {
			return false
		}
		return hasReported(r.host) && r.isReady()
	}
	switch replies := d.state.Replies.forFailover(f); {
	case !slices.ContainsFunc(a.Replicas, canFollow):
	case d.targetMayOpenSharedDisks(f) && !hasNotStarted(d.view.Host(f.To), f.UUID): // the target's paused process has the shared disks open
	case orDead(d.view.Host(f.To), f.To).State == ft.StateDead:
		return fmt.Sprintf("%s is lost, too", f.To)
	case replies.failures >= failuresBeforeNext, d.awaitsRepair(f):
		return fmt.Sprintf("%s could not start it (%s)", f.To, replies.lastError)
	}
	return ""
}
