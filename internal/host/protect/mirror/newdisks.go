package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/resync"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
)

// A disk that is attached to a running mirrored guest is added to the existing replicas, so the other disks stay protected and
// the replicas keep their generations (numbers). The relay, the process that forwards the guest's writes, is first extended to
// the new disk. Then the disk is copied, and finally it becomes required: its writes wait for the replica from then on.
//
// The metadata record the order of the replica's disks, and how many of them are in sync.

// newDisks returns the disks that were attached after the guest's replica was created, and that the metadata do not list as
// copied yet.
func (j *Job) newDisks() []ft.DiskSpec {
	all := j.Definition.Guest().Disks
	missing := j.Metadata.Replication.NotCopied(j.targets())
	return slices.DeleteFunc(slices.Clone(all), func(spec ft.DiskSpec) bool { return !slices.Contains(missing, spec.Target) })
}

// copiedDisks returns the guest's disks that the metadata list as copied.
func (j *Job) copiedDisks() []ft.DiskSpec {
	added := j.newDisks()
	return slices.DeleteFunc(slices.Clone(j.Definition.Guest().Disks), func(disk ft.DiskSpec) bool { return diskNamed(added, disk.Target) >= 0 })
}

// unsyncedDisks returns the names of a mirrored guest's disks that are not copied yet. It returns nil for any other instance.
func unsyncedDisks(g ft.Guest) []string {
	if g.Pair.Mechanism != ft.MechanismMirror || g.Pair.Role != ft.RolePrimary {
		return nil
	}
	return g.Pair.Replication.NotCopied(g.Disks)
}

func notInSync(disks []string) string {
	if len(disks) == 1 {
		return "its disk " + disks[0] + " is not in sync yet"
	}
	return "its disks " + strings.Join(disks, ", ") + " are not in sync yet"
}

// syncNewDisks takes the next step in copying newly attached disks. It derives that step from the relay and from QEMU's block
// jobs, so a restarted agent can continue.
func (j *Job) syncNewDisks(ctx context.Context, disks []ft.DiskSpec) error {
	r, err := j.nextToExtend(ctx, disks)
	if err != nil {
		return err
	}
	all, err := datapath.Observe(ctx, j.primary.QEMU, disks)
	if err != nil {
		return err
	}
	joined := !slices.ContainsFunc(disks, func(disk ft.DiskSpec) bool { return !r.IsAwaitedFor(disk.Target) })
	if !joined || !datapath.AllInState(all, datapath.Relayed) {
		return j.resyncNewDisks(ctx, disks, r.Generation)
	}
	switch p, complete, err := datapath.ResyncProgress(ctx, j.primary.QEMU, notRequired(r, disks), r.Generation); {
	case protect.OutcomeUnknown(err):
		return err
	case err != nil: // There is no block job, or it has failed.
		return j.resyncNewDisks(ctx, disks, r.Generation)
	case complete:
		j.Log.Info().Str("rests_on", string(resync.NewImages)).Uint64("sent_bytes", p.DoneBytes).Msg("the resync of the new disks is complete")
		return j.requireNewDisks(ctx, disks, r.Generation)
	}
	return datapath.SetBandwidth(ctx, j.primary.QEMU, disks, j.paceNewDisks(ctx, r))
}

// nextToExtend returns the first replica that is not yet required for all new disks, or the last replica if all are. The
// replicas get the new disks one after the other.
func (j *Job) nextToExtend(ctx context.Context, disks []ft.DiskSpec) (r relay.Replica, err error) {
	for _, listed := range j.currentReplicas() {
		if r, err = j.replica(ctx, listed.Generation); err != nil || len(notRequired(r, disks)) > 0 {
			break
		}
	}
	return r, err
}

// newDisksPace is the bandwidth limit for copying new disks to the replica of a generation. It is used only with exclusive
// access to the guest.
type newDisksPace struct {
	*protect.Throttle
	generation int
}

// paceNewDisks returns the settings for the copy of the new disks, with its current share of the hosts' bandwidth budgets.
func (j *Job) paceNewDisks(ctx context.Context, r relay.Replica) datapath.Resync {
	uuid := j.Order.GuestUUID()
	throttle := memoryOf(j.Workers, uuid).newDisksPace.Get()
	if throttle.generation != r.Generation {
		throttle = newDisksPace{j.Throttle(uuid, ft.HostID(r.Host), j.Settings.Bandwidth), r.Generation}
		memoryOf(j.Workers, uuid).newDisksPace.Set(throttle)
	}
	g, _ := relayRecord(ctx, j.driver.Relay, uuid) // If the relay does not answer, nothing is being sent anyway.
	return datapath.Resync{Generation: r.Generation, Bandwidth: throttle.Limit(ctx, g.Counters.ResyncBytes)}
}

// planNewDisks plans the copy of the new disks so that it skips holes. It keeps the progress of a disk whose copy has begun,
// unless the replica has failed a request; then all new disks start over.
func (j *Job) planNewDisks(ctx context.Context, r relay.Replica, disks []ft.DiskSpec) (err error) {
	if r.GivenUpReason == "" || r.Interrupted() {
		disks, err = datapath.WithoutBacklog(ctx, j.primary.QEMU, disks, r.Generation)
	}
	if err == nil {
		err = datapath.ForgetResync(ctx, j.primary.QEMU, disks, r.Generation)
	}
	if err != nil {
		return err
	}
	order := j.Metadata.Replication.DiskOrder
	return remoteImages{Job: j, host: ft.HostID(r.Host), generation: r.Generation, order: order, numbers: numbersOf(r, order)}.skipHoles(ctx, disks)
}

