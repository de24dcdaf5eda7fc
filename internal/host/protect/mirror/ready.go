package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// "Protected" promises that the guest could be started from its replica, although that start has never been tried. So a
// replica's host checks periodically whether it could start the guest now, and reports why not. The guest's host then sends the
// definition again, which repairs a missing definition or medium. A replica whose image is gone is marked as outdated (unfit
// for a failover), and the guest gets a new one.

const (
	// readyEvery is how often a healthy replica is checked, and unreadyEvery how often one with a problem is.
	readyEvery   = 30 * time.Second
	unreadyEvery = 5 * time.Second
	// readyCheckTimeout limits one check.
	readyCheckTimeout = 20 * time.Second
)

// lastCheck holds the results of the latest checks of a replica.
type lastCheck struct {
	// unreadyReason is why the guest could not be started from the replica, or empty.
	unreadyReason string
	loadedDrives  []string   // loadedDrives lists the drives that have a medium in the replica's definition, even if its process does not. It is nil if not known.
	leftOut       []string   // leftOut lists the replica's disks that the definition for a failover does not have.
	needsReopen   bool       // needsReopen asks the guest's host to have the exports reopened, to load new certificates.
	adapted       []string   // adapted describes the parts of the definition that this host would substitute.
	needsRenewal  bool       // needsRenewal means that the process is due for a restart or an eject: see isRenewalDue and mediaToEject.
	heavy         bool       // heavy means that the process has so much memory that its restart may be slow.
	bootSize      ft.Compute // bootSize is the size with which a failover would boot the guest.
	failures      int        // failures counts consecutive checks that ended in an error instead of a result.
}

// Unready returns why, at the last check, this host could not have started a guest from its replica. It returns an empty string
// if it could, or if it has no such replica.
func (r *Replicas) Unready(uuid string) string {
	return memoryOf(r.Workers, uuid).lastCheck.Get().unreadyReason
}

// recordLoaded remembers which of a replica's drives have a medium.
func (r *Replicas) recordLoaded(uuid string, media []ft.Medium) {
	drives := []string{}
	for _, m := range media {
		if m.Drive && (m.Path != "" || m.Network) {
			drives = append(drives, m.Target)
		}
	}
	memoryOf(r.Workers, uuid).lastCheck.Change(func(c *lastCheck) { c.loadedDrives = drives })
}

// recordBootSize remembers the size of the guest's own definition, which a replica's definition contains.
func (r *Replicas) recordBootSize(g ft.Guest, def protect.Definition) error {
	original, err := def.OriginalDefinition(g.Pair.AsPrimary())
	if err != nil {
		return err
	}
	size, err := r.Hypervisor.SizeOf(original.Definition)
	if err != nil {
		return err
	}
	var previous ft.Compute
	memoryOf(r.Workers, g.UUID).lastCheck.Change(func(c *lastCheck) {
		previous = c.bootSize
		c.bootSize = size
	})
	if size != cmp.Or(previous, g.Demand.Compute()) {
		r.OnChange()
	}
	return nil
}

// checkReadiness is the worker routine that checks whether a replica is ready for a failover. An error may be transient, as
// when libvirtd restarts, so the replica is reported as unready only after maxFailuresInARow errors in a row.
func (r *Replicas) checkReadiness(ctx context.Context, g ft.Guest) time.Duration {
	if r.Workers.Has(g.UUID, worker.Replica, worker.Promotion, worker.Switchover) { // The check would see the replica in an intermediate state.
		return protect.WatchEvery
	}
	checkCtx, cancel := clock.WithTimeout(ctx, readyCheckTimeout)
	defer cancel()
	previous := r.Unready(g.UUID)
	why, err := r.whyUnready(checkCtx, g.UUID)
	if ctx.Err() != nil {
		return 0
	}
	result := memoryOf(r.Workers, g.UUID).lastCheck.Change(func(c *lastCheck) {
		c.failures++
		if err == nil {
			c.unreadyReason = why
			c.failures = 0
		} else if c.failures >= maxFailuresInARow {
			c.unreadyReason = "the replica cannot be checked (" + err.Error() + ")"
		}
	})
	if result.unreadyReason != previous {
		r.Log.Info().Str("guest", g.Name).Str("unready", result.unreadyReason).Msg("the readiness of a replica has changed")
		r.OnChange()
	}
	if err != nil || why != "" {
		return unreadyEvery
	}
	return r.Workers.PollInterval(readyEvery)
}

