package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/shutdownrecord"
	"ftagent/internal/host/worker"
)

// This file is the source host's side of the switchover of a guest that is shut off; offarrive.go is the target's side. A
// switchover moves a guest to the host of its replica. With no memory to send, the two hosts only swap their definitions, each
// with a single libvirt call. The source goes first, so the guest is never startable on both hosts.
//
// An error is either a refusal, which guarantees that the guest stays here, or undecided, which makes the leader ask again.

// switchOff switches over a guest that the leader has seen as shut off. The caller has exclusive access to the guest. If
// someone ran virsh start here while the definitions were being swapped, the guest is started on the target instead.
func (d *Driver) switchOff(ctx context.Context, ref wire.SecondaryRef) error {
	g, err := d.Hypervisor.Guest(ctx, ref.UUID)
	if err != nil && !d.Hypervisor.IsNoGuest(err) {
		return err
	}
	if !isReplica(g) {
		if err := d.handOverOff(ctx, ref); err != nil {
			return d.stayOff(ctx, ref.UUID, err)
		}
	}
	d.Leader.ReportSoon()
	err = d.askToAdopt(ctx, ref, false) // Do not start the guest.
	switch {
	case refusedByTarget(err), isPeerReplaced(err):
		return d.stayOff(ctx, ref.UUID, err)
	case err != nil:
		return undecided(err)
	}
	if started, err := d.endOperatorsProcess(ctx, ref.UUID); err != nil || !started {
		return err
	}
	if err := d.askToAdopt(ctx, ref, true); err != nil { // Ask again, this time to start the guest.
		return undecided(err)
	}
	return nil
}

// handOverOff updates the target's replica and verifies that it is identical, and then redefines the guest on this host as a
// replica.
func (d *Driver) handOverOff(ctx context.Context, ref wire.SecondaryRef) error {
	job, err := d.openOffFor(ctx, ref)
	if err != nil {
		return err
	}
	if saved, err := d.Off.IsSaved(ctx, ref.UUID); err != nil {
		return err
	} else if saved {
		return ft.KeepsSavedMemory(job.Definition.Guest().Name, d.Host)
	}
	if err := job.checkSwitchIsOpen(ref); err != nil {
		return err
	}
	if err := job.abortUnfinishedSync(ctx); err != nil {
		return err
	}
	target := job.usableReplicas().On(ref.To)
	if target.Generation != ref.TargetGeneration() {
		return protect.Refuse(ft.RefusedMechanism, "%s has no in-sync replica on %s", job.Called(), ref.To)
	}
	if err := job.TakeAutostart(ctx); err != nil {
		return err
	}
	if target, err = job.verifyEqual(ctx, target); err != nil {
		return err
	}
	return job.becomeReplica(ctx, target)
}

// checkSwitchIsOpen refuses unless the cluster state still has this switchover in progress.
func (j *offJob) checkSwitchIsOpen(ref wire.SecondaryRef) error {
	if !j.ledgerRecord.FailoverInProgress() || j.ledgerRecord.Failover.ID() != ref.Order {
		return protect.Refuse(ft.RefusedBusy, "the switchover of %s was aborted", j.Called())
	}
	return nil
}

// becomeReplica replaces the guest's definition with that of a replica. It fails if the guest was started or modified in the
// meantime. After an error, the caller must restore the definition with takeBackOff.
func (j *offJob) becomeReplica(ctx context.Context, target ft.Replica) error {
	replicas := j.driver.Replicas
	endpoint, err := replicas.Place(ctx, j.Definition.Guest(), ft.MechanismMirror)
	if err != nil {
		return err
	}
	withMachine := ft.Reconfigure(func(m *ft.Replication) { m.Machine = j.Definition.Machine() })
	replica, err := j.Metadata.Apply(ft.Reconfigure(j.withPresentDisks), withMachine, ft.HandOver{Peer: target.Peer, Ports: endpoint.Ports})
	if err != nil {
		return err
	}
	original, digests, err := j.driver.originalDefinition(ctx, j.uuid, j.Metadata)
	if err != nil {
		return err
	}
	if len(digests.Changes(j.digests)) > 0 {
		return protect.Refuse(ft.RefusedBusy, "the definition of %s was changed in the meantime; try again", j.Called())
	}
	doc, err := j.Definition.Secondary(replica, &original, replicas.Bridge, replicas.Address, endpoint.Ports)
	if err != nil {
		return err
	}
	if err := errors.Join(replicas.ForgetOutcome(j.uuid, target.Host), replicas.ForgetStage(j.uuid), j.checkUndisturbed(ctx)); err != nil {
		return err
	}
	if err := j.Hypervisor.Define(ctx, doc); err != nil {
		return err
	}
	g, err := j.Hypervisor.Guest(ctx, j.uuid)
	if err != nil {
		return err
	}
	if !isReplica(g) { // The guest was started just before, and a process keeps the metadata that it was started with.
		return errStarted
	}
	if err := j.checkImages(ctx); err != nil {
		return err
	}
	if err := j.Store().Replace(ctx, j.uuid, g.Pair); err != nil { // Write the metadata through the store as well, which updates the local copy state.
		return err
	}
	err = replicas.resetForNewReplica(j.uuid, target.Host)
	memoryOf(j.Workers, j.uuid).restingImages.Set(restingImages{fileStats: j.fileStats})
	if err == nil && hasAllFiles(j.fileStats, layoutsOf(j.disks)) {
		record := shutdownrecord.Record{Role: ft.RoleSecondary, Generation: replica.Replication.Generation, Files: j.fileStats, Final: true}
		_ = j.driver.ShutdownRecords.Put(j.uuid, record) // Without the record, the images are compared after the next start.
	}
	return err
}

