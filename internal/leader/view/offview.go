package view

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file builds the view of a mirrored guest that was shut off on purpose. The leader plans for such a guest just as for a
// running one: its pair has a primary, and Pair.Off is set. While a guest runs, its host detects a lost replica. That does not
// happen while it is off, so the leader itself decides which replicas count.
//
// A guest has a replica set if more than one replica was ever requested for it; Pair.Replicas is zero otherwise. Its "former"
// hosts are those that used to have a copy, and may still have the old images.

// offPrimary returns the primary of a guest that is off on purpose, if its host can copy and move it now. Otherwise it returns
// nil.
func (c *pairMaker) offPrimary(all []reported.Instance) *reported.Instance {
	primary := reported.Find(all, ft.Instance{Host: c.record.Host, UUID: c.record.UUID})
	if primary.Guest.Off == nil || !reported.IsReporting(primary.Host) {
		return nil
	}
	if c.record.FailoverInProgress() || c.record.Diskless || c.record.ProtectionEnded() {
		return nil
	}
	// Due means that the guest is about to start with its host.
	if stop := c.record.LastKnown.StopOf(*primary.Guest); !stop.Intentional() || stop.Accidental() || primary.Guest.StartDue {
		return nil
	}
	if s := primary.Metadata().Suspended; s != nil && !s.Over(c.inputs.Now) || c.hasReplicaUnderMaintenance(primary) {
		return nil
	}
	return &primary
}

// hasReplicaUnderMaintenance reports whether the host of one of the guest's replicas is under maintenance. The guest is not planned for
// then, because a reboot does not harm the replica of a guest that is off.
func (c *pairMaker) hasReplicaUnderMaintenance(primary reported.Instance) bool {
	maintenance, replicas := c.inputs.Controls.Maintenance, primary.Metadata().Replicas().Current()
	if maintenance.Over() || c.move != nil {
		return false
	}
	// On returns the zero value if the guest has no replica on that host.
	return slices.ContainsFunc(maintenance.Batch(), func(h ft.HostID) bool { return replicas.On(h).Host != "" && !c.inputs.Controls.Forgot(h) })
}

// placeOff fills in the locations of a shut-off guest, its replicas and its old images. It returns the members of the replica
// set, if the guest has one, and the first secondary, if its host reports it.
func (c *pairMaker) placeOff(p *ft.Pair, all []reported.Instance, own *reported.Instance) (set []member, secondary *reported.Instance) {
	p.Off = reported.InstanceOf(*own)
	p.Primary = reported.InstanceOf(*own)
	p.Replicas = c.wantedReplicas(p, own)
	p.Demand = own.Guest.Demand
	p.CopyGiB = own.Guest.CopyGiB
	p.SeparateBy = own.Guest.Pair.SeparateBy
	for _, r := range own.Metadata().Replicas().Current() {
		instance := reported.Find(all, ft.Instance{Host: r.Host, UUID: own.Guest.UUID})
		if c.isReplicaLost(r, instance) {
			continue
		}
		// drop the replica only if the guest's own images are intact; otherwise it may be needed when its storage returns
		if instance.Guest.ImageMissing && own.Guest.Unready == "" {
			continue
		}
		m := member{ReplicaStatus: ft.ReplicaStatus{Host: r.Host, Generation: r.Generation}}
		m.SetReason(reasons.ReplicaUnreported.With(r.Host))
		if instance.Guest.IsReplica() {
			m.instance = &instance
			m.SetReason(c.whyCannotTakeOver(m, nil))
		}
		set = append(set, m)
	}
	slices.SortStableFunc(set, func(a, b member) int { return leader.OneIf(b.InSync) - leader.OneIf(a.InSync) })
	placeSet(p, set)
	if len(set) > 0 {
		secondary = set[0].instance
	}
	if hosts := c.formerHosts(p, all, own); reported.MissingSecondaries(p) > 0 && len(hosts) > 0 {
		p.Former = hosts[0]
		if p.Replicas > 0 {
			p.OtherFormers = append(p.OtherFormers, hosts[1:]...)
		}
	}
	if p.Replicas == 0 {
		return nil, secondary
	}
	return set, secondary
}

// isReplicaLost reports whether a replica that the metadata of a shut-off guest list is unusable now. A replica on a dead host counts
// again if the host returns before the replica is replaced, because nothing has outdated it.
func (c *pairMaker) isReplicaLost(r ft.Replica, instance reported.Instance) bool {
	host := c.host(r.Host)
	switch {
	case c.record.Outdated(r.Generation), r.Uncompared:
		return true
	case host == nil, host.State == ft.StateDead:
		return true
	case !reported.IsReporting(host), c.justSwitchedFrom(r.Host):
		return false
	}
	return !instance.Guest.IsReplica() || instance.Generation() != r.Generation || instance.State(c.record).Outdated()
}

// justSwitchedFrom reports whether the guest was switched away from a host so recently that the host's last report may predate
// the switchover.
func (c *pairMaker) justSwitchedFrom(host ft.HostID) bool {
	f := c.record.Failover
	if f == nil || !f.Switch || f.From != host {
		return false
	}
	return c.inputs.Now.Sub(f.Ended).Abs() < leader.ReportLagMax
}
