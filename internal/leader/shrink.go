package leader

import (
	"cmp"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/planner"
)

// This file applies the number of replicas that an operator has requested for a guest, when the guest has more than that. The
// number is stored in the ledger (the replicated cluster state), and PairProtection.Wanted shows it.

// removeSurplusReplicas starts a plan that removes one replica from each guest that has more replicas than requested.
func (d *decision) removeSurplusReplicas() {
	var moves []ft.Move
	for i := range d.view.Protected {
		pairView := &d.view.Protected[i]
		if len(pairView.Protection.Replicas) <= pairView.Protection.Wanted || !d.canChangeSecondaries(pairView) {
			continue
		}
		if d.inRun(pairView.Pair) || d.now.Before(d.state.Repairs[pairView.Pair].RetryAt) {
			continue
		}
		if m, ok := d.surplusMove(pairView); ok {
			moves = append(moves, m)
		}
	}
	if len(moves) == 0 {
		return
	}
	const asRequested = true // a removal waits only for what would also delay an operator's request
	if d.hasBegunRun || d.hasActions() || d.whyReprotectionHeld(asRequested) != "" {
		return
	}
	if plan, err := planner.OfMoves(d.view.Snapshot, moves); err == nil {
		d.beginRun(plan, nil, ft.Run{By: cmp.Or(d.openRequest(moves[0].Pair).By, ft.AutoBy)})
	}
}

// surplusMove returns the move that removes the replica which the planner considers surplus, and true if that move may start now.
func (d *decision) surplusMove(pairView *ft.PairView) (ft.Move, bool) {
	m, ok := planner.Surplus(d.placementTable(), pairView.Pair, d.openRequest(pairView.Pair).Host)
	if !ok {
		return m, false
	}
	m.Auto = true
	_, why := checkShrink(d.view, d.pairNow(pairView.Pair), m)
	return m, why == ""
}

// checkShrink checks a move that removes the replica on m.From. The replica on m.To, which stays, must be in sync.
func checkShrink(v *ft.View, p *ft.Pair, m ft.Move) (code, why string) {
	switch {
	case missingSecondaries(p) >= 0 || !p.HasSecondaryOn(m.From):
		return ft.RefusedNotHere, fmt.Sprintf("%s has no replica to spare on %s", m.Domain, m.From)
	case stateOf(v, p.Primary.Host) != ft.StateAlive:
		return ft.RefusedPrimary, fmt.Sprintf("%s, where %s runs, is %v", p.Primary.Host, m.Domain, stateOf(v, p.Primary.Host))
	case m.To == m.From || !v.ProtectedPair(p.Name).Protection.ReplicaOn(m.To).InSync:
		return ft.RefusedNotHere, fmt.Sprintf("the replica of %s on %s, which was to be kept, is not in sync", m.Domain, m.To)
	}
	return "", ""
}

// restoreReplicaCounts writes each guest's requested number of replicas to the ledger again if the ledger has lost it, for example
// in a recovery.
func (d *decision) restoreReplicaCounts() {
	var specs []ft.ReplicaSpec
	for i := range d.view.Protected {
		pairView := &d.view.Protected[i]
		if pairView.Protection.Wanted < 2 || d.openRequest(pairView.Pair).Open() {
			continue
		}
		if record := d.state.Ledger.FailoverRecord(pairView.Pair); record.Replicas == 0 && record.UUID == pairView.UUID && record.LastKnown.Protected() {
			specs = append(specs, ft.ReplicaSpec{Pair: pairView.Pair, Count: pairView.Protection.Wanted})
		}
	}
	if len(specs) > 0 && d.view.Majority {
		d.propose(ledger.Entry{Kind: ledger.EntryObserved, Specs: specs})
	}
}