// askToAdopt asks the target host to turn its replica into the primary and, if start is set, to start the guest.
func (d *Driver) askToAdopt(ctx context.Context, ref wire.SecondaryRef, start bool) error {
	g, err := d.Hypervisor.Guest(ctx, ref.UUID)
	if err != nil {
		return err
	}
	if !isReplica(g) {
		return fmt.Errorf("%s was redefined on %s during its switchover", g.Name, d.Host)
	}
	m := g.Pair.Replication
	req := wire.SwitchoverRequest{SecondaryRef: ref, Started: start}
	if m.HasSet() {
		req.Siblings = m.Listed().Current().NotOn(ref.To)
	}
	req.By = d.Host
	req.Back = &wire.Endpoint{Address: d.Replicas.Address, Ports: m.Ports}
	_, err = d.sendToTarget(ctx, ref.To, req)
	return err
}

// endOperatorsProcess terminates a process that an operator has started from the replica's definition, and reports whether
// there was one. Such a process only waits, but the operator wants the guest to run, so the caller starts the real guest.
func (d *Driver) endOperatorsProcess(ctx context.Context, uuid string) (bool, error) {
	g, err := d.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isReplica(g) || !g.State.Active() {
		return false, err
	}
	if why, err := d.Replicas.whyUntrusted(ctx, g); err != nil || why == "" { // A trusted process was started by an agent.
		return false, err
	}
	return true, d.Hypervisor.Destroy(ctx, uuid)
}

// stayOff ends a switchover that the target has not executed. It restores the guest's definition on this host and returns a
// refusal. If the definition cannot be restored, it returns an error that makes the leader ask again.
func (d *Driver) stayOff(ctx context.Context, uuid string, cause error) error {
	if err := d.takeBackOff(ctx, uuid); err != nil && !d.Hypervisor.IsNoGuest(err) {
		return undecided(cause, err)
	}
	return asRefusal(cause)
}

// takeBackOff undoes becomeReplica: it restores the guest's definition and metadata, if they were replaced. It starts the guest
// if an operator tried to do so in the meantime.
func (d *Driver) takeBackOff(ctx context.Context, uuid string) error {
	hv := d.Hypervisor
	if redefined, err := hv.DefinedAsSecondary(ctx, uuid); err != nil || !redefined {
		return err
	}
	// An outdated replica means that the guest has run on the target, so it must not return here.
	if g, err := hv.Guest(ctx, uuid); err != nil || g.Pair.State().Outdated() {
		return err
	}
	doc, err := hv.DomainXML(ctx, uuid)
	if err != nil {
		return err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return err
	}
	original, err := def.OriginalDefinition(ft.PairMetadata{})
	if err != nil {
		return err
	}
	started, err := d.endOperatorsProcess(ctx, uuid)
	if err != nil {
		return err
	}
	if err := hv.RestoreDefinition(ctx, uuid, wire.OriginalDomain{Definition: original.Definition}); err != nil {
		return err
	}
	g, err := hv.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if err := d.Store().Replace(ctx, uuid, g.Pair); err != nil || !started {
		return err
	}
	return d.startForOwner(ctx, g)
}

// reclaimOff is the worker routine that restores a shut-off guest on this host after the leader has given up its switchover
// because one of the two hosts was lost. The target may have the guest too. Both then have identical disks, and the cluster
// state lets only the first one that asks run.
func (d *Driver) reclaimOff(ctx context.Context, g ft.Guest) time.Duration {
	answer, err := d.readLedger(ctx, g.UUID, *g.Pair)
	record := answer.Record
	if err != nil || record.FailoverInProgress() {
		return recordsEvery
	}
	belongsHere := record.UUID == g.UUID && record.Host == d.Host
	if !belongsHere || record.Failover == nil || !record.Failover.Off {
		return time.Hour
	}
	err = d.Workers.Do(ctx, g.UUID, worker.Replica, func(ctx context.Context) error { return d.takeBackOff(ctx, g.UUID) })
	d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the switchover of a guest that is shut off was aborted: the guest stays on this host")
	d.Leader.ReportSoon()
	return recordsEvery
}
