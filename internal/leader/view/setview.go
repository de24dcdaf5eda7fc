package view

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// This file builds the view of a guest's replica set, as part of Build. A guest has a set if more than one replica was ever
// requested for it. The members come from the list in the guest's metadata and from the replicas that hosts report. For each
// member it determines whether it could take over, and if not, why.
//
// Each replica has a generation, a number that is higher for newer replicas. The ledger (the replicated cluster state) marks a
// generation as outdated when that replica is missing writes. An order is the leader's request to the guest's host to create or
// move a replica.

// member is one replica in a guest's replica set.
type member struct {
	ft.ReplicaStatus
	instance  *reported.Instance // nil if the replica's host does not report it
	isJoining bool               // true if the replica is being created, or the guest's metadata do not list it yet
}

// wantedReplicas returns how many replicas a guest should have, or zero if it has no replica set. If the ledger has lost the number,
// the guest keeps as many as its metadata list.
func (c *pairMaker) wantedReplicas(p *ft.Pair, primary *reported.Instance) int {
	switch {
	case !p.Mechanism.Has(ft.DiskReplica):
		return 0
	case c.record.Replicas > 0 || primary == nil:
		return c.record.Replicas
	}
	return min(len(primary.SetMembers()), ft.MaxReplicas)
}

// members returns the members of a guest's replica set, the best first. A replica stays a member as long as the guest's
// metadata list it, even if its host is lost. So no replacement is planned before the guest has dropped that replica.
func (c *pairMaker) members(all []reported.Instance, primary *reported.Instance) (set []member) {
	primaryAlive := primary != nil && primary.HostIsAlive()
	if primaryAlive && c.move == nil && needsOrder(primary) {
		return nil
	}
	var listed ft.Replicas
	if primary != nil {
		listed = primary.Metadata().Replicas().Current()
	}
	for _, r := range listed {
		if primaryAlive && c.move == nil && c.outdatedUnnoticed(r) {
			continue
		}
		m := member{ReplicaStatus: ft.ReplicaStatus{Host: r.Host, Generation: r.Generation}}
		if i := slices.IndexFunc(all, func(s reported.Instance) bool { return s.Host.Host == r.Host }); i >= 0 && c.isUsableSecondary(&all[i], primary) {
			m.instance, m.Generation = &all[i], all[i].Generation()
		}
		if m.instance != nil || primaryAlive && c.host(r.Host) != nil {
			set = append(set, m)
		}
	}
	for i, s := range all {
		host := s.Host.Host
		isListed := listed.On(host).Host != ""
		if isListed || !c.isUsableSecondary(&all[i], primary) {
			continue
		}
		if !primaryAlive || c.isCreatingReplicaOn(primary, host) {
			isJoining := primaryAlive || !s.StoredState().Synced()
			set = append(set, member{ft.ReplicaStatus{Host: host, Generation: s.Generation()}, &all[i], isJoining})
		}
	}
	for i := range set {
		set[i].SetReason(c.whyCannotTakeOver(set[i], primary))
	}
	rank := func(m member) int {
		return 4*leader.OneIf(!m.InSync) + 2*leader.OneIf(m.isJoining) + leader.OneIf(m.instance == nil || !m.instance.HostIsAlive())
	}
	slices.SortStableFunc(set, func(a, b member) int { return cmp.Compare(rank(a), rank(b)) })
	return set
}

// dropReportTimeout is how long a guest's host may take to report that it has dropped a replica that the ledger has outdated.
const dropReportTimeout = 15 * time.Second

// outdatedUnnoticed reports whether a guest still relies on a replica that the ledger outdated more than dropReportTimeout ago. This
// happens after a switchover that was rolled back, or a request whose answer was lost. The guest's host learns of it only from
// its next order.
func (c *pairMaker) outdatedUnnoticed(r ft.Replica) bool {
	return c.record.Outdated(r.Generation) && !c.record.FailoverInProgress() && c.inputs.Now.Sub(c.record.OutdatedAt(r.Generation)).Abs() >= dropReportTimeout
}

func (c *pairMaker) host(h ft.HostID) *ft.HostView { return (&ft.View{Hosts: c.hosts}).Host(h) }

// isCreatingReplicaOn reports whether a new replica of the guest is being created on the given host.
func (c *pairMaker) isCreatingReplicaOn(primary *reported.Instance, host ft.HostID) bool {
	return primary.Metadata().Next == host || c.move != nil && c.move.Move.Destination() == host
}

