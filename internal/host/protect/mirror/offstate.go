package mirror

import (
	"context"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/machine/diskimage"
)

// The shutdown record of a shut-off guest has digests of the definition that its replicas have. When an operator edits the
// definition, the code in this file finds the difference and reports it to the leader. offupdate.go then updates the existing
// replicas, without copying the unchanged disks again.

// offStatus is the result of the last check of a guest that is shut off.
type offStatus struct {
	ft.OffGuest
	stop         ft.Stop // stop is ft.StopSaved if libvirt has saved memory, and otherwise ft.StopShutOff. It is zero before the first check.
	missingImage string  // missingImage is an image that does not exist, or empty.
}

// sentDigests has the digests of the definition that was last sent to a running guest's replicas. They go into the guest's
// shutdown record.
type sentDigests ft.DefinitionDigests

// currentDigests returns the digests of the guest's current definition, or nil if they are not known. In that case the
// definition is sent again once the guest is shut off.
func (j *Job) currentDigests(ctx context.Context) sentDigests {
	if j.driver.Off == nil {
		return nil
	}
	_, digests, _ := j.driver.originalDefinition(ctx, j.Order.GuestUUID(), j.Metadata)
	return sentDigests(digests)
}

// WithOffState returns the description of a shut-off guest with the differences between it and its replicas added. It sets
// Unready if one of the guest's images is missing.
func (d *Driver) WithOffState(g ft.Guest) ft.Guest {
	g = d.withMissingImages(g)
	if isRelayedPrimary(g.Pair) && g.State.Active() { // forgetOffState is called only for a guest that had a replica while it was off.
		memoryOf(d.Workers, g.UUID).offStatus.Forget()
	}
	if d.Off == nil || !canCopyOff(g) {
		return g
	}
	status := memoryOf(d.Workers, g.UUID).offStatus.Get()
	if status.missingImage != "" {
		g.Unready = status.missingImage + " does not exist"
	}
	g.Off = &status.OffGuest
	switch {
	case status.stop == ft.StopSaved: // libvirt forgets that a guest was saved when libvirtd restarts.
		g.Stopped = ft.StopSaved
	case status.stop == ft.StopShutOff && g.Stopped == ft.StopSaved: // libvirt keeps reporting "saved" after virsh managedsave-remove.
		g.Stopped = ft.StopShutOff
	}
	return g
}

// refreshOffStatus refreshes the status that WithOffState reports, and triggers an update of the replicas when it changes. It
// needs no exclusive access to the guest, so it keeps working during a copy.
func (d *Driver) refreshOffStatus(ctx context.Context, g ft.Guest) {
	saved, err := d.Off.IsSaved(ctx, g.UUID)
	status := offStatus{d.offState(ctx, g.UUID, *g.Pair), ft.StopShutOff, d.missingImage(ctx, g)}
	if saved {
		status.stop = ft.StopSaved
	}
	if err != nil || ctx.Err() != nil || status == memoryOf(d.Workers, g.UUID).offStatus.Get() {
		return
	}
	memoryOf(d.Workers, g.UUID).offStatus.Set(status)
	d.Workers.Hurry(g.UUID, offUpdateRoutine)
	d.Leader.ReportSoon()
}

// missingImage returns the image of a copied disk that does not exist, or an empty string.
func (d *Driver) missingImage(ctx context.Context, g ft.Guest) string {
	_, def := d.nextDefinition(ctx, g.UUID)
	if def == nil {
		return memoryOf(d.Workers, g.UUID).offStatus.Get().missingImage
	}
	for _, disk := range def.Guest().Disks {
		if slices.Contains(g.Pair.Replication.CopiedDisks(), disk.Target) && d.Hypervisor.IsGone(ctx, disk.Image) {
			return disk.Image
		}
	}
	return ""
}

func (d *Driver) forgetOffState(uuid string) {
	memoryOf(d.Workers, uuid).offStatus.Forget()
	memoryOf(d.Workers, uuid).sentDigests.Forget()
	memoryOf(d.Workers, uuid).updatedReplicas.Forget()
}

// offState compares a shut-off guest's definition and firmware state with what its replicas have.
func (d *Driver) offState(ctx context.Context, uuid string, m ft.PairMetadata) ft.OffGuest {
	record, found := d.ShutdownRecords.Get(uuid, ft.RolePrimary)
	if !found || !m.State().HasReplica() {
		return ft.OffGuest{}
	}
	original, digests, err := d.originalDefinition(ctx, uuid, m)
	if err != nil {
		return ft.OffGuest{DefinitionChanges: memoryOf(d.Workers, uuid).offStatus.Get().DefinitionChanges}
	}
	var changes []string
	if record.DefinitionDigests != nil {
		// A changed backing chain also changes ft.PartDisks, so it is not listed separately.
		isChain := func(part string) bool { return strings.HasPrefix(part, diskimage.ChainPart) }
		changes = slices.DeleteFunc(digests.Changes(record.DefinitionDigests), isChain)
	}
	if def, err := d.Hypervisor.ReadSpec(original.Definition); err == nil { // If the definition cannot be parsed, the digests still show the change.
		added, detached := diskDifference(m.Replication, def.Guest().Disks)
		if len(added) > 0 {
			changes = append(except(changes, []string{ft.PartDisks}), "new "+ft.NameDisks(added))
		}
		if len(detached) > 0 {
			changes = append(except(changes, []string{ft.PartDisks}), "detached "+ft.NameDisks(detached))
		}
	}
	changes = append(changes, record.Firmware.Changed...)
	if record.Due == shutdownrecord.ComparisonDue {
		changes = append(changes, "possibly the contents of its disks")
	}
	return ft.OffGuest{DefinitionChanges: strings.Join(changes, ", "), Updated: record.DefinitionDigests != nil && len(changes) == 0}
}

// diskDifference returns the disks that only the guest has, and those that only its replicas have.
func diskDifference(m *ft.Replication, disks []ft.DiskSpec) (added, detached []string) {
	var names []string
	for _, disk := range disks {
		names = append(names, disk.Target)
	}
	return m.NotCopied(names), except(m.CopiedDisks(), names)
}
