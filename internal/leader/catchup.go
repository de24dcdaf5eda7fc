package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// This file decides in which order the waiting moves of the running plan start, and which of them have become obsolete.
//
// A catch-up is a resync that sends only the blocks that a replica's old images are known to be missing. It usually takes
// seconds, while a full copy may take hours. Catch-ups therefore start first, and have their own slots in addition to those of
// policy.limits. A "former" host of a guest is one that used to have a copy of it, and may still have those old images.

const (
	// catchUpsAtOnce is the number of catch-up slots on each host, for incoming and outgoing catch-ups together.
	catchUpsAtOnce = 4
	// catchUpSlotTimeout is how long a catch-up occupies its slots. If it has more to send, it continues without a slot.
	catchUpSlotTimeout = 10 * time.Second
)

// isCatchUp reports whether a move would be a catch-up if it started now. A guest with only shared disks has nothing to send to any host.
func (d *decision) isCatchUp(m ft.Move) bool {
	if m.Kind != ft.KindProtect {
		return false
	}
	p := d.pairNow(m.Pair)
	if p == nil || !p.Mechanism.Has(ft.DiskReplica) || p.Primary == nil {
		return false
	}
	primary := findInstance(d.instances(m.Pair), *p.Primary)
	health := primary.health()
	// "Tracked" means that the guest's host knows which blocks the replica on the destination is missing.
	tracksFormer := health.Tracked && m.To == p.Former && !primary.metadata().HasSet()
	if slices.Contains(health.TrackedOn, m.To) || tracksFormer {
		return slices.ContainsFunc(d.instances(m.Pair), func(s reportedInstance) bool { return s.host.Host == m.To })
	}
	pairView := d.view.ProtectedPair(m.Pair)
	return pairView != nil && pairView.Protection.Shared
}

// hasCatchUpSlot reports whether both hosts of a catch-up have a free catch-up slot.
func (d *decision) hasCatchUpSlot(m ft.Move) bool {
	taken := map[ft.HostID]int{}
	for _, o := range d.openMoves {
		if began, isCatchUp := d.catchUps[o.ID]; isCatchUp && d.ago(began) < catchUpSlotTimeout {
			taken[o.To]++
			taken[d.executingHost(o)]++
		}
	}
	return max(taken[m.To], taken[d.executingHost(m)]) < catchUpsAtOnce
}

// startWaiting starts the waiting moves in order of urgency: first catch-ups, then other moves that replace a missing
// secondary, and then the rest.
func (d *decision) startWaiting() {
	var catchUps, repairs, rest []int
	for i, m := range d.run.Plan.Moves {
		switch {
		case d.run.Moves[i].Phase != ft.MoveWaiting, d.run.Cancelled(m.ID):
		case d.isCatchUp(m):
			catchUps = append(catchUps, i)
		case m.Auto:
			repairs = append(repairs, i)
		default:
			rest = append(rest, i)
		}
	}
	d.startEach(catchUps...)
	d.startRebuilds(repairs)
	d.startEach(rest...)
}

func (d *decision) startEach(indexes ...int) {
	for _, i := range indexes {
		d.startMove(d.run.Plan.Moves[i], d.run.Moves[i])
	}
}

// whyObsolete returns why a waiting move of a mirrored guest should be dropped in favour of a better move, or an empty string. A
// guest has only one move at a time and a move may wait for hours, so an obsolete move could delay the guest's repair.
func (d *decision) whyObsolete(m ft.Move) string {
	if m.Kind == ft.KindProtect && m.To == d.lastCompleteReplica(m.Pair) {
		return overwriteRefusalText(m.Domain, m.To)
	}
	repair := d.state.Repairs[m.Pair]
	if !repair.NeedsSecondary {
		return ""
	}
	switch p := d.pairNow(m.Pair); {
	case p == nil || missingSecondaries(p) <= 0 || !p.Mechanism.Has(ft.DiskReplica):
	case d.whyReplan(m) != "":
		return d.whyReplan(m)
	// A move with both a source and a destination relocates an existing replica.
	case m.From != "" && m.To != "" && p.HasSecondaryOn(m.From):
		if repair.NoHostReason == "" && d.canTakeReplicaBack(p.Former, repair) {
			return fmt.Sprintf("%s must first resync its replica on %s", m.Domain, p.Former)
		}
	case m.From != "" && m.To != "":
		return m.Domain + " has lost the replica that was to be moved"
	case m.Auto && !slices.Contains(p.Formers(), m.To) && d.formerIsBack(p, repair):
		return string(p.Former) + " is online again, and has its old images"
	}
	return ""
}

// whyReplan returns what has happened to a guest since the move was planned, if the guest needs a new plan at once. Otherwise
// it returns an empty string. It applies only to a guest with several replicas; Pair.Replicas is zero for all others.
func (d *decision) whyReplan(m ft.Move) string {
	p, planned := d.pairNow(m.Pair), d.pairOfRun(m.Pair)
	if p == nil || planned == nil {
		return ""
	}
	switch {
	case p.Replicas == 0 || p.Primary == nil:
	case !sameInstance(p.Primary, planned.Primary):
		return fmt.Sprintf("%s is now running on %s", m.Domain, p.Primary.Host)
	case m.Kind == ft.KindProtect && len(p.Secondaries) == 0 && len(planned.Secondaries) > 0:
		return m.Domain + " has lost its other replicas, which may catch up sooner"
	}
	return ""
}

// formerIsBack reports whether the host with a guest's old images was offline and is online again.
func (d *decision) formerIsBack(p *ft.Pair, repair RepairState) bool {
	return !repair.AwaySince.IsZero() && stateOf(d.view, p.Former) == ft.StateAlive && d.offlineFormerHost(p.Name) == ""
}