func (r *Replicas) forgetChecks(uuid string) { memoryOf(r.Workers, uuid).lastCheck.Forget() }

// whyUnready returns why the guest could not be started from its replica now, or an empty string. It takes exclusive access
// only when it has to change the replica, because a failover must not wait for a check.
func (r *Replicas) whyUnready(ctx context.Context, uuid string) (string, error) {
	hv := r.Hypervisor
	g, err := hv.Guest(ctx, uuid)
	switch {
	case err != nil && hv.IsNoGuest(err):
		return "", nil
	case err != nil:
		return "", err
	case isReplica(g) && g.Pair.State().Outdated():
		return r.Unready(uuid), nil // Keep the last result, which may explain why the replica is outdated.
	case !inSync(g):
		return "", nil
	}
	if why, err := r.lostImage(ctx, g); why != "" || err != nil {
		if err == nil {
			err = r.Locked(ctx, uuid, func(ctx context.Context) error { return r.invalidateNowIfLost(ctx, uuid) })
		}
		if refusal := new(ft.Refusal); errors.As(err, &refusal) {
			return refusal.Detail, nil
		}
		return "", err
	}
	if m := g.Pair.Replication; len(m.Images) == 0 && m.Copied() > 0 && g.State.Active() { // Its metadata have no list of images yet.
		if err := r.Locked(ctx, uuid, func(ctx context.Context) error { return r.listImages(ctx, uuid) }); err != nil {
			return "", err
		}
	}
	if isRestingReplica(g) {
		if why, err := r.checkResting(ctx, g); why != "" || err != nil {
			return why, err
		}
	}
	return r.missingRequirement(ctx, g)
}

// missingRequirement describes something that a replica's definition needs and that this host does not have, or returns an
// empty string.
func (r *Replicas) missingRequirement(ctx context.Context, g ft.Guest) (string, error) {
	hv := r.Hypervisor
	stored, err := hv.OriginalDefinition(ctx, g.UUID)
	if err != nil {
		return "", err
	}
	if defined, err := hv.DefinedAsSecondary(ctx, g.UUID); err != nil || !defined {
		return r.definitionProblem(ctx, g, err)
	}
	def, err := hv.ReadSpec(stored.Definition)
	if err != nil {
		return "", err
	}
	if err := r.recordBootSize(g, def); err != nil {
		return "", err
	}
	if running, err := r.RunningDefinition(ctx, g.UUID); err != nil || len(running.Guest().Disks) == len(def.Guest().Disks) && !sameImages(running, def) {
		return "the images in its definition differ from those that its process has open", err
	}
	media, err := hv.Media(stored.Definition)
	if err == nil {
		r.recordLoaded(g.UUID, media)
	}
	for _, spec := range def.Guest().Disks {
		media = append(media, ft.Medium{Path: spec.Image})
	}
	for _, m := range slices.DeleteFunc(media, func(m ft.Medium) bool { return m.Path == "" }) {
		if state, err := hv.FileState(ctx, m.Path); err != nil || state == ft.FileMissing {
			return fmt.Sprintf("%s does not exist", m.Path), err
		}
	}
	if why, err := r.readOnlyDiskProblem(ctx, g, def); err != nil || why != "" {
		return why, err
	}
	if why, err := r.missingPart(ctx, g, def); err != nil || why != "" {
		return why, err
	}
	original, originalErr := r.storedOriginal(ctx, g, def)
	if err = errors.Join(err, originalErr); err != nil {
		return "", err
	}
	if err := r.recordLeftOut(g, def, original.Definition); err != nil {
		return "", err
	}
	if why, err := r.secretProblem(ctx, def.Guest(), original.Definition); err != nil || why != "" {
		return why, err
	}
	return r.Lacks(ctx, g, original.Definition)
}

