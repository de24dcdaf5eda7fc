package leader

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A switchover live-migrates a mirrored guest to the host of its replica, and the old disks become the new replica. The two
// hosts report this swap of roles at different moments. For a moment the view (the leader's picture of the cluster) may
// therefore have no primary, two primaries, or no connected replica. Both hosts have every write during that time, and the
// guest would survive the loss of either, so the status should not show a problem. This file corrects the view that the status
// is built from.

// JoinSwaps returns a view for the status, in which each guest in a switchover runs on one of its two hosts and has its replica
// on the other. Never pass the result to Step, which must wait for the real reports.
func JoinSwaps(now time.Time, s State, v ft.View) ft.View {
	d := &decision{now: now, state: s, view: &v}
	shown := v
	for _, record := range s.Ledger.FailoverRecords {
		if recentSwitchover(now, record) == nil {
			continue
		}
		if roles, ok := d.assess(record.Pair).rolesInSwitchover(); ok {
			shown = roles.shownIn(shown, *record.Failover)
		}
	}
	return shown
}

// recentSwitchover returns a guest's switchover if it is in progress, or succeeded so recently that reports may predate it.
// Otherwise it returns nil.
func recentSwitchover(now time.Time, record ft.FailoverRecord) *ft.Failover {
	f := record.Failover
	if f == nil || !f.Switch {
		return nil
	}
	justSwapped := f.End() == ft.EndSwapped && now.Sub(f.Ended).Abs() <= reportLagMax
	if record.FailoverInProgress() || justSwapped {
		return f
	}
	return nil
}

// swappedRoles holds the two instances of a switchover, in the roles that the newer of their reports gives them.
type swappedRoles struct{ guest, replica reportedInstance }

// rolesInSwitchover returns the roles of the two instances, and true, if the guest is in a switchover and has no other problem.
func (a *Assessment) rolesInSwitchover() (swappedRoles, bool) {
	record, f := a.record, recentSwitchover(a.now, *a.record.FailoverRecord)
	if f == nil || a.pairInView == nil || a.isReplicatedPair() {
		return swappedRoles{}, false
	}
	if record.Diskless || record.Outdated(f.TargetGeneration()) || a.hasOtherConflict(*f) {
		return swappedRoles{}, false
	}
	from := findInstance(a.instances, ft.Instance{Host: f.From, UUID: f.UUID})
	to := findInstance(a.instances, ft.Instance{Host: f.To, UUID: f.UUID})
	switch {
	case record.FailoverInProgress() && from.awaitsRestart(to): // the switchover has just begun, so the roles are unchanged
	case !from.hasEveryWrite(), !to.hasEveryWrite():
		return swappedRoles{}, false
	case from.replicatesTo(to), to.replicatesTo(from): // the reports agree, so nothing needs to be joined
		return swappedRoles{}, false
	case isPrimary(to.guest):
		return swappedRoles{guest: to, replica: from}, true
	}
	return swappedRoles{guest: from, replica: to}, record.FailoverInProgress()
}

// isSwappingRoles reports whether the guest is in a switchover and has no other problem.
func (a *Assessment) isSwappingRoles() bool {
	_, ok := a.rolesInSwitchover()
	return ok
}

// hasOtherConflict reports whether the pair is in a conflict that a late report of a switchover's source does not explain.
func (a *Assessment) hasOtherConflict(f ft.Failover) bool {
	if !a.pairInView.SplitBrain {
		return a.pairInView.Conflict != ""
	}
	return slices.ContainsFunc(a.instances, func(s reportedInstance) bool {
		takesPart := s.host.Host == f.From || s.host.Host == f.To
		return !takesPart && isPrimary(s.guest) && s.isStarted()
	})
}

// shownIn returns a copy of the view in which the guest is protected by r.replica alone, because the switchover outdates all
// other replicas.
func (r swappedRoles) shownIn(v ft.View, f ft.Failover) ft.View {
	v.Snapshot.Pairs, v.Protected = slices.Clone(v.Snapshot.Pairs), slices.Clone(v.Protected)
	p, view := ft.PairByName(v.Snapshot.Pairs, f.Pair), v.ProtectedPair(f.Pair)
	p.Primary = instanceOf(r.guest)
	p.Secondaries = []ft.Instance{*instanceOf(r.replica)}
	p.Lagging = nil
	p.Conflict = ""
	p.SplitBrain = false
	p.Defined = ""
	p.Unseen = ""
	protection := &view.Protection
	protection.State = ft.ProtectionProtected
	protection.Reason = ""
	protection.Unready = ""
	protection.Required = r.guest.metadata().ReplicaRequired
	if protection.Wanted > 0 { // Wanted is zero for a guest that has never had several replicas, and its status lists none
		protection.Replicas = []ft.ReplicaStatus{{Host: r.replica.host.Host, Generation: f.TargetGeneration(), InSync: true}}
	}
	v.Alarms = slices.DeleteFunc(slices.Clone(v.Alarms), func(a ft.Alarm) bool {
		ofOldProcess := a.Code == ft.AlarmSplitBrain || a.Code == ft.AlarmStaleCopy && a.Host == f.From
		return a.Pair == f.Pair && ofOldProcess
	})
	return v
}

// mayBePausedBySwitchover reports whether the guest may be paused only because of its switchover, in which it becomes the primary before it is
// resumed.
func (c *statusBuilder) mayBePausedBySwitchover() bool {
	return recentSwitchover(c.assessment.now, *c.assessment.record.FailoverRecord) != nil && c.domain.hasEveryWrite()
}

// hasEveryWrite reports whether the instance's host currently reports it as complete and healthy, as either a primary or a
// replica.
func (s reportedInstance) hasEveryWrite() bool {
	if !s.isReported() || !isReporting(s.host) {
		return false
	}
	if !s.guest.State.Active() || !s.isReady() {
		return false
	}
	if s.storedState() == ft.ReplicaInSync {
		return s.disconnectedFor() < reportLagMax
	}
	return s.storedState().HasReplica() && !slices.Contains([]ft.Protection{ft.ProtectionDegraded, ft.ProtectionUnprotected}, s.health().Protection)
}

// awaitsRestart reports whether the guest's writes have just begun to wait for a replica that its host has since reported as in
// sync. This is normal at the start of a switchover, because a replica's process is restarted if it has run the guest before.
func (s reportedInstance) awaitsRestart(replica reportedInstance) bool {
	health := s.health()
	if !s.isReported() || !replica.isReported() {
		return false
	}
	if !isPrimary(s.guest) || !s.host.Fresh {
		return false
	}
	// DisconnectedFor is how long the writes have been waiting.
	justBeganToWait := health.DisconnectedFor != 0 && health.DisconnectedFor < reportLagMax
	if health.RelayDown || !justBeganToWait {
		return false
	}
	reportedSince := isReporting(replica.host) && replica.host.Age < health.DisconnectedFor
	return reportedSince && replica.storedState() == ft.ReplicaInSync && replica.isReady()
}

// replicatesTo reports whether s is the primary and replica is its secondary, according to both their metadata and their QEMU
// processes.
func (s reportedInstance) replicatesTo(replica reportedInstance) bool {
	actsAsPrimary := isPrimary(s.guest) && s.health().Mode == "primary"
	return actsAsPrimary && !isPrimary(replica.guest) && replica.health().Mode == "secondary"
}
