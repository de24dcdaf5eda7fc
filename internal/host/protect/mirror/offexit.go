package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/relay"
)

// A guest's images are watched from the moment when the agent has recorded them (offline.go). The agent may be down when the guest
// stops, or may not be the first to run after a power failure. This file covers the time in between: the relay knows when the guest's
// process exited, and an image that is newer has a change that no replica has.

// markChangedSinceExit replaces the stats of the images that were written after the guest's process had exited, so that a
// shutdown record with these stats shows a change.
func (d *Driver) markChangedSinceExit(ctx context.Context, uuid string, stop stopKind, stats map[string]ft.FileStat) {
	all, _ := d.Relay.Guests(ctx) // Without an answer there is no evidence of a change.
	i := slices.IndexFunc(all, func(g relay.Guest) bool { return g.UUID == uuid })
	for file, stat := range stats {
		if i >= 0 && isWrittenAfterExit(file, stat, all[i], stop) {
			stats[file] = shutdownrecord.Overwritten(stat)
		}
	}
}

// isWrittenAfterExit reports whether the stat of an image proves a write after the exit of the process g. A block device has only
// the kernel's count of written bytes, which the relay has watched since the exit, and which begins again at a boot.
//
// The clock of a file server may be slightly ahead. That is allowed for only after a crash, when a false alarm would prevent the
// guest's failover. After any other stop it costs just a resync, and a script may write to the image at once.
func isWrittenAfterExit(file string, stat ft.FileStat, g relay.Guest, stop stopKind) bool {
	if stat.Device != "" {
		return slices.Contains(g.Written, file) || g.BeforeBoot && stat.Bytes > 0
	}
	if g.ExitedBy.IsZero() {
		return false
	}
	lastOwnWrite := g.ExitedBy
	if stop == afterCrash && g.Crashed { // afterCrash alone includes a clean shutdown that the agent has not seen.
		lastOwnWrite = lastOwnWrite.Add(ownWritesMargin)
	}
	return stat.Modified > lastOwnWrite.UnixNano()
}

// RecordStopped gives a guest that has no process its shutdown record now, unless it has or needs none. It must precede anything
// that hides a change to the images, such as a start. It reports whether the record is still missing.
func (d *Driver) RecordStopped(ctx context.Context, g ft.Guest) (isMissing bool) {
	if d.ShutdownRecords == nil || !isOffWithReplica(g) && !mayHaveCrashed(g) {
		return false
	}
	stop := afterStop
	if mayHaveCrashed(g) {
		stop = afterCrash
	}
	d.recordShutdowns(ctx) // A guest that was shut down cleanly gets a complete record.
	d.recordImages(ctx, g, stop)
	_, found := d.ShutdownRecords.Get(g.UUID, ft.RolePrimary)
	return !found
}

// RecordOwnChanges stores in the local copy state whether the images of a guest were changed after it had stopped. It must precede
// the retirement of a copy, which ends the watch of its images. The leader then keeps such a copy until an operator discards it.
func (d *Driver) RecordOwnChanges(ctx context.Context, g ft.Guest) {
	if d.ShutdownRecords == nil || g.State.HasProcess() {
		return
	}
	d.RecordStopped(ctx, g)
	if d.ShutdownRecords.ChangedWhileOff(ctx, g.UUID, nil) != "" {
		d.Gate.CopyStates.Override(g.UUID, g.Pair.Replication.Generation)
	}
}
