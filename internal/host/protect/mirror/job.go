package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/relay"
)

// A replica is identified by its generation, a number that grows with each new replica of the guest. So in this file, a
// generation above the one in the guest's metadata is a replica that is still being created. The relay is the process that
// forwards the guest's writes to the replicas.

// Job is an order from the leader, or another operation, on a mirrored guest that this host is the primary for.
type Job struct {
	*protect.Job
	driver  *Driver
	primary *Primary

	// detached lists the disks that the guest no longer has but that are still in its metadata.
	detached []string
	// omitted lists the disks that Describe leaves out. If it is not empty, Describe also tells the replica to drop the
	// detached disks.
	omitted []string
}

func (d *Driver) newJob(base *protect.Job) (*Job, error) {
	job := &Job{Job: base, driver: d, primary: NewPrimary(base.Session)}
	return job, job.orderDisks()
}

// orderDisks completes freshly loaded metadata with the order of the guest's disks, and the number of them that the replica
// has. It also sets j.detached. While there are detached disks, the stored order is kept.
func (j *Job) orderDisks() (err error) {
	j.Metadata, err = j.Metadata.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.DiskOrder = j.targets()
		m.Exports = nil
		if stored := j.Stored; stored != nil && stored.Generation > 0 { // The guest has had a replica.
			m.SetCopied(stored.Copied())
			j.detached = slices.DeleteFunc(slices.Clone(stored.DiskOrder), func(target string) bool { return slices.Contains(m.DiskOrder, target) })
			if len(j.detached) > 0 {
				m.DiskOrder = stored.DiskOrder
			}
		}
	}))
	return err
}

// targets returns the target names, such as vda, of the guest's current disks, in the order that a new replica uses.
func (j *Job) targets() (all []string) {
	for _, disk := range j.Definition.Guest().Disks {
		all = append(all, disk.Target)
	}
	return all
}

// withAllDisks changes metadata to describe a required replica that has all of the guest's current disks.
func (j *Job) withAllDisks(m *ft.Replication) {
	m.DiskOrder = j.targets()
	m.ReplicaRequired = true
	m.SetCopied(len(m.DiskOrder))
}

// Open starts a Job on a running mirrored guest of this host, and removes temporary exports that earlier work has left behind.
// The caller must close the job's Session.
func (d *Driver) Open(ctx context.Context, lease protect.Lease, ref wire.SecondaryRef) (*Job, error) {
	base, err := d.NewJob(ctx, lease, d.orderFor(ref))
	if err != nil {
		return nil, err
	}
	job, err := d.newJob(base)
	if err == nil {
		err = job.primary.removeTemporaryExports(ctx)
	}
	if err != nil {
		job.Session.Close()
		return nil, err
	}
	return job, nil
}

// orderFor returns a placeholder order for work that the leader has not planned.
func (d *Driver) orderFor(ref wire.SecondaryRef) ft.Order {
	return ft.Order{
		ID: "switch", Term: ref.Term, Level: ft.LevelHost, Move: ft.Move{Kind: ft.KindMove, Pair: ref.Pair, From: d.Host, To: ref.To},
		Pair: ft.Pair{Name: ref.Pair, Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Host: d.Host, UUID: ref.UUID}},
	}
}

// Describe builds the request that creates or updates the replica of a generation. state says whether the replica is being
// filled or is in sync.
func (j *Job) Describe(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	req, err := j.describeDefinition(ctx, generation, state)
	if err == nil {
		err = j.AddFromQEMU(ctx, &req, generation)
	}
	return req, err
}

// describeDefinition is the part of Describe that sends no query to QEMU.
func (j *Job) describeDefinition(ctx context.Context, generation int, state ft.Protection) (wire.CreateSecondary, error) {
	if err := checkTLS(j.Definition.Guest(), j.Host, j.driver.Identity != nil); err != nil {
		return wire.CreateSecondary{}, err
	}
	req, err := j.DescribeWithoutQEMU(ctx, generation, state)
	// A replica's image has no backing file, so it must itself have the encryption of one.
	if err == nil && j.Definition.Guest().Encrypted() {
		req.Definition, err = j.Hypervisor.Flattened(req.Definition)
	}
	if err == nil && len(j.omitted) > 0 {
		req.Drop = j.detached
		req.Definition, _, err = j.Hypervisor.WithoutDisks(req.Definition, j.omitted)
	}
	if err == nil && req.Original != nil { // A failover must boot the guest with the disks that it is running with.
		req.Original.Definition, err = j.Hypervisor.WithLiveDisks(req.Original.Definition, req.Definition)
	}
	var g relay.Guest
	if m := j.Metadata.Replication; err == nil && m.ReplicaRequired && generation <= m.Generation {
		g, err = relayRecord(ctx, j.driver.Relay, j.Order.GuestUUID())
	}
	if err != nil {
		return req, err
	}
	req.Metadata, err = req.Metadata.Apply(ft.Reconfigure(func(m *ft.Replication) {
		m.Machine = j.Definition.Machine()
		if generation > j.Metadata.Replication.Generation {
			j.withAllDisks(m)
		} else if r, found := g.Replica(generation); found {
			m.Exports = numbersOf(r, m.DiskOrder)
		}
	}))
	// The persistent definition may still contain the detached disks.
	if err == nil && req.Original != nil && generation <= j.Metadata.Replication.Generation {
		req.Original.Definition, _, err = j.Hypervisor.WithoutDisks(req.Original.Definition, j.detached)
	}
	if err == nil && req.Metadata.Replication.ReplicaRequired {
		req.ComparesLater = true
		req.Relay, err = describeRelay(j.driver.RelayName)
	}
	if err == nil && j.driver.Identity != nil {
		req.Peer, err = j.driver.Identity()
	}
	return req, err
}

// errReplicaDropped means that the replica that a job was working on has been dropped from the relay.
var errReplicaDropped = errors.New("the guest has dropped its replica")
