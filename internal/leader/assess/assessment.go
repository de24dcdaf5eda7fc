package assess

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// Assessment is the leader's evaluation of one protected guest at one moment: which reported domain is the primary, what state
// each replica is in, and which replica would take over in a failover (the target). Step acts on the assessment and Publish
// shows it to operators, so decisions and status cannot disagree.
//
// It combines the view, which holds the hosts' reports, with the ledger, which is the cluster state that Raft replicates. Each
// replica has a generation, a number that is higher for each newer replica of the guest.
//
// An Assessment does not change once it is made: it has no exported field, and its methods only answer questions.
type Assessment struct {
	now    time.Time
	state  *leader.State
	view   *ft.View
	memory *StartMemory
	// the ledger's records of the guest
	record     *reported.Record
	pair       string              // the pair's name
	pairInView *ft.Pair            // the pair in the view, or nil if the view does not have it
	instances  []reported.Instance // every domain that has the pair's metadata

	primary     *reported.Instance // the primary as last reported, or nil; a primary that a failover has superseded is ignored
	primaryHost ft.HostID
	replicas    []Replica
	target      *reported.Instance // the failover target: the best replica that can take over, or nil
}

// Replica is a secondary that a host has reported, whether or not it can take over.
type Replica struct {
	reported.Instance
	State ft.ReplicationState // Unknown in a replicated pair, where only the application knows the state
}

// PairName returns the name of the guest's pair.
func (a *Assessment) PairName() string { return a.pair }

// PairInView returns the guest's pair in the view, or nil if the view does not have it.
func (a *Assessment) PairInView() *ft.Pair { return a.pairInView }

// Record returns the ledger's records of the guest.
func (a *Assessment) Record() *reported.Record { return a.record }

// PrimaryHost returns the host that runs the guest, or that ran it last.
func (a *Assessment) PrimaryHost() ft.HostID { return a.primaryHost }

// Primary returns the primary as it was last reported, or None. A primary that a failover has superseded is ignored.
func (a *Assessment) Primary() reported.Instance { return *cmp.Or(a.primary, &reported.None) }

// Target returns the replica that would take over in a failover, or None if none could.
func (a *Assessment) Target() reported.Instance { return *cmp.Or(a.target, &reported.None) }

// Instance returns the guest's domain with the given host and UUID, or None.
func (a *Assessment) Instance(at ft.Instance) reported.Instance {
	return reported.Find(a.instances, at)
}

// Instances yields every reported domain that has the pair's metadata.
func (a *Assessment) Instances() iter.Seq[reported.Instance] { return slices.Values(a.instances) }

// Replicas yields the reported secondaries, whether or not they can take over.
func (a *Assessment) Replicas() iter.Seq[Replica] { return slices.Values(a.replicas) }

// IsReplicatedPair reports whether the pair consists of two separate guests that replicate at the application level.
func (a *Assessment) IsReplicatedPair() bool {
	return a.pairInView != nil && !a.pairInView.Mechanism.IsMirroredOrCOLO()
}

// Kind returns the pair's mechanism for use in messages. It assumes a mirrored guest if the view does not have the pair.
func (a *Assessment) Kind() ft.Mechanism {
	return cmp.Or(a.pairInView, &ft.Pair{Mechanism: ft.MechanismMirror}).Mechanism
}

// findInstances finds the primary of a mirrored guest or a COLO pair, its replicas, and the target of a failover.
func (a *Assessment) findInstances(instances []reported.Instance) {
	a.instances = instances
	for i, instance := range instances {
		switch {
		case instance.Guest.Pair.Role == ft.RoleSecondary:
			a.replicas = append(a.replicas, Replica{instance, instance.State(a.record)})
		case instance.Guest.Pair.Role == ft.RolePrimary && !instance.IsSuperseded(a.record):
			if a.primary == nil || likelierPrimary(instance, *a.primary) {
				a.primary = &instances[i]
			}
		}
	}
	for i, r := range a.replicas {
		h := &a.replicas[i].Instance
		if a.IsCurrent(r) && (a.target == nil || a.isBetterTarget(*h, *a.target)) {
			a.target = h
		}
	}
	switch {
	case a.primary != nil:
		a.primaryHost = a.primary.Host.Host
	case a.target != nil:
		a.primaryHost = a.target.Metadata().Peer.Host
	default:
		a.primaryHost = a.record.Host
	}
}

// findReplicatedInstances finds the primary, the secondaries and the failover target of a replicated pair.
func (a *Assessment) findReplicatedInstances(instances []reported.Instance) {
	a.instances = instances
	a.primaryHost = LastPrimary(*a.state, a.pairInView)
	for i, instance := range instances {
		if instance.Guest.Pair.Role == ft.RoleSecondary {
			a.replicas = append(a.replicas, Replica{Instance: instance})
		} else if reported.IsPrimary(instance.Guest) && (a.primary == nil || instance.Likelihood() > a.primary.Likelihood()) {
			a.primary = &instances[i]
		}
		if at := a.pairInView.FirstSecondary(); at != nil && *reported.InstanceOf(instance) == *at {
			a.target = &instances[i]
		}
	}
}

