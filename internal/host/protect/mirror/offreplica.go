package mirror

import (
	"context"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
)

// The replica of a shut-off guest may have no process, for example after its host has rebooted. Such a replica is called
// resting. Nothing locks its images, so each periodic readiness check (ready.go) looks for changes to them. A changed replica
// is outdated: it declares that no failover may use it.

// restingImages is what this agent has seen of a replica's images since the replica last had a process.
type restingImages struct {
	fileStats map[string]ft.FileStat // fileStats comes from the first check at which all images existed. It is nil until then.
	missing   bool
}

// isRestingReplica reports whether g is a replica that is in sync but has no process.
func isRestingReplica(g ft.Guest) bool { return inSync(g) && !g.State.Active() }

// forgetResting discards the stats of a replica's images. Call it before doing anything that may write to them, or the write
// would outdate the replica. The caller has exclusive access to the replica.
func (r *Replicas) forgetResting(uuid string) { memoryOf(r.Workers, uuid).restingImages.Forget() }

// checkResting returns why the images of a replica without a process are unusable, or an empty string. A modified image
// outdates the replica. A missing image does not, because its storage may only be late.
func (r *Replicas) checkResting(ctx context.Context, g ft.Guest) (string, error) {
	def, err := r.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return "", err
	}
	var images []string
	for _, disk := range def.Guest().Disks {
		images = append(images, disk.Image)
	}
	missing, err := r.firstMissing(ctx, images)
	if err != nil {
		return "", err
	}
	seen := memoryOf(r.Workers, g.UUID).restingImages.Change(func(state *restingImages) { state.missing = missing != "" })
	if missing != "" {
		return missing + " does not exist", nil
	}
	if r.ShutdownRecords == nil || seen.fileStats != nil && r.writtenImage(ctx, g.UUID) == "" {
		return "", nil
	}
	err = r.Locked(ctx, g.UUID, func(ctx context.Context) error {
		g, err := r.Hypervisor.Guest(ctx, g.UUID)
		if err != nil || !isRestingReplica(g) {
			return err
		}
		if memoryOf(r.Workers, g.UUID).restingImages.Get().fileStats == nil {
			memoryOf(r.Workers, g.UUID).restingImages.Set(restingImages{fileStats: r.ShutdownRecords.KnownFileStats(ctx, images)})
		}
		for _, image := range images { // The image may have been replaced while no agent was running.
			if r.IsReplaced(ctx, g, image) {
				return r.outdateSelf(ctx, g, image+" was replaced")
			}
		}
		return r.outdateIfWritten(ctx, g)
	})
	if hasCode(err, ft.RefusedOutdated) {
		return "an image of the replica was changed", nil
	}
	return "", err
}

// firstMissing returns the first of some images that does not exist, or an empty string.
func (r *Replicas) firstMissing(ctx context.Context, images []string) (string, error) {
	for _, image := range images {
		if state, err := r.Hypervisor.FileState(ctx, image); err != nil || state == ft.FileMissing {
			return image, err
		}
		if !strings.HasPrefix(image, "/dev/") {
			continue
		}
		if exists, err := r.Hypervisor.HasImage(ctx, image); err == nil && !exists { // A block device does not have to belong to a storage pool.
			return image, nil
		}
	}
	return "", nil
}

// writtenImage returns an image that was modified while the replica had no process, or an empty string.
func (r *Replicas) writtenImage(ctx context.Context, uuid string) string {
	fileStats := memoryOf(r.Workers, uuid).restingImages.Get().fileStats
	if len(fileStats) == 0 {
		return ""
	}
	return r.ShutdownRecords.Changed(ctx, shutdownrecord.Record{Files: fileStats}, nil)
}

// outdateIfWritten outdates a replica and returns a refusal if one of its images was modified while it had no process. The
// caller has exclusive access to the replica.
func (r *Replicas) outdateIfWritten(ctx context.Context, g ft.Guest) error {
	if image := r.writtenImage(ctx, g.UUID); image != "" {
		return r.outdateSelf(ctx, g, image+" was changed")
	}
	return nil
}

// outdateIfForeign outdates a replica without a process, and returns a refusal, if a new process would write to a file that is not
// only the replica's. The caller has exclusive access to the replica.
func (r *Replicas) outdateIfForeign(ctx context.Context, g ft.Guest) error {
	if g.State.Active() {
		return nil
	}
	check, err := r.CheckCopy(ctx, g)
	if err == nil && check.IsForeign() {
		return r.outdateSelf(ctx, g, check.Reason(r.Host))
	}
	return err
}

// revive starts the process of a replica whose guest is shut off, and returns the updated description. The replica is still in
// sync, because its old process lost no write that the guest had flushed. The caller has exclusive access to the replica.
//
// The images have not been watched all the time since then. So unless they have a shutdown record, revive stores an empty one,
// which makes the next resync compare them.
func (r *Replicas) revive(ctx context.Context, req wire.CreateSecondary, g ft.Guest) (ft.Guest, error) {
	if err := r.outdateIfWritten(ctx, g); err != nil {
		return g, err
	}
	if r.ShutdownRecords != nil {
		if _, found := r.ShutdownRecords.Get(g.UUID, ft.RoleSecondary); !found {
			if err := r.ShutdownRecords.Put(g.UUID, shutdownrecord.Record{Role: ft.RoleSecondary, Generation: g.Pair.Replication.Generation}); err != nil {
				return g, err
			}
		}
	}
	if _, err := r.startAndExport(ctx, g, clientOf(req)); err != nil {
		return g, err
	}
	return r.Hypervisor.Guest(ctx, g.UUID)
}
