package contact

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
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
			return g.UUID == earlier.UUID && reported.IsPrimary(&g) && reported.GenerationOf(&g) >= reported.GenerationOf(&earlier)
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
	// StrandedTagBytes is the length of a guest's tag in ft.Availability.Stranded. A tag has 48 bits.
	StrandedTagBytes = 8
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
			tags = append(tags, StrandedTag(g.UUID, reported.GenerationOf(&g)))
		}
	}
	if len(tags) == 0 {
		return ""
	}
	pages := slices.Collect(slices.Chunk(tags, strandedMax))
	return strings.Join(pages[seq/strandedReports%uint64(len(pages))], "")
}

// StrandedTag identifies a guest in a gossip message. It includes the generation, so that it does not match if the guest was
// redefined with old metadata.
func StrandedTag(uuid string, generation int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d", uuid, generation))
	return base64.RawURLEncoding.EncodeToString(sum[:])[:StrandedTagBytes]
}

func hasRequiredReplica(g ft.Guest) bool {
	s := reported.Instance{Guest: &g}
	return reported.IsPrimary(&g) && s.Metadata().ReplicaRequired && s.StoredState().HasReplica()
}
