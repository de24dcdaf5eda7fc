package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// When a guest shuts down cleanly, its host writes a shutdown record: the state of the image files, and the blocks that the
// replica is missing. At the next start the record is turned into a dirty bitmap, so only those blocks are sent. "A
// clean shutdown" in DESIGN.md lists the conditions; if one fails, the disks are compared in full.
//
// The record is built from two sources. The relay, which forwards the guest's writes, reports the clean exit (relay.Ending).
// The probe, which monitors the running guest, has collected facts about its images (processFacts).

// maxProbeGap is how shortly before a process exits it must have answered the probe. After a longer gap, the probe may have
// missed a disk error, so no shutdown record is written.
const maxProbeGap = 5 * time.Second

// recordShutdowns writes a shutdown record for each guest that the relay has seen shut down cleanly, once per process. It does
// not need libvirt.
func (d *Driver) recordShutdowns(ctx context.Context) {
	if d.ShutdownRecords == nil {
		return
	}
	d.recordingMu.Lock()
	defer d.recordingMu.Unlock()
	relayGuests, _ := d.Relay.Guests(ctx) // The probe reports it if the relay does not answer.
	for _, g := range relayGuests {
		if g.Crashed {
			d.Workers.Crashed(g.UUID)
		}
		facts := d.processes.of(g.UUID)
		if g.Ending == nil || facts.process != g.Process {
			continue
		}
		d.processes.forget(g.UUID)
		record, err := shutdownRecordOf(ctx, d.ShutdownRecords, g, facts)
		if err == nil {
			record.DefinitionDigests = ft.DefinitionDigests(memoryOf(d.Workers, g.UUID).sentDigests.Get())
			err = d.ShutdownRecords.Put(g.UUID, record)
		}
		if err != nil {
			d.Log.Info().Str("guest", g.Pair).AnErr("why", err).Msg("the guest stopped without a shutdown record: its disks will be compared after its next start")
			continue
		}
		d.Log.Info().Str("guest", g.Pair).Int("generation", record.Generation).Msg("the guest shut down cleanly, and its shutdown record was stored")
		d.Workers.Hurry(g.UUID, shutdownRecordRoutine) // The guest may have been started again already.
	}
}

// shutdownRecordOf builds the shutdown record for a process that has exited cleanly, or returns why no record can be trusted.
func shutdownRecordOf(ctx context.Context, shutdownRecords *shutdownrecord.Store, g relay.Guest, facts processFacts) (record shutdownrecord.Record, err error) {
	end := g.Ending
	switch {
	case facts.failed:
		return record, errors.New("an I/O request to its own disk failed")
	case facts.layouts == nil || end.AliveAt.Sub(facts.watchedUntil) > maxProbeGap:
		return record, errors.New("the agent was not monitoring it when it stopped")
	}
	record = shutdownrecord.Record{Role: ft.RolePrimary, Generation: end.Generation, Layouts: facts.layouts, MissingRanges: end.Missing, Others: end.Others}
	for disk, layout := range facts.layouts {
		if _, known := end.Missing[disk]; !known || layout.Unsafe {
			return record, fmt.Errorf("its disk %s was detached, or ignores flushes", disk)
		}
	}
	files := filesIn(facts.layouts)
	if record.Files, err = shutdownRecords.ExactStats(ctx, files); err != nil {
		record.Files = shutdownRecords.KnownFileStats(ctx, files)
	}
	for file, stat := range record.Files {
		seen, known := facts.fileStats[file]
		last := resync.Period{From: time.Unix(0, seen.Modified), Until: end.AliveAt} // The lower bound catches cp -a and mv, which set an earlier time.
		if slices.Contains(g.Written, file) || !resync.Untouched(stat, resync.Known{Stat: seen, AnyInode: !known, LastWrite: &last}) {
			record.Files[file] = shutdownrecord.Overwritten(stat) // This record will cause the replicas to be outdated.
			err = nil
		}
	}
	return record, err
}

// dropLostShutdownRecords deletes the shutdown records of guests that are gone or are no longer mirrored from this host.
//
// A guest that has just arrived has its record before the inventory shows it. So a record is deleted only if a later inventory
// confirms the loss. The result maps the suspected guests to the time of the suspicion, and must be passed as suspectedAt in
// the next call.
func (d *Driver) dropLostShutdownRecords(now time.Time, suspectedAt map[string]time.Time) map[string]time.Time {
	inventory := d.Workers.Newest()
	if d.ShutdownRecords == nil || inventory.At.IsZero() {
		return nil
	}
	next := map[string]time.Time{}
	for _, uuid := range d.ShutdownRecords.All(ft.RolePrimary) {
		if slices.Contains(inventory.UndescribedUUIDs, uuid) || isRelayedPrimary(d.Workers.Guest(uuid).Pair) {
			continue
		}
		if since, suspected := suspectedAt[uuid]; suspected && inventory.At.After(since) {
			_ = d.ShutdownRecords.Drop(uuid) // If this fails, the next agent tries again.
		} else {
			next[uuid] = now
		}
	}
	return next
}

