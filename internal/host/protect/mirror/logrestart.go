package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
)

// When a guest crashes and is restarted on the same host, its replicas need only the blocks that its activity log lists, plus
// the writes since the restart. The log is a file that lists the regions in which images and replicas may differ. It is trusted
// only if a replica's host attests that it was still valid at the crash.
//
// takeLog reads the log when the guest has restarted, and adoptLog uses it to keep or resync the replicas. No
// error in this file fails a start or an order. The disks are then compared instead.

// foundLog is the activity log of a guest's previous process, together with the state of the images when the current process
// started.
type foundLog struct {
	activity.Evidence
	adopted bool // adopted means that the log was trusted and has been merged into the replicas' bitmaps of changes.
}

// hasRetainedLog reports whether an instance is running while the activity log of an earlier process still exists.
func (d *Driver) hasRetainedLog(g ft.Guest) bool {
	return g.State.Active() && d.Logs.state(g.UUID) == activity.Retained
}

// takeRetainedLog is the worker routine that calls takeLog for a running instance whose earlier process left an activity log.
func (d *Driver) takeRetainedLog(ctx context.Context, g ft.Guest) time.Duration {
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupTimeout)
	defer cancel()
	_ = d.Workers.Do(ctx, g.UUID, worker.NewProcess, func(ctx context.Context) error { // After an error, the routine runs again.
		s, err := d.Hypervisor.OpenSession(ctx, g.UUID)
		if err == nil {
			defer s.Close()
			d.takeLog(ctx, protect.On(s), g.UUID)
		}
		return err
	})
	return 0
}

// takeLog reads and removes the activity log that the guest's previous process left, and remembers it for the next order. It
// does so only after a QEMU has answered, because libvirt may still be showing the process that has exited.
func (d *Driver) takeLog(ctx context.Context, q protect.QEMU, uuid string) {
	if d.Logs == nil || !d.Logs.isRetained(ctx, uuid) {
		return
	}
	g, disks, err := d.disksOf(ctx, q, uuid)
	if err != nil {
		return
	}
	var found foundLog
	found.Log, err = d.Logs.take(ctx, uuid)
	if errors.Is(err, activity.ErrMissing) || !isRelayedPrimary(g.Pair) {
		return
	}
	spent := spentLog{}
	for _, r := range g.Pair.Replication.Replicas() {
		spent[r.Generation] = r.Host
	}
	memoryOf(d.Workers, uuid).spentLog.Set(spent)
	if err == nil {
		found.Images, err = d.trackSinceCrash(ctx, q, g, disks)
	}
	if err != nil {
		d.logNotTrusted(g.Name, err)
		found = foundLog{}
	}
	memoryOf(d.Workers, uuid).foundLog.Set(found)
}

// take reads and removes the log of a process that has exited. The log must not stay, because the images are about to receive
// writes that it does not list. take returns activity.ErrMissing if there is no such log.
func (l *Logs) take(ctx context.Context, uuid string) (activity.Log, error) {
	defer l.changed.Raise()
	if !l.isRetained(ctx, uuid) {
		return activity.Log{}, activity.ErrMissing
	}
	answer, readErr := l.Relay.RequestLog(ctx, uuid, activity.Request{Verb: activity.VerbRead})
	_, err := l.Relay.RequestLog(ctx, uuid, activity.Request{Verb: activity.VerbEnd})
	return answer.Log, errors.Join(readErr, err)
}

// isRetained asks the relay whether it has the log of a process that has exited. The result of the last poll may predate the exit.
func (l *Logs) isRetained(ctx context.Context, uuid string) bool {
	all, _ := l.Relay.Logs(ctx) // If the relay does not answer, no log can be used.
	return slices.ContainsFunc(all, func(s activity.Status) bool { return s.UUID == uuid && s.State == activity.Retained })
}

func (d *Driver) logNotTrusted(guest string, why error) {
	d.Log.Info().Str("guest", guest).AnErr("why", why).Msg(notTrusted)
}

const notTrusted = "the activity log is not trusted: the disks will be compared"

