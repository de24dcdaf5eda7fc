package mirror

import (
	"context"
	"maps"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/offcopy"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
)

// A replica that was copied or compared while its guest was shut off equals the guest's disks. This file says so in the guest's
// shutdown record, so that the next start keeps that replica, as it does after a clean shutdown.

// layoutsOf returns the layouts of open disks, without the firmware variables. Only QEMU could tell their drivers.
func layoutsOf(disks map[string]offcopy.GuestDisk) map[string]datapath.Layout {
	all := map[string]datapath.Layout{}
	for name, disk := range disks {
		if name != datapath.VariablesDisk {
			all[name] = datapath.Layout{Bytes: disk.Size(), Files: disk.Files()}
		}
	}
	return all
}

// hasAllFiles reports whether stats has an entry for each file of some layouts. A change to any other file would go unnoticed.
func hasAllFiles(stats map[string]ft.FileStat, layouts map[string]datapath.Layout) bool {
	return !slices.ContainsFunc(filesIn(layouts), func(file string) bool { return stats[file] == ft.FileStat{} })
}

// recordAfterCopy returns the shutdown record of a guest whose disks have just been copied to the replica of a generation. It
// still covers the replicas in keep, if the previous record has done so.
func (j *offJob) recordAfterCopy(generation int, keep ft.Replicas) shutdownrecord.Record {
	previous := j.shutdownRecord
	record := shutdownrecord.Record{Role: ft.RolePrimary, Generation: generation, Files: j.fileStats, DefinitionDigests: j.digests}
	record.Firmware.Seen = previous.Firmware.Seen // The next check finds a change that was made during the copy.
	record.Due = min(previous.Due, shutdownrecord.UpdateDue)
	layouts := layoutsOf(j.disks)
	if !hasAllFiles(record.Files, layouts) {
		return record
	}
	record.Layouts = layouts
	if maps.Equal(previous.Files, record.Files) && maps.EqualFunc(previous.Layouts, layouts, datapath.Layout.Equal) {
		record.MissingRanges = previous.MissingRanges
		record.Others = keep.Where(func(r ft.Replica) bool { return slices.Contains(coveredBy(previous), r.Generation) }).Generations()
	}
	return record
}

// recordArrival creates the shutdown record of a guest that was switched over to this host while it was shut off. The old host
// has compared its images with these, and they are now the guest's replica.
func (d *Driver) recordArrival(ctx context.Context, g ft.Guest, oldHost ft.HostID) error {
	d.recordImages(ctx, g, afterStop)
	var layouts map[string]datapath.Layout
	m := g.Pair.Replication
	if !m.HasSet() || len(m.Listed().Current().NotOn(oldHost)) == 0 { // The record would also cover other members of a set, which were not compared.
		layouts = d.readLayouts(ctx, g.UUID)
	}
	return d.ShutdownRecords.Change(g.UUID, func(record *shutdownrecord.Record) {
		record.Due = shutdownrecord.UpdateDue // The update starts a process for the disks on the old host, which locks them against other writers.
		if hasAllFiles(record.Files, layouts) {
			record.Layouts, record.Generation = layouts, m.NewestReplica()
		}
	})
}

// readLayouts returns the layouts of a shut-off guest's disks, or nil if they cannot be read quickly.
func (d *Driver) readLayouts(ctx context.Context, uuid string) map[string]datapath.Layout {
	doc, def := d.nextDefinition(ctx, uuid)
	if def == nil {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, answerTimeout)
	defer cancel()
	disks := map[string]offcopy.GuestDisk{}
	for _, spec := range def.Guest().Disks {
		disk, err := d.Off.OpenOffDisk(ctx, doc, spec.Target)
		if err != nil {
			return nil
		}
		disks[spec.Target] = disk
	}
	return layoutsOf(disks)
}