func (d *Driver) runsWithShutdownRecord(g ft.Guest) bool {
	_, recorded := d.ShutdownRecords.Get(g.UUID, ft.RolePrimary)
	return recorded && g.State.Active() && isRelayedPrimary(g.Pair)
}

// useShutdownRecord is the worker routine that applies the shutdown record of a guest that libvirt shows as running again.
func (d *Driver) useShutdownRecord(ctx context.Context, g ft.Guest) time.Duration {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
	defer cancel()
	_ = d.Workers.Do(ctx, g.UUID, worker.NewProcess, func(ctx context.Context) error { // After an error, the routine runs again.
		s, err := d.Hypervisor.OpenSession(ctx, g.UUID)
		if err == nil {
			defer s.Close()
			d.useRecord(ctx, protect.On(s), g.UUID)
		}
		return err
	})
	return 0
}

// useRecord turns a restarted guest's shutdown record into a bitmap of changes, if there is a record and it still matches the
// images. The caller has exclusive access to the guest.
//
// A record is valid for one start only, so it is deleted whether or not it matches. That happens only after a QEMU has
// answered, because libvirt may still be showing the process that has exited.
func (d *Driver) useRecord(ctx context.Context, q protect.QEMU, uuid string) {
	if d.ShutdownRecords == nil {
		return
	}
	record, found := d.ShutdownRecords.Get(uuid, ft.RolePrimary)
	if !found {
		return
	}
	g, disks, err := d.disksOf(ctx, q, uuid)
	if err != nil {
		return
	}
	record = d.ShutdownRecords.AfterStart(ctx, record) // QEMU has opened the images, but the agent's start may not have ended yet.
	if err = errors.Join(d.ShutdownRecords.Drop(uuid), checkRecordIsFor(record, g, disks)); err == nil {
		if err = d.trackFrom(ctx, q, record, disks); err != nil {
			err = errors.Join(err, datapath.Forget(ctx, q, 0))
		}
	}
	if err != nil {
		d.Log.Info().Str("guest", g.Name).AnErr("why", err).Msg("the guest's shutdown record does not match and is not used")
		return
	}
	d.Log.Info().Str("guest", g.Name).Int("generation", record.Generation).Msg("the guest's images are unchanged since its shutdown: its changes are recorded")
}

// disksOf returns the description of a running guest, and the state of its disks in QEMU.
func (d *Driver) disksOf(ctx context.Context, q protect.QEMU, uuid string) (ft.Guest, []datapath.Disk, error) {
	g, err := d.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return g, nil, err
	}
	doc, err := d.Hypervisor.RunningXML(ctx, uuid)
	if err != nil {
		return g, nil, err
	}
	def, err := d.Hypervisor.ReadSpec(doc)
	if err != nil {
		return g, nil, err
	}
	disks, err := datapath.Observe(ctx, q, def.Guest().Disks)
	return g, disks, err
}

// coveredBy returns the generations of the replicas that a shutdown record applies to.
func coveredBy(record shutdownrecord.Record) []int {
	return append([]int{record.Generation}, record.Others...)
}

// checkRecordIsFor returns why a shutdown record cannot be used for a guest's new process, or nil.
func checkRecordIsFor(record shutdownrecord.Record, g ft.Guest, disks []datapath.Disk) error {
	switch {
	case !isRelayedPrimary(g.Pair) || !slices.Contains(coveredBy(record), g.Pair.Replication.NewestReplica()):
		return errors.New("the record belongs to another replica")
	case record.Layouts == nil:
		return errors.New("the shutdown was not confirmed as clean, or the host has lost power since then")
	case g.Pair.Replication.Suspended != nil:
		return errors.New("the guest may have written without the relay")
	case len(disks) != len(record.Layouts) || !datapath.AllInState(disks, datapath.Plain):
		return errors.New("the guest has different disks")
	}
	return nil
}

// trackFrom builds the bitmap of changes from a shutdown record. It starts recording writes first, and checks afterwards that
// the images still match the record. In the opposite order, a write between the two steps would be missed.
func (d *Driver) trackFrom(ctx context.Context, q protect.QEMU, record shutdownrecord.Record, disks []datapath.Disk) error {
	if err := datapath.TrackFromStart(ctx, q, disks); err != nil {
		return err
	}
	if err := d.ShutdownRecords.Check(ctx, record); err != nil {
		return err
	}
	var images []string
	for _, disk := range disks {
		images = append(images, disk.Image)
	}
	layouts, err := datapath.Layouts(ctx, q, images)
	if err != nil {
		return err
	}
	for i, disk := range disks {
		if !layouts[i].Equal(record.Layouts[disk.Name]) {
			return fmt.Errorf("its disk %s has different images", disk.Name)
		}
	}
	return datapath.AdoptStart(ctx, q, disks, record.Generation, record.MissingRanges, NewPrimary(q.Monitor).Marker(d.Replicas.OwnExports), record.Others...)
}
