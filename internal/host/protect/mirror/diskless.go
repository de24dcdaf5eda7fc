package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/relay"
)

// When a guest's own disk fails, the guest continues to run from its replica alone ("diskless"), and the leader then switches
// it over to the replica's host. The replica then has the only current data, so it is first pinned: neither the leader nor the
// relay, the process that forwards the guest's writes, may give it up. The relay calls a pinned replica Sole. "When the guest's
// own disk fails" in DESIGN.md has the steps.

// GoDiskless makes a guest run from its replica alone if one of its own disks has failed. It is safe to repeat, and completes
// an interrupted attempt. diskFault describes a known disk failure; if it is empty, QEMU is asked whether a disk error has
// paused the guest.
//
// A guest without a replica in sync is left as it is. A running move of its replica is rolled back first.
func (d *Driver) GoDiskless(ctx context.Context, lease protect.Lease, uuid, diskFault string) error {
	return d.Workers.Do(ctx, uuid, worker.FailedDisk, func(ctx context.Context) error { return d.goDiskless(ctx, lease, uuid, diskFault) })
}

func (d *Driver) goDiskless(ctx context.Context, lease protect.Lease, uuid, diskFault string) error {
	g, err := d.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isRelayedPrimary(g.Pair) {
		return err
	}
	job, err := d.Open(ctx, lease, d.RefOf(g))
	if err != nil {
		return err
	}
	defer func() { job.Session.Close() }()
	if err := job.relyOnReplica(ctx, diskFault); err != nil {
		return err
	}
	return job.switchToReplica(ctx, diskFault)
}

// relyOnReplica pins the replica of a guest with a failed disk, first in the cluster state and then in the relay. A pinned
// replica is never outdated or dropped, which would lose the only current copy of the data. relyOnReplica does nothing if no
// disk has failed, or if the replica does not have all the data.
func (j *Job) relyOnReplica(ctx context.Context, diskFault string) error {
	uuid := j.Order.GuestUUID()
	if !hasReplica(&j.Metadata) || j.Metadata.Replication.Uncompared || len(j.newDisks()) > 0 {
		return nil
	}
	_, all, err := j.allDisks(ctx)
	if err != nil || cmp.Or(diskFault, faultOf(all)) == "" || !datapath.AllInState(all, datapath.Relayed) {
		return err
	}
	if len(j.currentReplicas()) > 1 { // The cluster state can pin only a single replica, so keep one healthy replica and drop the others.
		g, err := j.awaitFreshHeartbeats(ctx)
		if err == nil {
			err = j.dropAllExcept(ctx, g, ft.Replicas{healthyIn(g, j.currentReplicas()).First()})
		}
		if err != nil {
			return err
		}
	}
	g, err := relayRecord(ctx, j.driver.Relay, uuid)
	generation := j.currentReplicas().First().Generation
	r, found := g.Replica(generation)
	if err != nil || !found || r.Sole {
		return err
	}
	// Try the pin on this local copy of the relay's state first, because the cluster state cannot undo a pin. The argument is
	// the number of other replicas.
	if _, err := r.PinReplica(len(g.Replicas) - 1); err != nil {
		return err
	}
	if err := j.driver.ReplicaMonitor.ProposeSole(ctx, uuid, generation); err != nil {
		return err
	}
	answer, err := j.Leader.Ask(ctx, wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: j.Metadata.Name, UUID: uuid, Host: j.Host, Generation: generation, Diskless: true}})
	switch {
	case err != nil:
		return fmt.Errorf("no leader has recorded the disk failure: %w", err)
	case answer.Decision != ft.LeaseGranted || !answer.Record.Diskless:
		return errors.New("the leader has not recorded the disk failure. The replica is outdated or is taking over")
	}
	return j.driver.Relay.PinReplica(ctx, uuid, generation)
}

// switchToReplica switches a guest's disks from their local images to the pinned replica, resumes the guest if a disk error has
// paused it, and closes the local images. It does nothing unless the relay has a pinned replica.
func (j *Job) switchToReplica(ctx context.Context, diskFault string) error {
	g, err := relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
	if err != nil || j.handedOver() || !slices.ContainsFunc(g.Replicas, func(r relay.Replica) bool { return r.Sole }) {
		return err
	}
	disks, all, err := j.allDisks(ctx)
	if err == nil && j.Metadata.State() != ft.Diskless {
		diskFault = cmp.Or(diskFault, faultOf(all), "it is not known which disk failed")
		j.Log.Error().Str("why", diskFault).Msg("a disk has failed: the guest continues using only its replica")
		if err = j.driver.ReplicaMonitor.StoreSole(g.UUID, j.Metadata.Replication.Generation); err == nil {
			err = j.Apply(ctx, ft.LoseDisks{Why: diskFault})
		}
	}
	wasDiskless := datapath.AllInState(all, datapath.Diskless)
	if err == nil { // A resync's block jobs read the local images.
		err = datapath.EndResync(ctx, j.primary.QEMU, 0)
	}
	if err == nil {
		err = datapath.GoDiskless(ctx, j.primary.QEMU, g, disks)
	}
	if err == nil {
		all, err = datapath.Observe(ctx, j.primary.QEMU, disks)
	}
	if err == nil && !wasDiskless {
		err = j.recordReceivedErrors(ctx, all)
	}
	if err == nil && faultOf(all) != "" { // On resume, QEMU repeats the request that failed.
		err = j.primary.QEMU.Cont(ctx)
	}
	if err != nil {
		return err
	}
	return datapath.CloseStale(ctx, j.primary.QEMU, disks)
}

// allDisks returns the guest's disks, including the firmware variables, and their state in QEMU.
func (j *Job) allDisks(ctx context.Context) (disks []ft.DiskSpec, all []datapath.Disk, err error) {
	if disks, err = datapath.WithVariables(ctx, j.primary.QEMU, j.Definition.Guest().Disks); err == nil {
		all, err = datapath.Observe(ctx, j.primary.QEMU, disks)
	}
	return disks, all, err
}

// faultOf returns the name and the error of the disk that has paused a guest, or an empty string if no disk has.
func faultOf(all []datapath.Disk) string {
	for _, d := range all {
		if d.Fault != "" {
			return d.Name + ": " + d.Fault
		}
	}
	return ""
}

// checkOwnDisks refuses work on a guest whose own disk has failed. Such work could remove the replica, which has the only
// current data.
func (j *Job) checkOwnDisks() error {
	if j.Metadata.State() != ft.Diskless {
		return nil
	}
	return protect.Refuse(ft.RefusedDisk, "a disk of %s has failed (%s), and it depends on its replica; run %s",
		j.Called(), j.Metadata.Replication.LocalDiskFailure, text.Command("ftctl switch", j.Called()))
}

// endDiskless terminates the process that a guest with a failed disk has left behind in a switchover. Its images are stale, so
// it cannot serve as a replica.
func (r *Replicas) endDiskless(ctx context.Context, g ft.Guest) error {
	if err := r.prepareEnd(ctx, g); err != nil {
		return err
	}
	if g.State.Active() {
		// Make its disk requests fail. Otherwise QEMU would wait for its last flush until libvirt kills it.
		_ = r.WithMonitor(ctx, g.UUID, func(m protect.Monitor) error { return datapath.Sever(ctx, protect.On(m)) })
	}
	return r.Hypervisor.Destroy(ctx, g.UUID)
}
