package reported

import (
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// StaysForSharedDisks reports whether a crashed guest must be restarted on its live host because of the shared disks that the
// instance g lists. After a failover, virsh start would open those disks there without asking the leader. A guest that has broken
// down leaves nevertheless, because its host may be at fault. The host reports it as crashed only once its process has exited.
// A guest also leaves if only its replica still has the definition of one of its disks.
func (s Instance) StaysForSharedDisks(g *ft.Guest) bool {
	return OnSharedStorage(g) && s.Guest.Breakdown == ft.BreakdownNone && len(s.Guest.LiveOnly) == 0
}

// HasEveryWrite reports whether the instance's host currently reports it as complete and healthy, as either a primary or a
// replica.
func (s Instance) HasEveryWrite() bool {
	if !s.IsReported() || !IsReporting(s.Host) {
		return false
	}
	if !s.Guest.State.Active() || !s.IsReady() {
		return false
	}
	if s.StoredState() == ft.ReplicaInSync {
		return s.DisconnectedFor() < leader.ReportLagMax
	}
	return s.StoredState().HasReplica() && !slices.Contains([]ft.Protection{ft.ProtectionDegraded, ft.ProtectionUnprotected}, s.Health().Protection)
}

// AwaitsRestart reports whether the guest's writes have just begun to wait for a replica that its host has since reported as in
// sync. This is normal at the start of a switchover, because a replica's process is restarted if it has run the guest before.
func (s Instance) AwaitsRestart(replica Instance) bool {
	health := s.Health()
	if !s.IsReported() || !replica.IsReported() {
		return false
	}
	if !IsPrimary(s.Guest) || !s.Host.Fresh {
		return false
	}
	// DisconnectedFor is how long the writes have been waiting.
	justBeganToWait := health.DisconnectedFor != 0 && health.DisconnectedFor < leader.ReportLagMax
	if health.RelayDown || !justBeganToWait {
		return false
	}
	reportedSince := IsReporting(replica.Host) && replica.Host.Age < health.DisconnectedFor
	return reportedSince && replica.StoredState() == ft.ReplicaInSync && replica.IsReady()
}

// ReplicatesTo reports whether s is the primary and replica is its secondary, according to both their metadata and their QEMU
// processes.
func (s Instance) ReplicatesTo(replica Instance) bool {
	actsAsPrimary := IsPrimary(s.Guest) && s.Health().Mode == "primary"
	return actsAsPrimary && !IsPrimary(replica.Guest) && replica.Health().Mode == "secondary"
}

// EarlyProbePeriod returns for how long after a replica's last heartbeat the leader probes the guest's host without any other
// sign of trouble. The result is then ready by the time the replica's host reports the result of its own probe.
func (s Instance) EarlyProbePeriod() time.Duration { return s.Tolerance().StallTimeout() }

// WhyUnready returns why a secondary's host could not run the guest and serve clients now, or no reason if it could.
func (s Instance) WhyUnready() ft.Reason {
	switch g := s.Guest; {
	case g.Unready != "":
		return reasons.ReplicaHostUnready.With(s.Host.Host, g.Unready)
	case len(g.NoLink) > 0:
		return reasons.ReplicaHostWithoutLink.With(s.Host.Host, strings.Join(g.NoLink, ", "))
	}
	return ft.Reason{}
}

// IsOnlyUnready reports whether a reason is nothing but a result of WhyUnready. Such a replica has every write, and can be read.
func IsOnlyUnready(why ft.Reason) bool {
	return why.IsOf(reasons.ReplicaHostUnready) || why.IsOf(reasons.ReplicaHostWithoutLink)
}

// HasReplicaInSync reports whether a guest is protected, or would be if its replica's host could run it.
func HasReplicaInSync(p ft.PairProtection) bool {
	return p.State == ft.ProtectionProtected || p.State == ft.ProtectionDegraded && IsOnlyUnready(p.Why())
}

// IsReady reports whether nothing is known that would keep a replica from taking over. See WhyUnready.
func (s Instance) IsReady() bool { return s.WhyUnready().IsZero() }

// Tolerance returns how long the instance tolerates missing heartbeats from its peer.
func (s Instance) Tolerance() ft.Tolerance { return s.Health().Tolerance }

// HasNoRequiredReplica reports whether the primary's host has found that the guest's writes wait for no replica.
//
// Right after a switchover, the reported health may still describe the instance as a replica that was found running, which says
// nothing about its writes. The metadata are reliable then, because the new host writes them after it has made the old disks a
// required replica and before it resumes the guest.
func (s Instance) HasNoRequiredReplica() bool {
	health := s.Health()
	if health.Mode != "none" { // "none" means that QEMU replicates nothing
		return false
	}
	judgedAsReplica := health.Protection == ft.ProtectionUnknown
	return !judgedAsReplica || !s.StoredState().HasReplica()
}

// BehindRelay reports whether a domain is a primary whose writes go through the relay, so that it can write nothing once the
// failover's target has closed its exports.
func (s Instance) BehindRelay(f ft.Failover) bool {
	if f.Kind() != ft.FailoverAfterLoss || !IsPrimary(s.Guest) || !s.Metadata().ReplicaRequired {
		return false
	}
	return !s.HasNoRequiredReplica()
}

// GetsHeartbeats reports whether the instance is a required replica whose host has recently reported that the guest's
// heartbeats arrive.
func (s Instance) GetsHeartbeats() bool {
	if !s.Health().ReceivesFromGuest() || !s.Metadata().ReplicaRequired {
		return false
	}
	return HasReported(s.Host) && s.Guest.Pair.Role == ft.RoleSecondary
}
