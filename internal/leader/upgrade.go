package leader

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// During a rolling upgrade, some agents are older than the leader. This file finds the operations that must wait for their
// upgrade. Two features matter. The relay is the process that holds back a guest's writes until its replicas have them. Replica
// sets allow a guest to have several replicas; Pair.Replicas is zero for a guest without a set.

// lacksRelayAgent reports whether a host is known to run an agent without the relay. An older agent drops the Relay key when it
// forwards gossip. So the gossip is trusted only if it comes from a later start of the agent than the host's last report.
func lacksRelayAgent(gossiped, reported ft.Availability) bool {
	if gossiped.ReportVersion.Epoch > reported.ReportVersion.Epoch {
		return !gossiped.Relay
	}
	return reported.ReportVersion != (ft.ReportVersion{}) && !reported.Relay
}

// UnheardFor is how long the leader waits for an unreachable voter before it writes entries that this voter may not understand.
// The wait must end, because the voter may be gone for good and could not be replaced otherwise.
const UnheardFor = 5 * time.Minute

// lacksSets reports whether a host is known to run an agent that does not support replica sets. h may be nil.
func lacksSets(h *ft.HostView) bool { return h != nil && h.Known && !h.Sets }

func tooOldForSetsText(h ft.HostID) string {
	return fmt.Sprintf("the agent of %s is too old for several replicas", h)
}

// voterFreezingSet returns an older voter that prevents any change to a guest's replica set, or an empty string. With such a voter a
// switchover cannot be committed, and the entry that precedes another replica would outdate the existing ones.
func voterFreezingSet(v *ft.View, p *ft.Pair) ft.HostID {
	if p.Replicas == 0 || len(p.Secondaries) == 0 {
		return ""
	}
	return hostBlockingCommit(v.Hosts, "") // without a target, only the voters are checked
}

// HostsWithoutSets returns the hosts that are not dead and whose agents do not support replica sets.
func HostsWithoutSets(v *ft.View) (hosts []ft.HostID) {
	for i := range v.Hosts {
		if h := &v.Hosts[i]; lacksSets(h) && h.State != ft.StateDead {
			hosts = append(hosts, h.Host)
		}
	}
	return hosts
}

// recordRelay records which failover rules apply to a mirrored guest, and which upgrades it is waiting for before its replica
// can be created or moved. This version creates no replica without the relay.
func (c pairMaker) recordRelay(p *ft.Pair, view *ft.PairView, primary *reportedInstance) {
	if primary == nil || !primary.has(ft.DiskReplica) {
		return
	}
	protection := &view.Protection
	metadata := primary.metadata()
	host := primary.host.Host
	protection.Required = metadata.ReplicaRequired
	protection.RequireWatchdog = metadata.RequireWatchdog
	view.OnSharedStorage = onSharedStorage(&primary.guest)
	switch {
	case primary.host.Older:
		p.Waits = fmt.Sprintf("it is waiting until ftagent is upgraded on %s, which has no relay", host)
	case p.Replicas > 0 && lacksSets(primary.host):
		p.Waits = fmt.Sprintf("it is waiting until ftagent is upgraded on %s, which is too old for several replicas", host)
	}
}

// CheckUpgraded returns a refusal if an agent must be upgraded before the pair can get a replica on the host to, or be switched
// over to it. Otherwise it returns nil.
func CheckUpgraded(v *ft.View, p *ft.Pair, to ft.HostID) *ft.Refusal {
	if p.Waits != "" {
		return &ft.Refusal{Code: ft.RefusedVersion, Detail: fmt.Sprintf("%s cannot be moved, resynced or switched over now: %s", p.Name, p.Waits)}
	}
	if old := voterFreezingSet(v, p); old != "" {
		return &ft.Refusal{Code: ft.RefusedVersion, Detail: tooOldForSetsText(old)}
	}
	if p.Replicas > 0 && lacksSets(v.Host(to)) {
		return &ft.Refusal{Code: ft.RefusedVersion, Detail: tooOldForSetsText(to)}
	}
	if h := v.Host(to); h != nil {
		return ft.Unable{Older: h.Older}.Refusal(to, p.Mechanism)
	}
	return nil
}
