package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
)

// While a guest is shut off, no write to its images reaches the replicas. So the guest's host keeps comparing the image files
// with the guest's shutdown record, which has their size and modification time from when the guest stopped. If someone has
// modified an image, the host asks the leader to outdate the replicas: to mark them as unfit for a failover. This needs
// positive evidence of a change. A missing image does not count, because the replica may then be the only copy left.

// watchOffline is the worker routine that watches the images and the definition of a guest that is shut off.
func (d *Driver) watchOffline(ctx context.Context, g ft.Guest) time.Duration {
	if err := d.checkOffline(ctx, g); err != nil && ctx.Err() == nil {
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest is shut off and its shutdown record does not match, but its replica is not outdated yet: trying again")
	}
	if d.Off != nil {
		d.refreshOffStatus(ctx, g)
	}
	return recordsEvery
}

// isOff reports whether g is a mirrored guest that is shut off and is not known to have crashed. offcrash.go deals with a
// crashed guest.
func isOff(g ft.Guest) bool {
	if !isRelayedPrimary(g.Pair) || g.State.Active() {
		return false
	}
	return g.Stopped != ft.StopCrashed && g.Pair.State() != ft.Diskless
}

// checkOffline outdates the replicas of a shut-off guest if its images have changed. If the guest has no shutdown record, it
// creates one.
func (d *Driver) checkOffline(ctx context.Context, g ft.Guest) error {
	record, found := d.ShutdownRecords.Get(g.UUID, ft.RolePrimary)
	if !found {
		if !mayHaveCrashed(g) {
			d.recordImages(ctx, g, afterStop)
		}
		return nil
	}
	if slices.Max(coveredBy(record)) < g.Pair.Replication.NewestReplica() { // The record is about an earlier replica.
		return d.ShutdownRecords.Drop(g.UUID)
	}
	if d.offlineChange(ctx, g.UUID, g.Pair.Replication) == "" {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.DropWithin)
	defer cancel()
	return worker.Postponed(d.Workers.Do(ctx, g.UUID, worker.LostReplica, func(ctx context.Context) error { return d.outdateIfChanged(ctx, g.UUID) }))
}

// outdateIfChanged checks a shut-off guest's images again, and outdates its replicas if they have changed. The caller has
// exclusive access to the guest.
func (d *Driver) outdateIfChanged(ctx context.Context, uuid string) error {
	g, err := d.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isOff(g) && !mayHaveCrashed(g) { // If the guest was started, its own QEMU may have caused the change.
		return err
	}
	record, _ := d.ShutdownRecords.Get(uuid, ft.RolePrimary)
	if why := d.offlineChange(ctx, uuid, g.Pair.Replication); why != "" {
		// The guest may have been failed over already. Then nothing can be outdated, and only this copy has the change.
		d.Gate.CopyStates.Override(uuid, g.Pair.Replication.Generation)
		return d.outdateChanged(ctx, g, slices.Max(coveredBy(record)), why)
	}
	return nil
}

// offlineChange describes a change since the guest's shutdown that needs a resync, such as a modified image or exchanged disks.
// It returns an empty string if there is none. Changes that the replicas can adopt in place do not count.
func (d *Driver) offlineChange(ctx context.Context, uuid string, m *ft.Replication) string {
	record, found := d.ShutdownRecords.Get(uuid, ft.RolePrimary)
	if !found {
		return ""
	}
	var doc string
	var def protect.Definition
	if !record.Crashed {
		doc, def = d.nextDefinition(ctx, uuid)
	}
	images := map[string]string{}
	if def != nil {
		for _, disk := range d.disksToHave(ctx, def.Guest(), m) {
			images[disk.Image] = recordedImage(record, m, disk.Target)
		}
	}
	if file := d.ShutdownRecords.ChangedWhileOff(ctx, uuid, images); file != "" {
		return file + " was changed while it was shut off"
	}
	if def == nil || d.Off == nil || !m.State.State().HasReplica() {
		return ""
	}
	if def.ReplicationMetadata().Sources != m.Sources || hasExchangedDisks(record, def.Guest().Disks, m) {
		return "its disks were replaced while it was shut off"
	}
	if digests, err := d.Off.DefinitionDigests(doc); err == nil && record.DefinitionDigests != nil {
		for _, part := range []string{ft.PartName, ft.PartTPM, ft.PartFirmware} {
			if digests[part] != record.DefinitionDigests[part] {
				return "its " + part + " was changed while it was shut off"
			}
		}
	}
	return ""
}