// ofAnotherGuest reports whether an instance has the pair's metadata but another UUID, as happens when an administrator copies
// a definition with its metadata.
func (a *Assessment) ofAnotherGuest(s reported.Instance) bool {
	return s.Guest.UUID != a.record.Ownership.UUID
}

// likelierPrimary reports whether a is more likely than b to be the guest's primary. An active domain is preferred, and then
// one on a live host.
func likelierPrimary(a, b reported.Instance) bool {
	return cmp.Or(cmp.Compare(leader.OneIf(!a.Guest.State.Active()), leader.OneIf(!b.Guest.State.Active())), cmp.Compare(a.Host.State, b.Host.State)) < 0
}

// isBetterTarget reports whether secondary x is a better failover target than y, which mainly means that it has more of the
// guest's state. The generation alone does not decide, because a failover during a move can leave behind a replica with a
// higher generation that has not been written to since. Between equally recent replicas, a ready one is preferred, and then the
// guest's original disks.
func (a *Assessment) isBetterTarget(x, y reported.Instance) bool {
	if hasReplicaSet := a.record.Replicas > 0; hasReplicaSet {
		return slices.Compare(a.targetRank(x), a.targetRank(y)) > 0
	}
	if x.Has(ft.DiskReplica) && x.HostIsAlive() && y.HostIsAlive() {
		runs := x.Guest.State.Active()
		if runs != y.Guest.State.Active() {
			return runs // it is unknown when the stopped replica received its last write
		}
		if later := y.DisconnectedFor() - x.DisconnectedFor(); later.Abs() > a.state.Settings.Failover.FenceAfterOrDefault() {
			return later > 0
		}
		if x.IsReady() != y.IsReady() {
			return x.IsReady()
		}
	}
	byOriginalDisks := cmp.Compare(leader.OneIf(x.Host.Host == a.record.Host), leader.OneIf(y.Host.Host == a.record.Host))
	return cmp.Or(cmp.Compare(x.Generation(), y.Generation()), cmp.Compare(y.Host.State, x.Host.State), byOriginalDisks) > 0
}

// PrimaryActive reports whether the primary had a process when its host last reported.
func (a *Assessment) PrimaryActive() bool { return a.primary != nil && a.primary.Guest.State.Active() }

// activeOnLiveHost reports whether the primary has a process on a host that is alive.
func (a *Assessment) activeOnLiveHost() bool { return a.PrimaryActive() && a.primary.HostIsAlive() }

// targetIsDiskReplica reports whether a failover would boot the guest from a replica of its disks.
func (a *Assessment) targetIsDiskReplica() bool { return a.target.Has(ft.DiskReplica) }

// primaryIsBound reports whether the ledger records that the primary cannot serve without the failover target, because the two
// run in lock-step. FailoverRecord.Bound is the generation of that secondary, or zero if the primary is not bound.
func (a *Assessment) primaryIsBound() bool {
	return a.record.Bound == a.target.Generation() && a.record.Host == a.primaryHost && a.record.Bound > 0
}

// hostIsLost reports whether the primary's host is suspect, dead or unknown to membership. No report can then confirm that the guest
// has stopped.
func (a *Assessment) hostIsLost() bool {
	hv := a.view.Host(a.primaryHost)
	return hv == nil || hv.State != ft.StateAlive
}

// hostSilence returns how long this leader has had no report from the primary's host. See State.SilenceOf.
func (a *Assessment) hostSilence() time.Duration {
	return a.state.SilenceOf(a.now, a.view, a.primaryHost)
}

// knownSilence returns how long the primary's host has certainly not reported, and whether this leader has ever had a report
// from it. Without a report, the time counts from the start of this leader's majority, because the host may have reported to
// the previous leader until then. The time is zero for a host that membership has forgotten.
func (a *Assessment) knownSilence() (silence time.Duration, heard bool) {
	hv := a.view.Host(a.primaryHost)
	switch {
	case hv != nil && hv.ReportVersion != (ft.ReportVersion{}):
		return hv.Age, true
	case hv == nil || a.state.MajoritySince.IsZero():
		return 0, false
	}
	return a.now.Sub(a.state.MajoritySince), false
}

// CanSwitch reports whether the guest still has the process that writes to its replica, both hosts are reporting, and the
// replica's host has the memory for the guest.
func (a *Assessment) CanSwitch() bool {
	if !a.PrimaryActive() || a.target == nil || a.checkMemory() != nil {
		return false
	}
	return reported.HasReported(a.primary.Host) && a.primary.Metadata().NewestReplica() == a.target.Generation() && a.target.GetsHeartbeats()
}

// HasLostLink reports whether the guest has a process on a live host that has no link on one of the guest's networks.
func (a *Assessment) HasLostLink() bool {
	return a.activeOnLiveHost() && len(a.primary.Guest.NoLink) > 0
}
