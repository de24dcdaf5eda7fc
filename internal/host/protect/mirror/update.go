package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// A running guest can get new disks, memory, CPUs and network interfaces. This file sends such changes to its replicas;
// redefine.go is the replica host's side. If the devices have changed, the replica's process is restarted while the guest's
// writes wait. Each replica is identified by its number, the generation.

const (
	// updateEvery is how often a guest's definition is compared with what its replicas have, if no event reports a change
	// sooner.
	updateEvery = 10 * time.Second
	// maxFailuresInARow is how many consecutive updates or checks must fail before the guest is reported as degraded. It allows
	// for an agent's restart.
	maxFailuresInARow = 3
)

// hasReplica reports whether m is the metadata of a mirrored guest that has a replica in sync, with no order or suspension in
// progress.
func hasReplica(m *ft.PairMetadata) bool {
	return m.State() == ft.Protected && m.Mechanism == ft.MechanismMirror && m.Replication.Suspended == nil
}

// Update sends the changes in a guest's definition to the hosts of its replicas, and takes the next step in copying newly
// attached disks.
func (d *Driver) Update(ctx context.Context, lease protect.Lease, uuid string) error {
	return d.Workers.Do(ctx, uuid, worker.Upkeep, func(ctx context.Context) error { return d.update(ctx, lease, uuid) })
}

func (d *Driver) update(ctx context.Context, lease protect.Lease, uuid string) error {
	g, err := d.Hypervisor.Guest(ctx, uuid)
	if err != nil || !hasReplica(g.Pair) {
		return err
	}
	if err := protect.CheckMonitor(ctx, d.Hypervisor, uuid); err != nil {
		return err
	}
	job, err := d.Open(ctx, lease, d.RefOf(g))
	if err != nil {
		return err
	}
	defer func() { job.Session.Close() }()
	return job.update(ctx)
}

// RefOf returns a reference to the first replica of a guest on this host.
func (d *Driver) RefOf(g ft.Guest) wire.SecondaryRef {
	m := g.Pair.Replication
	return d.refTo(g, ft.Replica{Generation: cmp.Or(m.Listed().On(m.Peer.Host).Generation, m.Generation), Peer: m.Peer})
}

func (d *Driver) refTo(g ft.Guest, r ft.Replica) wire.SecondaryRef {
	return wire.SecondaryRef{Term: d.Leader.Highest(), Pair: g.Pair.Name, UUID: g.UUID, Generation: r.Generation, To: r.Host}
}

// update brings the replicas up to date with the guest's disks and definition.
func (j *Job) update(ctx context.Context) error {
	if err := j.closeGap(ctx); err != nil {
		return err
	}
	if writes, err := j.writesToReplica(ctx); err != nil || !writes {
		return err // The guest was restarted or has just dropped its replica. The probe reports that.
	}
	if err := j.followDetach(ctx); err != nil {
		return err
	}
	if err := j.CheckSameDisks(ctx); err != nil {
		return err
	}
	if err := j.listImages(ctx); err != nil {
		return err
	}
	for _, r := range j.currentReplicas() {
		j.checkReplicaNeeds(ctx, r)
	}
	switch disks := j.newDisks(); {
	case len(disks) == 0:
	default:
		return j.syncNewDisks(ctx, disks)
	}
	if err := j.SendDefinition(ctx); err != nil {
		return err
	}
	if err := j.confirmDisks(ctx); err != nil {
		return err
	}
	return j.checkNextStart(ctx)
}

// checkReplicaNeeds asks a replica's host whether it needs anything from the guest's host. It schedules resending the
// definition, or has the exports reopened for new certificates.
func (j *Job) checkReplicaNeeds(ctx context.Context, replica ft.Replica) {
	remote, err := j.Peers.Guest(ctx, replica.Host, j.Order.GuestUUID())
	if err == nil && needsDefinition(remote) {
		j.driver.ResendDefinition(j.Order.GuestUUID()) // The host repairs the replica with the guest's definition, or refuses.
	}
	if err == nil && remote.Reopen && inSync(remote) {
		if err := j.reopenForCertificates(ctx, replica.Generation); err != nil {
			j.Log.Warn().Err(err).Msg("the replica has not loaded its host's new certificates: trying again")
		}
	}
}

