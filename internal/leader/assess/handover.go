package assess

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// A switchover live-migrates a mirrored guest to the host of its replica, and the old disks become the new replica. The two
// hosts report this swap of roles at different moments. For a moment the view (the leader's picture of the cluster) may
// therefore have no primary, two primaries, or no connected replica. Both hosts have every write during that time, and the
// guest would survive the loss of either, so the status should not show a problem. This file corrects the view that the status
// is built from.

// JoinSwaps returns a view for the status, in which each guest in a switchover runs on one of its two hosts and has its replica
// on the other. Never pass the result to Step, which must wait for the real reports.
func JoinSwaps(now time.Time, s leader.State, v ft.View) ft.View {
	d := &Cluster{Now: now, State: s, View: &v}
	shown := v
	for _, record := range s.Ledger.FailoverRecords {
		if RecentSwitchover(now, record) == nil {
			continue
		}
		if roles, ok := d.Assess(record.Pair).rolesInSwitchover(); ok {
			shown = roles.shownIn(shown, *record.Failover)
		}
	}
	return shown
}

// RecentSwitchover returns a guest's switchover if it is in progress, or succeeded so recently that reports may predate it.
// Otherwise it returns nil.
func RecentSwitchover(now time.Time, record ft.FailoverRecord) *ft.Failover {
	f := record.Failover
	if f == nil || !f.Switch {
		return nil
	}
	justSwapped := f.End() == ft.EndSwapped && now.Sub(f.Ended).Abs() <= leader.ReportLagMax
	if record.FailoverInProgress() || justSwapped {
		return f
	}
	return nil
}

// swappedRoles holds the two instances of a switchover, in the roles that the newer of their reports gives them.
type swappedRoles struct{ guest, replica reported.Instance }

// rolesInSwitchover returns the roles of the two instances, and true, if the guest is in a switchover and has no other problem.
func (a *Assessment) rolesInSwitchover() (swappedRoles, bool) {
	record, f := a.record, RecentSwitchover(a.now, *a.record.FailoverRecord)
	if f == nil || a.pairInView == nil || a.IsReplicatedPair() {
		return swappedRoles{}, false
	}
	if record.Diskless || record.Outdated(f.TargetGeneration()) || a.hasOtherConflict(*f) {
		return swappedRoles{}, false
	}
	from := reported.Find(a.instances, ft.Instance{Host: f.From, UUID: f.UUID})
	to := reported.Find(a.instances, ft.Instance{Host: f.To, UUID: f.UUID})
	switch {
	case record.FailoverInProgress() && from.AwaitsRestart(to): // the switchover has just begun, so the roles are unchanged
	case !from.HasEveryWrite(), !to.HasEveryWrite():
		return swappedRoles{}, false
	case from.ReplicatesTo(to), to.ReplicatesTo(from): // the reports agree, so nothing needs to be joined
		return swappedRoles{}, false
	case reported.IsPrimary(to.Guest):
		return swappedRoles{guest: to, replica: from}, true
	}
	return swappedRoles{guest: from, replica: to}, record.FailoverInProgress()
}

// IsSwappingRoles reports whether the guest is in a switchover and has no other problem.
func (a *Assessment) IsSwappingRoles() bool {
	_, ok := a.rolesInSwitchover()
	return ok
}

// hasOtherConflict reports whether the pair is in a conflict that a late report of a switchover's source does not explain.
func (a *Assessment) hasOtherConflict(f ft.Failover) bool {
	if !a.pairInView.SplitBrain {
		return a.pairInView.Conflict != ""
	}
	return slices.ContainsFunc(a.instances, func(s reported.Instance) bool {
		takesPart := s.Host.Host == f.From || s.Host.Host == f.To
		return !takesPart && reported.IsPrimary(s.Guest) && s.IsStarted()
	})
}

// shownIn returns a copy of the view in which the guest is protected by r.replica alone, because the switchover outdates all
// other replicas.
func (r swappedRoles) shownIn(v ft.View, f ft.Failover) ft.View {
	v.Snapshot.Pairs, v.Protected = slices.Clone(v.Snapshot.Pairs), slices.Clone(v.Protected)
	p, view := ft.PairByName(v.Snapshot.Pairs, f.Pair), v.ProtectedPair(f.Pair)
	p.Primary = reported.InstanceOf(r.guest)
	p.Secondaries = []ft.Instance{*reported.InstanceOf(r.replica)}
	p.Lagging = nil
	p.Conflict = ""
	p.SplitBrain = false
	p.Defined = ""
	p.Unseen = ""
	protection := &view.Protection
	protection.State = ft.ProtectionProtected
	protection.SetReason(ft.Reason{})
	protection.SetUnready(ft.Reason{})
	protection.Required = r.guest.Metadata().ReplicaRequired
	if protection.Wanted > 0 { // Wanted is zero for a guest that has never had several replicas, and its status lists none
		protection.Replicas = []ft.ReplicaStatus{{Host: r.replica.Host.Host, Generation: f.TargetGeneration(), InSync: true}}
	}
	v.Alarms = slices.DeleteFunc(slices.Clone(v.Alarms), func(a ft.Alarm) bool {
		ofOldProcess := a.Code == ft.AlarmSplitBrain || a.Code == ft.AlarmStaleCopy && a.Host == f.From
		return a.Pair == f.Pair && ofOldProcess
	})
	return v
}
