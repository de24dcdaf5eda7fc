package mirror

import (
	"context"
	"time"

	"ftagent/internal/ft"
)

// An operator may repair the images of a guest that has crashed, or that was running when its host lost power. A failover would
// discard that repair, so these images are watched like those of a guest that was shut off (offline.go). Only the files count:
// the definition may lack disks that the guest was running with, and its replicas must keep those.

// mayHaveCrashed reports whether g is a mirrored guest with a replica whose process has ended, and may have crashed.
func mayHaveCrashed(g ft.Guest) bool {
	if !isRelayedPrimary(g.Pair) || g.State.HasProcess() || g.Lingers {
		return false
	}
	crashed := g.Stopped == ft.StopCrashed || g.StopUnknown
	return crashed && g.Pair.State().HasReplica() && g.Pair.State() != ft.Diskless
}

// watchCrashed is the worker routine that records the images of a crashed guest, and outdates its replicas if they change. The
// agent's own attempts to restart the guest do not count as changes.
func (d *Driver) watchCrashed(ctx context.Context, g ft.Guest) time.Duration {
	d.RecordStopped(ctx, g)
	if isOff(g) { // watchOffline checks the record.
		return recordsEvery
	}
	if err := d.checkOffline(ctx, g); err != nil && ctx.Err() == nil {
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("an image was changed after the guest had crashed, but its replica is not outdated yet: trying again")
	}
	return recordsEvery
}