// nextDefinition returns the definition that a guest would start with, as XML and parsed. It returns zero values if the
// definition cannot be read.
func (d *Driver) nextDefinition(ctx context.Context, uuid string) (string, protect.Definition) {
	doc, err := d.Hypervisor.DomainXML(ctx, uuid)
	if err != nil {
		return "", nil
	}
	def, err := d.Hypervisor.ReadSpec(doc)
	if err != nil {
		return "", nil
	}
	return doc, def
}

// disksToHave returns the disks whose images must match the shutdown record. It omits newly added disks if the cluster does not
// copy such disks while a guest is shut off.
func (d *Driver) disksToHave(ctx context.Context, g ft.GuestSpec, m *ft.Replication) []ft.DiskSpec {
	added, _ := diskDifference(m, g.Disks)
	if len(added) > 0 && !d.addsDisks(g.UUID) {
		added = nil
	}
	return slices.DeleteFunc(slices.Clone(g.Disks), func(disk ft.DiskSpec) bool { return slices.Contains(added, disk.Target) })
}

// recordedImage returns the path under which a shutdown record has a disk's image, or an empty string if that is not known.
func recordedImage(record shutdownrecord.Record, m *ft.Replication, disk string) string {
	if files := record.Layouts[disk].Files; len(files) > 0 {
		return files[0]
	}
	i := slices.Index(m.CopiedDisks(), disk)
	if i < 0 || len(m.Images) != len(m.CopiedDisks()) {
		return ""
	}
	return recordedFile(record, m.Images[i])
}

// addsDisks reports whether this host copies disks that are added to a guest while it is shut off.
func (d *Driver) addsDisks(uuid string) bool {
	return d.Off != nil && isRelayedPrimary(d.Workers.Guest(uuid).Pair)
}

// hasExchangedDisks reports whether a replica would have to give up one disk for another. An image that was only moved does not
// count: it has a new path, and is checked against the recorded stat of its old path.
func hasExchangedDisks(record shutdownrecord.Record, disks []ft.DiskSpec, m *ft.Replication) bool {
	if added, detached := diskDifference(m, disks); len(added) > 0 && len(detached) > 0 {
		return true
	}
	if len(m.Images) != len(m.CopiedDisks()) {
		return false
	}
	return slices.ContainsFunc(disks, func(disk ft.DiskSpec) bool {
		i := slices.Index(m.CopiedDisks(), disk.Target)
		if i < 0 || m.Images[i] == protect.DigestOf(disk) {
			return false
		}
		_, recorded := record.Files[disk.Image]
		return recorded || strings.HasPrefix(disk.Image, "/dev/") || recordedFile(record, m.Images[i]) == ""
	})
}

// recordedFile returns the file in a shutdown record whose path has the given digest, or an empty string. Block devices are
// excluded, because without a file's stat nothing shows that an image was only moved.
func recordedFile(record shutdownrecord.Record, digest string) string {
	for file, stat := range record.Files {
		if stat.Device == "" && protect.DigestOf(ft.DiskSpec{Image: file}) == digest {
			return file
		}
	}
	return ""
}

// stopKind says how the process of a guest without a shutdown record has ended.
type stopKind uint8

const (
	afterStop  stopKind = iota // The guest was stopped on purpose.
	afterCrash                 // The guest has crashed, or may have.
)

