package moves

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/movecapacity"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
)

// This file decides whether a waiting move of the running plan may start. A move starts with an intent, an entry in the ledger
// (the replicated cluster state); a later Step sends the order to the host (settle.go). The checks cover the move's
// predecessors, the limits on concurrent moves, changes since the plan was made, the placement rules and the destination's
// capacity.

// startMove proposes the intent of a waiting move if nothing prevents it. It ends a move that has become invalid, and leaves a move
// waiting if the obstacle is temporary.
func (x *Executor) startMove(m ft.Move, progress ft.MoveRun) {
	if why := x.whyObsolete(m); !why.IsZero() {
		x.endForbiddenMove(m, progress, ft.RefusedNotHere, why)
		return
	}
	for _, predecessor := range m.After {
		switch p := x.progressOf(predecessor).Phase; p {
		case ft.MoveFailed, ft.MoveSkipped:
			x.endForbiddenMove(m, progress, retry.CodeAfter, reasons.EarlierMoveNotDone.With(predecessor, p))
			return
		case ft.MoveWaiting, ft.MoveIntent:
			return
		case ft.MoveDone:
		}
	}
	if x.repairer.IsHeldBack(m) || x.inBackoff(progress) {
		return
	}
	if x.replicaSetIsBusy(m) || !x.withinLimits(m) {
		return
	}
	if !m.Unpaired && m.Kind != ft.KindUnprotect && x.Record(m.Pair).ProtectionEnded() {
		x.endForbiddenMove(m, progress, ft.RefusedNotHere, reasons.RequestEndedWithProtection.With())
		return
	}
	if x.migratesProtected(m) {
		x.endForbiddenMove(m, progress, ft.RefusedNotSecondary, reasons.ProtectedSincePlan.With(m.Domain))
		return
	}
	if record := x.State.Ledger.FailoverRecord(m.Pair); record.FailoverInProgress() && record.Failover.Switch {
		return // the order would block the switchover, while itself waiting for the switchover to end before it drops a replica
	}
	if code, why := CheckMove(x.View, x.PairOfRun(m.Pair), m); !why.IsZero() {
		x.endForbiddenMove(m, progress, code, why)
		return
	}
	if why := checkRules(x.View, x.OpenMoves, m); !why.IsZero() {
		x.endForbiddenMove(m, progress, retry.CodeRule, why)
		return
	}
	switch busy, why := x.checkGroup(m); {
	case busy:
		return // one member of a group at a time
	case !why.IsZero():
		x.endForbiddenMove(m, progress, retry.CodeRule, why)
		return
	}
	if shortage := movecapacity.Missing(x.Round, m); shortage != "" {
		x.waitForCapacity(m, progress, ft.Verbatim(shortage))
		return
	}
	if x.remover.SetAsideFor(m) {
		x.waitForCapacity(m, progress, reasons.OldCopyNotSetAside.With())
		return
	}
	if m.Kind == ft.KindUnprotect {
		entries, err := records.UnprotectIn(x.Cluster, m.Pair)
		if err != nil {
			x.endForbiddenMove(m, progress, ft.RefusedBusy, ft.ReasonOf(err))
			return
		}
		for _, e := range entries {
			x.Propose(e)
		}
	}
	delete(x.State.Blocked, m.ID)
	delete(x.State.RetryAt, m.ID)
	x.OpenMoves = append(x.OpenMoves, m)
	catchUp := IsCatchUp(x.Cluster, m)
	if catchUp {
		x.catchUps[m.ID] = x.Now
	}
	x.ProposeForRun(ledger.Entry{Kind: ledger.EntryIntent, Move: m.ID, Attempt: progress.Attempt + 1, CatchUp: catchUp})
}

// replicaSetIsBusy reports whether the guest of a move has a replica set and cannot accept an order now, because it is executing another
// order or none of its replicas has been compared yet.
func (x *Executor) replicaSetIsBusy(m ft.Move) bool {
	p := x.PairNow(m.Pair)
	if p == nil || p.Replicas == 0 || p.Primary == nil { // Replicas is zero unless several replicas were requested
		return false
	}
	addsReplica := len(p.Secondaries) > 0 && m.To != ""
	uncompared := addsReplica && reported.StateOf(x.View, p.Primary.Host) == ft.StateAlive && reported.Find(x.Instances(m.Pair), *p.Primary).Metadata().Uncompared
	return uncompared || slices.ContainsFunc(x.OpenMoves, func(o ft.Move) bool { return o.Pair == m.Pair })
}

// waitForCapacity leaves a move waiting for capacity on its destination. It ends the move after capacityTimeout if no other move could
// free up capacity. A repair never waits for other moves, because it was planned without them and another host may have
// capacity.
func (x *Executor) waitForCapacity(m ft.Move, progress ft.MoveRun, shortage ft.Reason) {
	since, ok := x.State.Blocked[m.ID]
	othersMayFreeCapacity := len(x.OpenMoves) > 0 || x.anyInBackoff && progress.Attempt == 0
	switch {
	case !m.Auto && othersMayFreeCapacity:
		delete(x.State.Blocked, m.ID)
	case !ok:
		x.State.Blocked[m.ID] = x.Now
	case x.Now.Sub(since) >= capacityTimeout:
		x.endForbiddenMove(m, progress, ft.RefusedCapacity, reasons.DestinationFull.With(m.To, shortage))
	}
}

// withinLimits reports whether starting a move would stay within the limits on concurrent moves for the cluster, the fault
// domains and the hosts.
func (x *Executor) withinLimits(m ft.Move) bool {
	if m.Kind == ft.KindShrink { // removing a replica copies nothing
		return true
	}
	if IsCatchUp(x.Cluster, m) {
		return x.hasCatchUpSlot(m)
	}
	return x.FitsBeside(x.OpenMoves, m) && !x.tooManyUnprotected(m)
}

// tooManyUnprotected reports whether a move would leave a pair unprotected while moves under way have
// already done so for the maximum number of pairs.
func (x *Executor) tooManyUnprotected(m ft.Move) bool {
	if !x.leavesPairUnprotected(m) {
		return false
	}
	n := 0
	for _, o := range x.OpenMoves {
		n += leader.OneIf(x.leavesPairUnprotected(o))
	}
	return n >= x.State.Settings.UnprotectedMax()
}

// leavesPairUnprotected reports whether a move leaves a protected pair unprotected for a while, which happens when the secondary of a
// non-strict COLO pair is replaced.
func (x *Executor) leavesPairUnprotected(m ft.Move) bool {
	p := x.PairOfRun(m.Pair)
	replaces := m.From != "" && m.To != ""
	if !replaces || p == nil {
		return false
	}
	return p.Mechanism.Has(ft.LockStep) && !p.Strict
}

// capacityTimeout is how long a move may wait for capacity if no other move will free any up. Every host reports at least
// twice in that time.
const capacityTimeout = 30 * time.Second

// migratesProtected reports whether a move would migrate a guest that the ledger protects. Its host may report no metadata, because
// they are lost or yet to be written.
func (x *Executor) migratesProtected(m ft.Move) bool {
	p := x.PairOfRun(m.Pair)
	if !m.Unpaired || p == nil {
		return false
	}
	record := reported.OwnershipOf(&x.State.Ledger, x.View, reported.UUIDOfPair(p), "")
	return record.Spec.Protected && record.PrimaryHost == m.From
}
