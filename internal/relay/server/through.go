package server

// QEMU's mirror job passes no flush on. So each write to a write-through export is sent with FUA, and is on the replica's disk when it is
// acknowledged. A disk that is syncing is spared that like a flush, until Latch begins its own.

// takesFlushes reports whether the guest waits for the replica's disk.
func (l *link) takesFlushes() bool { return l.resync == nil || l.resync.flushed }

// needsFUA reports whether an entry must be sent with FUA now.
func (l *link) needsFUA(e *entry) bool { return e.through && l.takesFlushes() }

// missedLatch reports whether a write that was just confirmed must be sent again: it had no FUA, and the flush of Latch may have overtaken it.
func (l *link) missedLatch(e *entry) bool { return l.needsFUA(e) && !e.fua }
