package replicas

import (
	"cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
	"ftagent/internal/planner"
)

// This file applies the number of replicas that an operator has requested for a guest, when the guest has more than that. The
// number is stored in the ledger (the replicated cluster state), and PairProtection.Wanted shows it.

// Trimmer removes the replicas that a guest has too many of.
type Trimmer struct {
	*round.Round
	needs *Needs
}

// NewTrimmer returns a Trimmer for one Step.
func NewTrimmer(r *round.Round) *Trimmer {
	return &Trimmer{Round: r, needs: NewNeeds(r.Cluster)}
}

// RemoveSurplusReplicas starts a plan that removes one replica from each guest that has more replicas than requested.
func (t *Trimmer) RemoveSurplusReplicas() {
	var moves []ft.Move
	for i := range t.View.Protected {
		pairView := &t.View.Protected[i]
		if len(pairView.Protection.Replicas) <= pairView.Protection.Wanted || !t.needs.canChangeSecondaries(pairView) {
			continue
		}
		if t.InRun(pairView.Pair) || t.Now.Before(t.State.Repairs[pairView.Pair].RetryAt) {
			continue
		}
		if m, ok := t.surplusMove(pairView); ok {
			moves = append(moves, m)
		}
	}
	if len(moves) == 0 {
		return
	}
	const asRequested = true // a removal waits only for what would also delay an operator's request
	if t.HasBegunRun || t.HasActions() || !t.needs.whyReprotectionHeld(asRequested).IsZero() {
		return
	}
	if plan, err := planner.OfMoves(t.View.Snapshot, moves); err == nil {
		t.BeginRun(plan, nil, ft.Run{By: cmp.Or(t.OpenRequest(moves[0].Pair).By, ft.AutoBy)})
	}
}

// surplusMove returns the move that removes the replica which the planner considers surplus, and true if that move may start now.
func (t *Trimmer) surplusMove(pairView *ft.PairView) (ft.Move, bool) {
	m, ok := planner.Surplus(t.PlacementTable(), pairView.Pair, t.OpenRequest(pairView.Pair).Host)
	if !ok {
		return m, false
	}
	m.Auto = true
	_, why := CheckShrink(t.View, t.PairNow(pairView.Pair), m)
	return m, why.IsZero()
}

// CheckShrink checks a move that removes the replica on m.From. The replica on m.To, which stays, must be in sync.
func CheckShrink(v *ft.View, p *ft.Pair, m ft.Move) (code string, why ft.Reason) {
	switch {
	case reported.MissingSecondaries(p) >= 0 || !p.HasSecondaryOn(m.From):
		return ft.RefusedNotHere, reasons.NoSurplusReplica.With(m.Domain, m.From)
	case reported.StateOf(v, p.Primary.Host) != ft.StateAlive:
		return ft.RefusedPrimary, reasons.GuestHostUnreachable.With(p.Primary.Host, m.Domain, reported.StateOf(v, p.Primary.Host))
	case m.To == m.From || !v.ProtectedPair(p.Name).Protection.ReplicaOn(m.To).InSync:
		return ft.RefusedNotHere, reasons.KeptReplicaNotInSync.With(m.Domain, m.To)
	}
	return "", ft.Reason{}
}

// RestoreReplicaCounts writes each guest's requested number of replicas to the ledger again if the ledger has lost it, for example
// in a recovery.
func (t *Trimmer) RestoreReplicaCounts() {
	var specs []ft.ReplicaSpec
	for i := range t.View.Protected {
		pairView := &t.View.Protected[i]
		if pairView.Protection.Wanted < 2 || t.OpenRequest(pairView.Pair).Open() {
			continue
		}
		if record := t.State.Ledger.FailoverRecord(pairView.Pair); record.Replicas == 0 && record.UUID == pairView.UUID && record.LastKnown.Protected() {
			specs = append(specs, ft.ReplicaSpec{Pair: pairView.Pair, Count: pairView.Protection.Wanted})
		}
	}
	if len(specs) > 0 && t.View.Majority {
		t.Propose(ledger.Entry{Kind: ledger.EntryObserved, Specs: specs})
	}
}
