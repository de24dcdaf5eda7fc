package assess

import (
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/contact"
)

// isAnnouncedStranded reports whether the primary's host has announced by gossip that the guest cannot continue without a leader.
func (a *Assessment) isAnnouncedStranded(hv *ft.HostView) bool {
	if hv.Held || hv.Stranded == "" {
		return hv.Held
	}
	generation := a.target.Generation()
	for _, r := range a.replicas {
		generation = max(generation, r.Generation())
	}
	if a.primary != nil {
		generation = max(generation, a.primary.Generation())
	}
	tag := contact.StrandedTag(a.target.Guest.UUID, generation)
	for tags := hv.Stranded; len(tags) >= contact.StrandedTagBytes; tags = tags[contact.StrandedTagBytes:] {
		if strings.HasPrefix(tags, tag) {
			return true
		}
	}
	return false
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
	if !a.view.StepDownReason.IsZero() { // the fault is probably at the leader
		return false
	}
	minSilence := target.EarlyProbePeriod() - time.Second // up to this time the replica's host still reports at short intervals
	return target.DisconnectedFor() >= minSilence && a.now.Sub(a.lastReport()) >= minSilence && a.hostSilence() >= target.Tolerance().StartDelay()
}

// hostHoldsWrites reports whether the primary's host has recently announced that the guest cannot continue until the host
// reaches a leader. The guest must have a failover target.
func (a *Assessment) hostHoldsWrites() bool {
	hv := a.view.Host(a.primaryHost)
	return hv != nil && hv.State != ft.StateDead && a.isAnnouncedStranded(hv)
}
