package replicas

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
)

// A repair gives a protected guest a new secondary after it has lost one, or after an operator has requested one. reprotect.go
// plans the repairs. This file updates what the leader remembers about each of them: how often it has failed, when to retry, and
// which hosts to avoid. That memory is not stored, so a new leader starts afresh.
//
// A guest has a replica set if more than one replica was ever requested for it; Pair.Replicas is zero otherwise.

// repairProbation is how long a new secondary must last to count as a success. Otherwise the leader would copy to a failing
// disk forever.
const repairProbation = 10 * time.Second

// electionTimeMax is the longest time for which a running cluster is expected to have no working leader.
const electionTimeMax = time.Minute

// nextRepairState returns the updated repair state of a guest, and false if the state can be discarded.
func (r *Repairer) nextRepairState(pairView *ft.PairView) (leader.RepairState, bool) {
	repair, known := r.State.Repairs[pairView.Pair]
	p := r.PairNow(pairView.Pair)
	request := r.OpenRequest(pairView.Pair)
	isRequested := request.Open() && r.needs.canAddSecondary(pairView)
	repair.NeedsSecondary = isRequested || r.needs.LacksSecondary(pairView) && r.needs.ShouldReplaceSecondary(pairView)
	repair.WaitReason = ft.Reason{}
	repair.Until = time.Time{}
	repair.ResyncsTo = ""
	if !repair.NeedsSecondary {
		if r.IsProtected(pairView) && reported.MissingSecondaries(p) == 0 && repair.ProtectedSince.IsZero() {
			repair.ProtectedSince, repair.AwaySince = r.Now, time.Time{}
		}
		hasLasted := !repair.ProtectedSince.IsZero() && r.Now.Sub(repair.ProtectedSince) >= repairProbation
		if !known || hasLasted {
			return repair, false
		}
		return repair, p.Primary != nil && p.Suspended == ""
	}
	if host, lost := r.newReplicaLostAtOnce(p, repair); lost {
		repair = repair.AfterFailure(r.Now, host, ft.RefusedUnreachable, reasons.NewReplicaLost.With())
	} else if !repair.ProtectedSince.IsZero() || !known {
		repair = leader.RepairState{NeedsSecondary: true, Avoid: r.needs.FailedDisks(pairView.Pair), AwaySince: r.replicaLostAt(pairView)}
	}
	if request.Open() && !repair.Asked.Equal(request.At) {
		repair = r.acceptRequest(request, repair)
	}
	// A host has become available, for example through ftctl discard. The failures on other hosts are no reason to let it wait.
	if len(p.Namesakes) < repair.Namesakes {
		repair.Failures = 0
		repair.RetryAt = time.Time{}
	}
	repair.Namesakes = len(p.Namesakes)
	repair.AwaySince = cmp.Or(repair.AwaySince, r.Now)
	if r.needs.OfflineFormerHost(pairView.Pair) == "" {
		repair.AwaySince = time.Time{}
	}
	// A host that is offline gets another chance when it returns: its outage may have caused the failure, or a reboot may have
	// fixed it.
	repair.Avoid = slices.DeleteFunc(slices.Clone(repair.Avoid), func(h ft.HostID) bool { return reported.StateOf(r.View, h) != ft.StateAlive })
	return repair, true
}

// newReplicaLostAtOnce returns the host of the guest's newest replica, and true if that replica was lost within repairProbation. A replica
// has not failed if a takeover has outdated or promoted it, if an operator has suspended mirroring, or if the guest's own images were
// changed, for example by a rollback.
func (r *Repairer) newReplicaLostAtOnce(p *ft.Pair, repair leader.RepairState) (ft.HostID, bool) {
	if s := reported.Find(r.Instances(p.Name), *p.Primary).Metadata().Suspended; s != nil && (s.Why != "" || s.By != "") {
		return "", false
	}
	f := r.State.Ledger.FailoverRecord(p.Name).Failover
	takenOverSince := func(at time.Time) bool { return f != nil && (f.Ended.IsZero() || !f.Ended.Before(at)) }
	if p.Replicas == 0 {
		isRecent := !repair.ProtectedSince.IsZero() && r.Now.Sub(repair.ProtectedSince) < repairProbation
		return p.Former, isRecent && !takenOverSince(repair.ProtectedSince)
	}
	joinedRecently := repair.Newest != "" && r.Now.Sub(repair.Joined) < repairProbation
	return repair.Newest, joinedRecently && !p.HasSecondaryOn(repair.Newest) && !takenOverSince(repair.Joined)
}