// trackSinceCrash starts recording the restarted guest's writes, and then describes its images. In the opposite order, a write
// between the two steps would be missed.
func (d *Driver) trackSinceCrash(ctx context.Context, q protect.QEMU, g ft.Guest, disks []datapath.Disk) (activity.Images, error) {
	if !datapath.AllInState(disks, datapath.Plain) {
		return nil, datapath.ErrTooLate
	}
	if err := datapath.TrackFromStart(ctx, q, disks); err != nil {
		return nil, err
	}
	images, err := describeImages(ctx, q, d.ShutdownRecords, disks)
	if err != nil {
		return nil, err
	}
	start := memoryOf(d.Workers, g.UUID).startFileStats.Get()
	for disk, image := range images {
		image.Stat = start.withoutStart(image)
		images[disk] = image
	}
	def, err := d.Replicas.RunningDefinition(ctx, g.UUID)
	for _, r := range g.Pair.Replication.Replicas() {
		if err == nil { // Mark the disks' ends, so that it is noticed if a disk is shrunk before the order arrives.
			err = datapath.MarkEnds(ctx, q, def.Guest().Disks, r.Generation)
		}
	}
	return images, err
}

// awaitsOrder reports whether the log covers the replica with the given generation (number), and no resync has adopted the log
// yet.
func (f foundLog) awaitsOrder(generation int) bool {
	return !f.adopted && f.Log.Replicas[generation] != ""
}

// adoptLog merges the log of the crashed process into the replicas' bitmaps of changes, if a replica's host attests the log and
// it passes all other checks. An untrusted log is discarded.
func (j *Job) adoptLog(ctx context.Context) {
	uuid := j.Order.GuestUUID()
	found := memoryOf(j.Workers, uuid).foundLog.Get()
	generations := j.Metadata.Replication.Replicas().Where(func(replica ft.Replica) bool { return found.awaitsOrder(replica.Generation) }).Generations()
	if len(generations) == 0 {
		return
	}
	answered := false
	for _, generation := range generations { // One attestation is enough, because a log that is given up loses the attestations of all hosts.
		attestation, err := j.driver.askAttestation(ctx, uuid, found.Log.Header, generation, wire.AttestationAsk)
		answered = answered || err == nil
		found.AttestedLog = attestation.Log
		found.Generation = attestation.Generation
		if attestation.Log == found.Log.ID {
			break
		}
	}
	if !answered { // The next order asks again.
		return
	}
	err := activity.Trust(found.Evidence)
	if err == nil {
		err = j.markLog(ctx, found.Log, generations)
	}
	found.adopted = true
	if err != nil {
		j.driver.logNotTrusted(j.Metadata.Name, err)
		found = foundLog{}
	}
	memoryOf(j.Workers, uuid).foundLog.Set(found)
}

// markLog adds the blocks that a log lists to the bitmaps of changes of the given generations.
func (j *Job) markLog(ctx context.Context, log activity.Log, generations []int) error {
	disks, err := datapath.Observe(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(disks, func(d datapath.Disk) bool { return d.Bytes != log.Images[d.Name].Bytes }) {
		return activity.ErrOtherImages
	}
	return datapath.AdoptStart(ctx, j.primary.QEMU, disks, generations[0], spansOf(log), j.primary.Marker(j.driver.Replicas.OwnExports), generations[1:]...)
}

// adoptedLogFor identifies the adopted log of the crashed process if it covers a replica, and otherwise returns nil.
func (j *Job) adoptedLogFor(host ft.HostID, generation int) *wire.LogUse {
	found := memoryOf(j.Workers, j.Order.GuestUUID()).foundLog.Get()
	if !found.adopted || found.Log.Replicas[generation] != host {
		return nil
	}
	return &wire.LogUse{LogAttestation: wire.LogAttestation{Log: found.Log.ID, Generation: generation}, Until: found.Log.Until, Wrote: found.Log.WroteAt}
}

// forgetLogFor records that the log of the crashed process no longer describes a replica, because the guest writes to it again.
func (j *Job) forgetLogFor(generation int) {
	memoryOf(j.Workers, j.Order.GuestUUID()).foundLog.Change(func(found *foundLog) {
		found.Log.Replicas = maps.Clone(found.Log.Replicas)
		delete(found.Log.Replicas, generation)
	})
}

// spansOf returns the blocks that a resync must send for a log. They include each disk's first block, because QEMU flushes only
// an image that it has written to, and the old process may have left writes in a cache.
func spansOf(log activity.Log) map[string][]relay.Span {
	all := map[string][]relay.Span{}
	for disk, image := range log.Images {
		all[disk] = log.Extents[disk].Union([]relay.Span{{Length: min(image.Bytes, relay.BlockBytes)}})
	}
	return all
}