// needsDefinition reports whether a replica's description shows a problem that resending the guest's definition may fix. Holds
// means that the replica's process is due for a restart or an eject, which only an update does.
func needsDefinition(replica ft.Guest) bool {
	return replica.Unready != "" || replica.HoldsResources || !inSync(replica)
}

// SendDefinition sends the guest's definition to the hosts of its replicas, if it has changed since it was last sent.
func (j *Job) SendDefinition(ctx context.Context) error {
	digests := j.currentDigests(ctx) // Take the digests first, so that they are never newer than what is sent.
	err := j.eachReplica(func(r ft.Replica) error {
		err := j.sendDefinitionTo(ctx, r)
		_, hasIt := memoryOf(j.Workers, j.Order.GuestUUID()).sentDefinitions.Get()[r.Host]
		if hasIt && isStalled(err) {
			return nil // Only a repetition has failed, and it is still due.
		}
		return err
	})
	if err == nil {
		memoryOf(j.Workers, j.Order.GuestUUID()).sentDigests.Set(digests)
	}
	return err
}

// sendDefinitionTo sends the guest's definition to one replica's host, unless that host already has it.
func (j *Job) sendDefinitionTo(ctx context.Context, r ft.Replica) error {
	req, err := j.describeDefinition(ctx, r.Generation, ft.ProtectionProtected)
	if err != nil {
		return err
	}
	media, err := mediaSums(ctx, j.Hypervisor, req.Definition)
	if err != nil {
		return err
	}
	fingerprint := fmt.Sprint(r.Generation, j.Metadata.Replication.Copied(), req.Metadata.Replication.Machine, *req.Original, media)
	sent := &memoryOf(j.Workers, j.Order.GuestUUID()).sentDefinitions
	if last := sent.Get()[r.Host]; last.fingerprint != fingerprint {
		sent.Change(func(all *sentDefinitions) { *all = all.without(r.Host) })
	} else if !last.isDueAgain {
		return nil
	}
	if err := j.AddFromQEMU(ctx, &req, r.Generation); err != nil {
		return err
	}
	requestCtx, cancel := clock.WithTimeout(ctx, RestartWithin)
	defer cancel()
	if err := j.checkFitFor(requestCtx, r); err != nil {
		return err
	}
	err = j.limitRestart(requestCtx, r.Host, func(ctx context.Context) error {
		_, err := j.Peers.BuildSecondary(ctx, r.Host, req)
		return err
	})
	if errors.Is(err, errReplicaLost) {
		return asRefusal(err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", r.Host, err)
	}
	sent.Change(func(all *sentDefinitions) {
		*all = all.without(r.Host)
		(*all)[r.Host] = sentDefinition{fingerprint: fingerprint}
	})
	return nil
}

// sentDefinitions has, for each host of a guest's replicas, the definition that was last sent to it. A host is removed when the
// guest's definition is found to have changed. A stored map is never modified.
type sentDefinitions map[ft.HostID]sentDefinition

type sentDefinition struct {
	fingerprint string
	isDueAgain  bool // isDueAgain is set by ResendDefinition.
}

// without returns a copy that has no entry for the host.
func (s sentDefinitions) without(host ft.HostID) sentDefinitions {
	others := sentDefinitions{}
	maps.Copy(others, s)
	delete(others, host)
	return others
}

// ResendDefinition makes the next update send the guest's definition even if it has not changed.
func (d *Driver) ResendDefinition(uuid string) {
	memoryOf(d.Workers, uuid).sentDefinitions.Change(func(all *sentDefinitions) {
		due := sentDefinitions{}
		for host, sent := range *all {
			due[host] = sentDefinition{fingerprint: sent.fingerprint, isDueAgain: true}
		}
		*all = due
	})
	d.Workers.RecordChange(uuid)
}
