package leader

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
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
	hasBlockedWrites := slices.ContainsFunc(guests, waitsForReplica)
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

// waitsForReplica reports whether the writes of a guest with a process are waiting for a required replica.
func waitsForReplica(g ft.Guest) bool {
	isDisconnected := g.Health != nil && g.Health.DisconnectedFor > 0 && !g.Health.RelayDown
	return hasRequiredReplica(g) && g.State.Active() && isDisconnected
}

const (
	// strandedTagBytes is the length of a guest's tag in ft.Availability.Stranded. A tag has 48 bits.
	strandedTagBytes = 8
	// strandedMax is the number of tags that fit into a gossip message.
	strandedMax = 32
	// strandedReports is for how many reports a host announces the same guests if they do not all fit.
	strandedReports = 8
)

// StrandedGuests returns the value for ft.Availability.Stranded in the report with the sequence number seq. It lists each guest that
// waits for a required replica or has crashed, and whose replicas have all of its acknowledged writes. HoldsWrites is false as soon
// as one guest of a host is in doubt, or the agent has restarted, which must not keep the other guests down.
//
// owesOutdating reports whether the agent has dropped a replica of the guest that the ledger has not outdated yet.
func StrandedGuests(guests []ft.Guest, owesOutdating func(uuid string) bool, seq uint64) string {
	var tags []string
	for _, g := range guests {
		isBlocked := waitsForReplica(g) && g.Health.Mode == "primary"
		hasCrashed := hasRequiredReplica(g) && !g.State.Active() && g.Stopped == ft.StopCrashed
		if (isBlocked || hasCrashed) && !owesOutdating(g.UUID) {
			tags = append(tags, strandedTag(g.UUID, generationOf(&g)))
		}
	}
	if len(tags) == 0 {
		return ""
	}
	pages := slices.Collect(slices.Chunk(tags, strandedMax))
	return strings.Join(pages[seq/strandedReports%uint64(len(pages))], "")
}

// strandedTag identifies a guest in a gossip message. It includes the generation, so that it does not match if the guest was
// redefined with old metadata.
func strandedTag(uuid string, generation int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d", uuid, generation))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:strandedTagBytes]
}

// isAnnouncedStranded reports whether the primary's host has announced by gossip that the guest cannot continue without a leader.
func (a *Assessment) isAnnouncedStranded(hv *ft.HostView) bool {
	if hv.Held || hv.Stranded == "" {
		return hv.Held
	}
	generation := a.target.generation()
	for _, r := range a.Replicas {
		generation = max(generation, r.generation())
	}
	if a.primary != nil {
		generation = max(generation, a.primary.generation())
	}
	tag := strandedTag(a.target.guest.UUID, generation)
	for tags := hv.Stranded; len(tags) >= strandedTagBytes; tags = tags[strandedTagBytes:] {
		if strings.HasPrefix(tags, tag) {
			return true
		}
	}
	return false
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
	if hv == nil || hv.State != ft.StateAlive || !a.isAnnouncedStranded(hv) {
		return false
	}
	if a.view.StepDownReason != "" { // the fault is probably at the leader
		return false
	}
	minSilence := target.earlyProbePeriod() - time.Second // up to this time the replica's host still reports at short intervals
	return target.disconnectedFor() >= minSilence && a.now.Sub(a.lastReport()) >= minSilence && a.hostSilence() >= target.tolerance().StartDelay()
}

// hostHoldsWrites reports whether the primary's host has recently announced that the guest cannot continue until the host
// reaches a leader. The guest must have a failover target.
func (a *Assessment) hostHoldsWrites() bool {
	hv := a.view.Host(a.primaryHost)
	return hv != nil && hv.State != ft.StateDead && a.isAnnouncedStranded(hv)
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
