package server

import "ftagent/internal/relay/nbd"

// QEMU's mirror job passes no flush on. So a write to a write-through export is acknowledged only after a flush that has followed it.
// FUA would not do: a QEMU that exports a bare file node flushes before it counts the write, and skips a flush if it has counted none.

// takesFlushes reports whether the guest waits for the replica's disk. One that is syncing is spared that until Latch begins its own flush.
func (l *link) takesFlushes() bool { return l.resync == nil || l.resync.flushed }

// writeThrough makes a request that was just confirmed wait for a flush, if it is a write that must be on the replica's disk.
func (l *link) writeThrough(q *request) {
	if wanted := q.through || q.Flags&nbd.FUA != 0; !wanted || !q.writes() || !l.takesFlushes() {
		return
	}
	q.waits++
	flush := &request{Request: nbd.Request{Command: nbd.Flush}, began: q.began, waits: 1, done: func(flush *request) {
		q.errno = max(q.errno, flush.errno)
		q.leave()
	}}
	l.add(flush, flush.whole())
	flush.leave()
}
