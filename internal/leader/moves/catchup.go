package moves

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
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

// IsCatchUp reports whether a move would be a catch-up if it started now. A guest with only shared disks has nothing to send to any host.
func IsCatchUp(c *assess.Cluster, m ft.Move) bool {
	if m.Kind != ft.KindProtect {
		return false
	}
	p := c.PairNow(m.Pair)
	if p == nil || !p.Mechanism.Has(ft.DiskReplica) || p.Primary == nil {
		return false
	}
	primary := reported.Find(c.Instances(m.Pair), *p.Primary)
	health := primary.Health()
	// "Tracked" means that the guest's host knows which blocks the replica on the destination is missing.
	tracksFormer := health.Tracked && m.To == p.Former && !primary.Metadata().HasSet()
	if slices.Contains(health.TrackedOn, m.To) || tracksFormer {
		return slices.ContainsFunc(c.Instances(m.Pair), func(s reported.Instance) bool { return s.Host.Host == m.To })
	}
	pairView := c.View.ProtectedPair(m.Pair)
	return pairView != nil && pairView.Protection.Shared
}

// hasCatchUpSlot reports whether both hosts of a catch-up have a free catch-up slot.
func (x *Executor) hasCatchUpSlot(m ft.Move) bool {
	taken := map[ft.HostID]int{}
	for _, o := range x.OpenMoves {
		if began, isCatchUp := x.catchUps[o.ID]; isCatchUp && x.Ago(began) < catchUpSlotTimeout {
			taken[o.To]++
			taken[x.ExecutingHost(o)]++
		}
	}
	return max(taken[m.To], taken[x.ExecutingHost(m)]) < catchUpsAtOnce
}

// startWaiting starts the waiting moves in order of urgency: first catch-ups, then other moves that replace a missing
// secondary, and then the rest.
func (x *Executor) startWaiting() {
	var catchUps, repairs, rest []int
	for i, m := range x.Run.Plan.Moves {
		switch {
		case x.Run.Moves[i].Phase != ft.MoveWaiting, x.Run.Cancelled(m.ID):
		case IsCatchUp(x.Cluster, m):
			catchUps = append(catchUps, i)
		case m.Auto:
			repairs = append(repairs, i)
		default:
			rest = append(rest, i)
		}
	}
	x.startEach(catchUps...)
	x.startRebuilds(repairs)
	x.startEach(rest...)
}

func (x *Executor) startEach(indexes ...int) {
	for _, i := range indexes {
		x.startMove(x.Run.Plan.Moves[i], x.Run.Moves[i])
	}
}

// whyObsolete returns why a waiting move of a mirrored guest should be dropped in favour of a better move, or no reason. A
// guest has only one move at a time and a move may wait for hours, so an obsolete move could delay the guest's repair.
func (x *Executor) whyObsolete(m ft.Move) ft.Reason {
	if m.Kind == ft.KindProtect && m.To == x.repairer.LastCompleteReplica(m.Pair) {
		return reasons.WouldOverwriteLastReplica.With(m.To, m.Domain)
	}
	repair := x.State.Repairs[m.Pair]
	if !repair.NeedsSecondary {
		return ft.Reason{}
	}
	switch p := x.PairNow(m.Pair); {
	case p == nil || reported.MissingSecondaries(p) <= 0 || !p.Mechanism.Has(ft.DiskReplica):
	case !x.whyReplan(m).IsZero():
		return x.whyReplan(m)
	// A move with both a source and a destination relocates an existing replica.
	case m.From != "" && m.To != "" && p.HasSecondaryOn(m.From):
		if repair.NoHostReason.IsZero() && x.needs.CanTakeReplicaBack(p.Former, repair) {
			return reasons.MustResyncFirst.With(m.Domain, p.Former)
		}
	case m.From != "" && m.To != "":
		return reasons.ReplicaToMoveLost.With(m.Domain)
	case m.Auto && !slices.Contains(p.Formers(), m.To) && x.formerIsBack(p, repair):
		return reasons.OldImagesOnline.With(p.Former)
	}
	return ft.Reason{}
}

// whyReplan returns what has happened to a guest since the move was planned, if the guest needs a new plan at once. Otherwise
// it returns no reason. It applies only to a guest with several replicas; Pair.Replicas is zero for all others.
func (x *Executor) whyReplan(m ft.Move) ft.Reason {
	p, planned := x.PairNow(m.Pair), x.PairOfRun(m.Pair)
	if p == nil || planned == nil {
		return ft.Reason{}
	}
	switch {
	case p.Replicas == 0 || p.Primary == nil:
	case !reported.SameInstance(p.Primary, planned.Primary):
		return reasons.NowRunsElsewhere.With(m.Domain, p.Primary.Host)
	case m.Kind == ft.KindProtect && len(p.Secondaries) == 0 && len(planned.Secondaries) > 0:
		return reasons.OtherReplicasLost.With(m.Domain)
	}
	return ft.Reason{}
}

// formerIsBack reports whether the host with a guest's old images was offline and is online again.
func (x *Executor) formerIsBack(p *ft.Pair, repair leader.RepairState) bool {
	return !repair.AwaySince.IsZero() && reported.StateOf(x.View, p.Former) == ft.StateAlive && x.needs.OfflineFormerHost(p.Name) == ""
}