// notRequired returns the disks whose writes do not wait for a replica yet.
func notRequired(r relay.Replica, disks []ft.DiskSpec) []ft.DiskSpec {
	return slices.DeleteFunc(slices.Clone(disks), func(disk ft.DiskSpec) bool { return r.IsRequiredFor(disk.Target) })
}

// replica returns the relay's state of a replica. It fails with errReplicaDropped if the relay no longer has it.
func (j *Job) replica(ctx context.Context, generation int) (relay.Replica, error) {
	g, err := relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
	r, found := g.Replica(generation)
	if err == nil && !found {
		err = errReplicaDropped
	}
	return r, err
}

// resyncNewDisks adds the new disks to a replica and to the relay, and starts copying them.
func (j *Job) resyncNewDisks(ctx context.Context, disks []ft.DiskSpec, generation int) error {
	if err := j.Apply(ctx); err != nil { // Without events, Apply stores the order of the disks.
		return err
	}
	j.driver.ResendDefinition(j.Order.GuestUUID())
	if err := j.SendDefinition(ctx); err != nil {
		return err
	}
	r, err := j.replica(ctx, generation)
	if err == nil && r.GivenUpReason != "" { // Reopen the exports, so that no late request of the last attempt overwrites data of this one.
		err = j.driver.Reopen(ctx, j.Order.GuestUUID(), r.Generation)
	}
	if err == nil {
		err = j.awaitReconnected(ctx)
	}
	if err != nil {
		return err
	}
	g, _, err := j.connect(ctx)
	if err != nil {
		return err
	}
	if latest, found := g.Replica(r.Generation); found {
		r = latest
	}
	if err := j.planNewDisks(ctx, r, notRequired(r, disks)); err != nil {
		return err
	}
	order := j.Metadata.Replication.DiskOrder
	if err := j.driver.Relay.Extend(ctx, g.UUID, r.Generation, exportsOf(g, order, numbersOf(r, order))); err != nil {
		return err
	}
	j.Log.Info().Strs("disks", j.Metadata.Replication.NotCopied(j.targets())).Msg("copying the disks that were attached to the guest")
	return datapath.StartResync(ctx, j.primary.QEMU, g, notRequired(r, disks), j.paceNewDisks(ctx, r))
}

// awaitReconnected waits until the relay is connected to all replicas, whose exports may just have been closed. The replica
// monitor does the reconnecting.
func (j *Job) awaitReconnected(ctx context.Context) error {
	for began := clock.Now(ctx); ; {
		if err := clock.Sleep(ctx, relay.HeartbeatInterval); err != nil { // Sleep first, so that the relay has had time to notice a closed connection.
			return err
		}
		g, err := relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
		i := slices.IndexFunc(g.Replicas, func(r relay.Replica) bool { return r.Disconnected })
		switch {
		case err == nil && len(g.Replicas) == 0:
			return errReplicaDropped
		case err != nil || i < 0:
			return err
		case clock.Now(ctx).Sub(began) >= j.Settings.Tolerance.StallTimeout():
			return fmt.Errorf("the relay is not connected to the replica on %s", g.Replicas[i].Host)
		}
	}
}

// requireNewDisks makes writes to the fully copied new disks wait for a replica. Once that holds for all replicas, it records
// the disks as copied: first in the guest's metadata, then in the replicas'. A failover must never start the guest with a disk
// that was not receiving its writes.
func (j *Job) requireNewDisks(ctx context.Context, disks []ft.DiskSpec, generation int) error {
	if err := datapath.Track(ctx, j.primary.QEMU, disks, generation); err != nil {
		return err
	}
	if err := j.driver.Relay.Require(ctx, j.Order.GuestUUID(), generation); err != nil {
		return err
	}
	if err := j.dropResync(ctx, generation); err != nil {
		return err
	}
	if next, err := j.nextToExtend(ctx, disks); err != nil || len(notRequired(next, disks)) > 0 {
		return err
	}
	if err := j.checkNamesAreFree(ctx, disks); err != nil {
		return err
	}
	if err := j.Apply(ctx, ft.Reconfigure(j.withAllDisks)); err != nil {
		return err
	}
	j.Log.Info().Msg("the guest's replica has all its disks again")
	if err := j.SendDefinition(ctx); err != nil {
		return err
	}
	return j.confirmDisks(ctx)
}

// unreplicatedDisk returns a disk that the metadata list as copied but whose writes do not reach the replica, or an empty
// string. Unless the guest was restarted, this means that the disk was detached and another one attached under the same name.
func (j *Job) unreplicatedDisk(disks []datapath.Disk) string {
	for _, d := range disks {
		listedAsCopied := len(j.Metadata.Replication.NotCopied([]string{d.Name})) == 0
		if listedAsCopied && d.State != datapath.Relayed {
			return d.Name
		}
	}
	return ""
}

// CheckSameDisks refuses the replica as outdated if it is not receiving the writes to one of its disks.
func (j *Job) CheckSameDisks(ctx context.Context) error {
	copied := except(j.targets(), j.Metadata.Replication.NotCopied(j.targets()))
	if relayed, err := datapath.AllRelayed(ctx, j.primary.QEMU, copied); err != nil || relayed {
		return err
	}
	disks, err := datapath.Observe(ctx, j.primary.QEMU, j.Definition.Guest().Disks)
	if disk := j.unreplicatedDisk(disks); disk != "" {
		return protect.Refuse(ft.RefusedOutdated, "its disk %s was detached and attached again, and its replica still has the old disk", disk)
	}
	return err
}

// writesToReplica reports whether the guest's current process writes to a replica that the metadata name. A restarted guest
// does not.
func (j *Job) writesToReplica(ctx context.Context) (bool, error) {
	g, err := relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
	return requiredIn(g, j.currentReplicas()) != nil, err
}