// definitionProblem returns the problem to report for a replica that is not defined as a replica. It returns an empty string if
// the guest has just left this process in a switchover, because the redefinition follows shortly. A non-nil err is passed
// through.
func (r *Replicas) definitionProblem(ctx context.Context, g ft.Guest, err error) (string, error) {
	if err != nil {
		return "", err
	}
	def, err := r.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return "", err
	}
	if _, notReplica := def.OriginalDefinition(*g.Pair); notReplica != nil {
		return "", nil //nolint:nilerr // it is no replica's process, but the one that the guest has left
	}
	return "its definition was removed or replaced", nil
}

// lostImage describes an image of a replica that was deleted, replaced by another file, or exchanged in the definition. The
// guest's writes are then not in the file that a failover would open. It returns an empty string if all images are intact.
func (r *Replicas) lostImage(ctx context.Context, g ft.Guest) (string, error) {
	if !inSync(g) {
		return "", nil
	}
	if image, err := r.foreignImage(ctx, g.UUID); err != nil || image != "" {
		return "it was given a different image, " + image, err
	}
	if !g.State.Active() {
		return "", nil
	}
	def, err := r.RunningDefinition(ctx, g.UUID)
	if err != nil {
		return "", err
	}
	for n, disk := range def.Guest().Disks {
		state, err := r.Hypervisor.FileState(ctx, disk.Image)
		if err != nil || state == ft.FileMissing {
			return fmt.Sprintf("its image %s was deleted or moved", disk.Image), err
		}
		if state != ft.FileUnused {
			continue
		}
		// QEMU must have locked an exported image, so an unlocked file at its path is a different file.
		if exported, err := r.isExported(ctx, g.UUID, g.Pair.Replication.Exports.Of(n)); err != nil || exported {
			return fmt.Sprintf("its image %s was replaced by another file", disk.Image), err
		}
	}
	return "", nil
}

// isExported reports whether a replica's process exports the disk with the given export number.
func (r *Replicas) isExported(ctx context.Context, uuid string, disk int) (exported bool, err error) {
	err = r.WithMonitor(ctx, uuid, func(m protect.Monitor) error {
		all, err := qmp.On(m).QueryBlockExports(ctx)
		exported = slices.ContainsFunc(all, func(e qmp.Export) bool { return strings.HasSuffix(e.ID, protect.ExportOf(disk)) })
		return err
	})
	return exported, err
}

// invalidateNowIfLost reads a replica's current description and calls invalidateIfLost.
func (r *Replicas) invalidateNowIfLost(ctx context.Context, uuid string) error {
	g, err := r.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	return r.invalidateIfLost(ctx, g)
}

// invalidateIfLost marks a replica that has lost an image as never having been in sync, and returns a refusal. Nothing then
// starts the guest from it, and no resync relies on its files. If the images cannot be checked quickly, it only logs that, so
// that a failover is not delayed. The caller has exclusive access to the replica.
func (r *Replicas) invalidateIfLost(ctx context.Context, g ft.Guest) error {
	checkCtx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	why, err := r.lostImage(checkCtx, g)
	if err != nil {
		r.Log.Warn().Err(err).Str("guest", g.Name).Msg("the images of a replica could not be checked")
	}
	if err != nil || why == "" {
		return ctx.Err()
	}
	if err := r.Apply(ctx, g, ft.Invalidate{}); err != nil {
		return err
	}
	return protect.Refuse(ft.RefusedOutdated, "the replica of %s on %s is lost: %s", g.Name, r.Host, why)
}
