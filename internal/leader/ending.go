package leader

import (
	"time"

	"ftagent/internal/ft"
)

// The end of a pair is in the ledger before its guest loses its metadata, or a leader would write them again. If the guest keeps them,
// the end is taken back: its host has failed, the leader was lost in between, or a forgotten host is back.

// UnsetTimeout limits removing the metadata of a half. For a protected guest, this also ends the secondary.
const UnsetTimeout = 30 * time.Second

// Ending is since when a guest has kept its metadata after the end with this ft.GuestNote.EndCount.
type Ending struct {
	Count int
	Since time.Time
}

// outlivesEnd reports whether a guest has kept its metadata, and nothing is going to remove them. before is State.Endings of the last Step.
func (d *decision) outlivesEnd(w ft.ServeRecord, guest *reportedHalf, before map[string]Ending) bool {
	n := w.Guest
	if n.Ended == 0 || n.Protected() || n.EndedAway || guest.guest.Pair == nil || !tells(guest.host) {
		return false
	}
	if open := openMove(d.run, w.Pair); open != nil && open.move.Kind == ft.KindUnprotect {
		return false
	}
	e, known := before[w.Pair]
	if !known || e.Count != n.EndCount {
		e = Ending{n.EndCount, d.now}
	}
	d.state.Endings[w.Pair] = e
	return d.now.Add(-guest.host.Age).Sub(e.Since) > UnsetTimeout
}

// unprotectFailed spares a guest that wait, because the move that was to end its pair is over.
func (d *decision) unprotectFailed(pair string) {
	d.state.Endings[pair] = Ending{d.state.Ledger.ServeRecord(pair).Guest.EndCount, d.now.Add(-UnsetTimeout)}
}