// RecordSuccess remembers that a move has given a guest with a set one more replica.
func (r *Repairer) RecordSuccess(m ft.Move) {
	if repair, known := r.State.Repairs[m.Pair]; known {
		repair.Newest = m.To
		repair.Joined = r.Now
		repair.Unfit = nil
		r.State.Repairs[m.Pair] = repair
	}
}

// replicaLostAt returns when the ledger outdated a guest's replica, so that a new leader can continue the wait for the replica's host.
// It returns the zero time if that wait would be long over. The guest or the cluster was then off in the meantime, and the wait
// starts again to give the host time to boot.
func (r *Repairer) replicaLostAt(pairView *ft.PairView) time.Time {
	lost := reported.Find(r.Instances(pairView.Pair), *r.PairNow(pairView.Pair).Primary).SetMembers().On(r.needs.OfflineFormerHost(pairView.Pair))
	at := r.State.Ledger.FailoverRecord(pairView.Pair).OutdatedAt(cmp.Or(lost.Generation, pairView.Protection.Generation))
	if at.After(r.Now) || r.Ago(at) > r.State.Settings.Reprotect.RebuildAfter+electionTimeMax { // the clock of another leader may be ahead
		return time.Time{}
	}
	return at
}

// FailedDisks returns the hosts that a guest has left because its disk there had failed.
func (n *Needs) FailedDisks(pair string) (hosts []ft.HostID) {
	for _, s := range n.Instances(pair) {
		if s.Metadata().LocalDiskFailure != "" {
			hosts = append(hosts, s.Host.Host)
		}
	}
	return hosts
}

// RecordFailure remembers that a move has not given a guest its secondary.
func (r *Repairer) RecordFailure(m ft.Move, phase ft.MovePhase, code string, detail ft.Reason) {
	if phase == ft.MoveSkipped && code != retry.CodeCancelled {
		code = ft.RefusedBusy // the destination was never asked, so it is not to blame
	}
	before, p := r.State.Repairs[m.Pair], r.PairNow(m.Pair)
	var why any = ft.FirstReason(detail, ft.Verbatim(code))
	if parts := detail.ArgumentsOf(reasons.FailedOnHost); parts != nil && parts[0] == m.To { // The destination is named only once.
		why = parts[1]
	}
	repair := before.AfterFailure(r.Now, m.To, code, reasons.ReplicaNotCreated.With(m.To, why))
	if code == ft.RefusedOverwrite {
		repair.CannotKeep = leader.WithHostAdded(repair.CannotKeep, m.To)
	}
	hasUsefulImages := p != nil && slices.Contains(p.Formers(), m.To) && r.needs.isWorthWaiting(p)
	mayRecover := !retry.NeedsOtherHost(code) && r.Ago(repair.FailingSince) < r.State.Settings.Reprotect.RebuildAfter
	if hasUsefulImages && mayRecover {
		repair.Avoid = before.Avoid // the host gets as much time as if it were offline
	}
	r.State.Repairs[m.Pair] = repair
}

// ShrinkFailed delays the next attempt to remove a replica.
func (r *Repairer) ShrinkFailed(m ft.Move, code string, detail ft.Reason) {
	if code != retry.CodeCancelled {
		code = ft.RefusedBusy // no host is to be avoided
	}
	r.State.Repairs[m.Pair] = r.State.Repairs[m.Pair].AfterFailure(r.Now, m.From, code, detail)
}