// recordImages creates a shutdown record from the current file stats, for a guest that has none. Such a record detects later
// changes, but does not show that the replicas equal the images.
func (d *Driver) recordImages(ctx context.Context, g ft.Guest, stop stopKind) {
	record, found := d.ShutdownRecords.Get(g.UUID, ft.RolePrimary)
	if found && record.Crashed && stop == afterStop {
		_ = d.ShutdownRecords.Change(g.UUID, func(record *shutdownrecord.Record) { record.Crashed = false }) // After an error, the next call tries again.
	}
	if found || !g.Pair.State().HasReplica() {
		return
	}
	starts := d.ShutdownRecords.Starts(g.UUID)
	doc, def := d.nextDefinition(ctx, g.UUID)
	if def == nil {
		return
	}
	var images []string
	for _, disk := range def.Guest().Disks {
		if d.Hypervisor.IsGone(ctx, disk.Image) { // A missing image would count as changed when it reappears.
			return
		}
		images = append(images, disk.Image)
	}
	record = shutdownrecord.Record{Role: ft.RolePrimary, Generation: g.Pair.Replication.Generation, Crashed: stop == afterCrash}
	record.Files = d.ShutdownRecords.KnownFileStats(ctx, images)
	maps.Copy(record.Files, d.ShutdownRecords.KnownFileStats(ctx, d.filesBelow(ctx, doc, def.Guest().Disks)))
	d.markChangedSinceExit(ctx, g.UUID, stop, record.Files)
	record.DefinitionDigests = ft.DefinitionDigests(memoryOf(d.Workers, g.UUID).sentDigests.Get())
	d.recordingMu.Lock()
	defer d.recordingMu.Unlock()
	_ = d.ShutdownRecords.PutUnlessStarted(g.UUID, record, starts) // After an error, the next check tries again.
}

// filesBelow returns the backing files and external data files of some disks. It skips images that cannot be read quickly.
func (d *Driver) filesBelow(ctx context.Context, doc string, disks []ft.DiskSpec) (files []string) {
	ctx, cancel := clock.WithTimeout(ctx, answerTimeout)
	defer cancel()
	for _, spec := range disks {
		if d.Off == nil || spec.Format == "raw" {
			continue
		}
		if disk, err := d.Off.OpenOffDisk(ctx, doc, spec.Target); err == nil {
			files = append(files, disk.Files()[1:]...)
		}
	}
	return files
}

// outdateChanged asks the leader to outdate the replicas of a shut-off guest, and then records in the metadata why it needs a
// resync. generation is the number of the newest replica. It comes from the shutdown record, because reverting a snapshot
// brings back older metadata. The caller has exclusive access to the guest.
func (d *Driver) outdateChanged(ctx context.Context, g ft.Guest, generation int, why string) error {
	upTo, err := g.Pair.Apply(ft.Reboot{}, ft.SkipGenerations{UpTo: generation})
	if err != nil {
		return err
	}
	// The leader outdates nothing during a switchover, and this call may be a step of that switchover. So do not wait here;
	// watchOffline tries again.
	if err := d.Leases.Confirm(ctx, g.UUID, upTo, true); err != nil {
		d.Log.Debug().Err(err).Str("guest", g.Name).Msg("the leader has not outdated the replica of a guest that is shut off")
		return protect.Refuse(ft.RefusedBusy, "%s needs a new replica first, because %s", g.Name, why)
	}
	m := g.Pair.Replication
	suspension := ft.Suspension{}
	if m.Suspended != nil {
		suspension = *m.Suspended
	}
	suspension.Why = why
	if _, err := d.Store().Update(ctx, g.UUID, *g.Pair, ft.Reboot{}, ft.SetSuspension{Suspension: suspension}); err != nil {
		return err
	}
	ref := wire.SecondaryRef{Term: d.Leader.Highest(), By: d.Host, Pair: g.Pair.Name, UUID: g.UUID, Generation: generation}
	var notifyErr error // A failure is only logged, because the cluster state already has the replicas as outdated.
	for _, replica := range m.Replicas() {
		notifyErr = errors.Join(notifyErr, d.Peers.OutdateSecondary(ctx, replica.Host, ref))
	}
	d.Log.Warn().Str("guest", g.Name).Str("why", why).AnErr("replica_not_told", notifyErr).Msg("an image was changed while its guest was shut off: the replica is outdated")
	return d.ShutdownRecords.Drop(g.UUID)
}
