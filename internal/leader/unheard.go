package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// A faulty network can pass gossip and heartbeats while it drops all requests. The rules in this file find out where such a
// fault is. If it is at the leader, the leader steps down. If it is at one other host, that host's guests are "stranded" and
// are failed over. Data safety does not depend on these rules.
//
// A guest's writes wait for its required replica. If that replica is lost, they stay blocked until the leader has recorded the
// replica as outdated in the ledger (the replicated cluster state), which a host that cannot reach the leader never achieves.

// HoldsWrites reports whether a host should announce by gossip that its guests' writes are blocked until it reaches a leader
// (Availability.Held). The announcement allows a failover, so it also guarantees that no guest on the host writes without a
// replica that the leader may consider in sync.
//
// guests are the host's current guests, and lastAccepted are those in the last report that a leader accepted. owesOutdating is
// true if the agent has dropped a replica that the ledger has not outdated yet.
func HoldsWrites(guests, lastAccepted []ft.Guest, owesOutdating bool) bool {
	hasBlockedWrites := slices.ContainsFunc(guests, func(g ft.Guest) bool {
		waitsForReplica := g.Health != nil && g.Health.DisconnectedFor > 0 && !g.Health.RelayDown
		return hasRequiredReplica(g) && g.State.Active() && waitsForReplica
	})
	mayWriteAlone := func(g ft.Guest) bool {
		if !hasRequiredReplica(g) || !g.State.Active() {
			return false
		}
		return g.Health == nil || g.Health.Mode != "primary"
	}
	// A guest that was redefined without its current metadata starts like one that was never protected.
	wasRedefined := func(earlier ft.Guest) bool {
		keepsMetadata := func(g ft.Guest) bool {
			return g.UUID == earlier.UUID && isPrimary(&g) && generationOf(&g) >= generationOf(&earlier)
		}
		return hasRequiredReplica(earlier) && !slices.ContainsFunc(guests, keepsMetadata)
	}
	if owesOutdating || len(lastAccepted) == 0 { // the leader may wrongly consider a replica current
		return false
	}
	return hasBlockedWrites && !slices.ContainsFunc(guests, mayWriteAlone) && !slices.ContainsFunc(lastAccepted, wasRedefined)
}

func hasRequiredReplica(g ft.Guest) bool {
	s := reportedInstance{guest: &g}
	return isPrimary(&g) && s.metadata().ReplicaRequired && s.storedState().HasReplica()
}

// unheardFor returns the time since the report r arrived, or since this host became leader if that is more recent.
func (in Inputs) unheardFor(r Received) time.Duration {
	if since := laterOf(r.At, in.Leads); !since.IsZero() {
		return in.Now.Sub(since)
	}
	return 0
}

// whyStepDown returns why this leader should step down, or an empty string. It should if at least two other voters are up and none
// of them gets a report through. A single such voter proves nothing, because the fault may be on its side.
func (in Inputs) whyStepDown(hosts []ft.HostView, reports map[ft.HostID]Received) string {
	timeout, lateVoters := in.MaxAge/MissedReports+ReportTimeout, 0
	for i := range hosts {
		switch h := &hosts[i]; {
		case h.Host == in.Leadership.Leader, !slices.Contains(in.Voters, h.Host):
		case h.State == ft.StateDead, h.Left:
		case in.unheardFor(reports[h.Host]) < timeout:
			return ""
		default:
			lateVoters++
		}
	}
	if lateVoters < 2 {
		return ""
	}
	return fmt.Sprintf("no report from another voter has arrived for %v; check its network", timeout)
}

// isStranded reports whether a guest's writes are blocked indefinitely on a host that is up. The host's agent announces this by
// gossip, and has reached neither the replica's host nor this leader for a long time. A host that is merely busy announces
// nothing. A single successful request would spare the guest a reboot, so the leader allows time for many attempts, including
// some during its own term.
func (a *Assessment) isStranded() bool {
	hv, target := a.view.Host(a.primaryHost), a.target
	if hv == nil || !hv.Held || hv.State != ft.StateAlive {
		return false
	}
	if a.view.StepDownReason != "" { // the fault is probably at the leader
		return false
	}
	minSilence := target.earlyProbePeriod() - time.Second // up to this time the replica's host still reports at short intervals
	return target.disconnectedFor() >= minSilence && a.now.Sub(a.lastReport()) >= minSilence && a.hostSilence() >= target.tolerance().StartDelay()
}

// hostHoldsWrites reports whether the primary's host has recently announced that writes are blocked until it reaches a leader.
func (a *Assessment) hostHoldsWrites() bool {
	hv := a.view.Host(a.primaryHost)
	return hv != nil && hv.Held && hv.State != ft.StateDead
}

// withNewerEvidence downgrades the protection that the primary's host has reported if that report is too old, or if newer information
// contradicts it.
func withNewerEvidence(protection ft.PairProtection, primary, secondary *reportedInstance) ft.PairProtection {
	state := ft.ProtectionDegraded
	why := ""
	primaryHost := primary.host
	switch {
	case protection.State != ft.ProtectionProtected && protection.State != ft.ProtectionMoving:
	case primaryHost.Held && primary.metadata().ReplicaRequired:
		why = fmt.Sprintf("%s is holding writes while it waits for a replica, and its report has not reached the leader", primaryHost.Host)
	case !primaryHost.Fresh:
		state, why = ft.ProtectionUnknown, fmt.Sprintf("the last report of %s, where it runs, is %v old", primaryHost.Host, primaryHost.Age.Round(time.Second))
	case secondary == nil || !secondary.hostIsAlive():
	case !secondary.host.Fresh:
		why = fmt.Sprintf("the last report of %s, which would take over, is %v old", secondary.host.Host, secondary.host.Age.Round(time.Second))
	case secondary.host.Age < primaryHost.Age && secondary.missesPrimary():
		why = fmt.Sprintf("its replica on %s has had no contact with it for %v", secondary.host.Host, secondary.disconnectedFor().Round(time.Second))
	}
	if why != "" {
		protection.State = state
		protection.Reason = why
		protection.Since = time.Time{}
	}
	return protection
}

// missesPrimary reports whether a required replica is degraded because it has lost contact with its guest.
func (s reportedInstance) missesPrimary() bool {
	return s.metadata().ReplicaRequired && s.disconnectedFor() > 0 && s.guest.Health.Protection == ft.ProtectionDegraded
}