// whyCannotTakeOver returns why a member could not take over with every acknowledged write, or no reason.
func (c *pairMaker) whyCannotTakeOver(m member, primary *reported.Instance) ft.Reason {
	switch hv := c.host(m.Host); {
	case hv.State != ft.StateAlive:
		return reasons.ReplicaHostUnreachable.With(m.Host, hv.State)
	case c.record.Outdated(m.Generation):
		return reasons.ReplicaOutdatedOn.With(m.Host)
	case m.instance == nil:
		return ft.FirstReason(c.whyReplicaLost(*primary, m.Host), reasons.ReplicaUnreported.With(m.Host))
	case primary == nil && hv.Detail == "" && isStartingProcess(*m.instance, c.record): // the guest is off, so the replica misses no write meanwhile
		return m.instance.WhyUnready()
	case !m.instance.State(c.record).CanTakeOver():
		return reasons.ReplicaSyncingOn.With(m.Host)
	case m.uncompared(primary):
		return reasons.BeingCompared.With(m.Host)
	case hv.Detail != "":
		return reasons.ReplicaHostUnready.With(m.Host, hv.Detail)
	case primary == nil || !primary.HostIsAlive():
		return m.instance.WhyUnready()
	}
	return c.checkAgainstSecondary(ft.PairProtection{State: ft.ProtectionProtected}, primary, m.instance).Why()
}

// isStartingProcess reports whether a replica is in sync and compared, and has a process so new that its host has not queried it yet.
func isStartingProcess(s reported.Instance, record *reported.Record) bool {
	isUnqueried := s.Health().Mode == "" && !s.Health().Hangs
	return isUnqueried && s.State(record) == ft.ReplicaUnconfirmed && !s.Metadata().Uncompared
}

// uncompared reports whether the metadata of the replica or of the primary say that the replica has not been compared yet.
func (m member) uncompared(primary *reported.Instance) bool {
	if m.instance != nil && m.instance.Metadata().Uncompared {
		return true
	}
	return primary != nil && primary.Metadata().Replicas().Current().On(m.Host).Uncompared
}

// placeSet fills in the pair's secondaries from its replica set. A joining replica is included only if it is the best member.
func placeSet(p *ft.Pair, set []member) {
	for i, m := range set {
		var instance ft.Instance
		if m.instance != nil {
			instance = *reported.InstanceOf(*m.instance)
		} else {
			instance = ft.Instance{Domain: p.Primary.Domain, Host: m.Host, UUID: p.Primary.UUID}
		}
		if i == 0 {
			p.Secondaries = []ft.Instance{instance}
		} else if !m.isJoining {
			p.Secondaries = append(p.Secondaries, instance)
		}
	}
}

// withMembers returns the guest's protection status with its members added. The guest counts as protected only if the best
// member is in sync.
func (c *pairMaker) withMembers(protection ft.PairProtection, set []member, primary *reported.Instance) ft.PairProtection {
	standalone := protection.State == ft.ProtectionUnprotected
	for _, m := range set {
		if standalone && m.InSync {
			m.SetReason(reasons.RunningWithoutReplica.With(m.Host))
		}
		protection.Replicas = append(protection.Replicas, m.ReplicaStatus)
	}
	claimsProtection := protection.State == ft.ProtectionProtected || protection.State == ft.ProtectionMoving
	switch {
	case len(set) == 0 || set[0].InSync || !claimsProtection:
	case c.reportLags(set[0], primary):
		protection.Replicas[0].SetReason(ft.Reason{})
	default:
		protection = asDegraded(protection, set[0].Why)
		protection.SetUnready(protection.Why())
	}
	return protection
}

// reportLags reports whether a member seems not to be in sync only because the hosts report at different moments.
func (c *pairMaker) reportLags(m member, primary *reported.Instance) bool {
	switch hv := c.host(m.Host); {
	case m.isJoining, !reported.IsReporting(hv):
		return false
	case m.instance != nil && m.instance.State(c.record).CanTakeOver():
		return false
	case c.record.Outdated(m.Generation): // a move outdates the old replica a moment before the guest's metadata list the new one
		return c.move != nil && c.move.Move.From == m.Host && reported.IsReporting(c.host(c.move.Move.Destination()))
	case !c.whyReplicaLost(*primary, m.Host).IsZero():
		return false
	default:
		// the member's host reported too soon after the guest's last change of protection to know of it
		return c.record.FailoverInProgress() || primary.Host.Age+primary.Health().For-hv.Age <= leader.ReportLagMax
	}
}
