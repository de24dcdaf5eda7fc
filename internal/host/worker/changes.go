package worker

import "time"

// This file lets periodic checks skip guests that are idle. A worker counts the signs that its guest may have changed: a
// different description from libvirt, an edit of its definition, any work other than upkeep or TRIM, and each call of
// RecordChange. An expensive check can be skipped for as long as the count stays the same.

// SweepEvery is how often an expensive check is repeated without any sign of a change, in case an event was lost.
const SweepEvery = 2 * time.Minute

// Revision identifies the state of a guest at the moment when a check began. The zero value never counts as up to date.
type Revision struct {
	changes uint64
	works   uint64 // works counts only the changes that are work.
	at      time.Time
}

// RecordChange records that a guest may have changed or is unhealthy, so that its checks are not skipped. It does not block.
func (p *Pool) RecordChange(uuid string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.of(uuid).changes++
}

// Revision returns the current revision of a guest. A check must take it before it inspects the guest, so that a change during
// the check is not missed. Work that is queued or running counts as a change.
func (p *Pool) Revision(now time.Time, uuid string) Revision {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.of(uuid)
	for _, t := range w.queue {
		w.recordWork(t.kind)
	}
	return Revision{changes: w.changes, works: w.works, at: now}
}

// Unchanged reports whether there was no sign of a change between an earlier revision and this one.
func (r Revision) Unchanged(since Revision) bool {
	return !since.at.IsZero() && r.changes == since.changes
}

// NoWorkSince is like Unchanged, but only work counts as a change. Unlike Unchanged, it stays true for a guest that is unhealthy.
func (r Revision) NoWorkSince(since Revision) bool {
	return !since.at.IsZero() && r.works == since.works
}

// CoveredBy reports whether the result of a check that was made at an earlier revision is still valid. That is so if the guest
// is unchanged, and less than SweepEvery has passed.
func (r Revision) CoveredBy(checked Revision) bool {
	return r.Unchanged(checked) && r.at.Sub(checked.at) < SweepEvery
}

// recordWork counts work as a change, unless it is of a kind that the periodic checks run themselves. The caller holds Pool.mu.
func (w *worker) recordWork(kind Kind) {
	if kind != Upkeep && kind != Trim {
		w.changes++
		w.works++
	}
}
