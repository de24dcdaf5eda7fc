package ledger

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

// outdatingsMax is how many outdatings a record keeps. Older replicas have usually been replaced.
const outdatingsMax = 4

// outdate rules out the secondaries of a record up to a generation. A record that an entry has just made does not know since
// when they lack writes.
func (l *Ledger) outdate(w *ft.ServeRecord, generation int, at time.Time) {
	if w.Outdated(generation) {
		return
	}
	if l.Version >= ft.LedgerNewest && !w.Replicated && w.Count > 1 {
		w.Outdatings = last(append(slices.Clip(w.Outdatings), ft.Outdating{After: w.Generation, UpTo: generation, At: at}), outdatingsMax)
	}
	w.Generation = generation
}
