package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// This file performs a failover on the replica's host: it promotes the replica, by booting the guest from the replica's images.
// The old host may still be running the guest. So this host first revokes the old primary, by refusing its writes and
// heartbeats, and waits until the old primary's lease (its permission to run) has expired. The progress is stored durably as a
// stage, which says whether this host can still withdraw from the failover.
//
// Replicas are numbered by generation, and an outdated one may be missing writes. In a request, Outdated is set if an operator
// has chosen an outdated replica, and Replica is set if the guest has several replicas (a replica set).

// judgeTakeOver decides whether a failover may start the guest from the instance g on this host. It refuses a replica that may
// be missing acknowledged writes. The replica needs no running process, because only its disks count. done means that the guest
// is already running here.
func judgeTakeOver(host ft.HostID, ref wire.SecondaryRef, g ft.Guest, st protect.State) (done bool, err error) {
	if p := g.Pair; isPrimaryOf(g, ref.Pair) && p.Replication.Generation <= ref.Generation && st.Run != qmp.RunInMigrate {
		if ref.Outdated > 0 && p.Replication.Generation < ref.Generation {
			return false, judgeOutdated(host, ref, g, st)
		}
		return g.State.Active(), nil // If it is shut off, an agent was stopped after it wrote the metadata and before it started the guest.
	}
	have, err := protect.SecondaryMetadata(host, ref.Pair, g)
	switch {
	case err != nil:
		return false, err
	case ref.Outdated > 0:
		return false, judgeOutdated(host, ref, g, st)
	case g.Pair.State().Outdated():
		return false, protect.Refuse(ft.RefusedOutdated, "the replica of %s on %s is outdated, because the guest has continued without it", g.Name, host)
	case have.Generation != ref.TargetGeneration():
		return false, protect.Refuse(ft.RefusedOutdated, "the replica of %s on %s has generation %d, not %d", g.Name, host, have.Generation, ref.TargetGeneration())
	case !g.Pair.State().CanTakeOver():
		return false, protect.Refuse(ft.RefusedNotSecondary, "the replica of %s on %s was never fully synchronized", g.Name, host)
	case have.Uncompared: // The leader may not have had this host's report yet.
		return false, refuseUncompared(ft.RefusedOutdated, g.Name, host)
	}
	return false, nil
}

// judgeOutdated decides whether a guest may be started from outdated disks that an operator has explicitly chosen. The disks
// must be of the chosen generation, must have been complete at some time, and must not be in use.
func judgeOutdated(host ft.HostID, ref wire.SecondaryRef, g ft.Guest, st protect.State) error {
	switch have := g.Pair.Replication.Generation; {
	case have != ref.Outdated:
		return protect.Refuse(ft.RefusedOutdated, "the replica of %s on %s has generation %d, not %d", g.Name, host, have, ref.Outdated)
	case g.Pair.Role == ft.RoleSecondary && !g.Pair.State().WasInSync():
		return protect.Refuse(ft.RefusedNotSecondary, "the replica of %s on %s was never fully synchronized", g.Name, host)
	case st.Running || g.Pair.WasPrimary() && g.State.Active():
		return protect.Refuse(ft.RefusedNotSecondary, "%s was started from its old disks on %s. Stop it there with virsh destroy", g.Name, host)
	}
	return nil
}

// takeOver boots the guest from a replica's disks, with its original definition. It can be called again after an interruption.
//
// The order of the steps keeps the guest from running on two hosts: takeOver revokes the old primary, waits until the last
// lease that this host granted has expired, and only then boots. All slow work is done before that wait, which counts from the
// last heartbeat and so overlaps with it.
func (r *Replicas) takeOver(ctx context.Context, ref wire.SecondaryRef, g ft.Guest, dial DialMap) (err error) {
	beganAt := clock.Now(ctx)
	if err := r.checkMediaForFailover(ctx, g); err != nil {
		return err
	}
	original := wire.OriginalDomain{Autostart: g.Pair.Replication.Autostart}
	images := g.Pair.Replication.Images
	mayHaveLease := true // Assume a lease, in case an earlier attempt was interrupted after it revoked the primary.
	define := func(ft.PairMetadata) error { return nil }
	former := r.formerImagesBefore(ref)
	if !g.Pair.WasPrimary() {
		if err := r.invalidateIfLost(ctx, g); err != nil { // This check needs the exports, so it comes before revokePrimary closes them.
			return err
		}
		if mayHaveLease, err = r.revokePrimary(ctx, ref, g); err != nil {
			return err
		}
		former = r.readFormerImages(ctx, ref, g, dial)
		if original, images, err = r.endForTakeOver(ctx, g, ref.Without); err != nil {
			return err
		}
		r.recordLocalImages(ctx, &former, g.UUID, original.Definition)
		memoryOf(r.Workers, g.UUID).formerImagesAtPromotion.Set(formerImagesAtPromotion(former))
		define = func(primary ft.PairMetadata) error {
			return r.defineAsPrimary(ctx, g.UUID, original.Definition, primary)
		}
	}
	stage, err := r.markPrepared(ref, g)
	if err != nil {
		return err
	}
	var promote ft.ReplicationEvent = ft.Promote{Generation: ref.Generation}
	if ref.Outdated > 0 {
		promote = ft.PromoteOutdated{Generation: ref.Generation}
	} else if ref.Replica > 0 {
		promote = ft.Promote{Generation: ref.Generation, ReusableImagesOn: former.hosts()}
	}
	primary, err := g.Pair.Apply(promote, ft.Reconfigure(func(m *ft.Replication) {
		m.Autostart = original.Autostart
		m.Images = images
	}))
	if err == nil {
		err = r.Store().Redefine(ctx, g.UUID, func() error { return define(primary) }, &primary, r.Store().AfterEnd(ctx, g))
	}
	if err == nil && r.SetSavedPair != nil { // A former primary that was saved would otherwise resume with its old metadata.
		err = r.SetSavedPair(ctx, g.UUID, primary)
	}
	if err == nil {
		addErrorPolicy(ctx, r.Hypervisor, r.Log, g.UUID) // The old host may have been lost before it set the policy of a new disk.
		r.freeMemoryToBoot(ctx, g)
	}
	if err == nil && mayHaveLease {
		err = r.awaitLeaseEnd(ctx, ref)
	}
	if err == nil {
		err = r.boot(ctx, ref, g, stage, former)
	}
	if err == nil && original.Transient {
		if err = r.SetStage(ref, copystate.StageTransient); err == nil {
			err = r.Hypervisor.Undefine(ctx, g.UUID)
		}
	}
	r.Log.Warn().Err(err).Str("guest", g.Name).Dur("took_ms", clock.Now(ctx).Sub(beganAt)).Msg("starting the guest from its replica")
	return err
}

// defineAsPrimary defines the guest persistently, with the metadata of a primary and without libvirt's autostart. The metadata
// go into the definition itself, because the operator may have defined the guest without them just before its host was lost. If
// the leader saw the guest here without metadata, it would end the failover before the guest has started.
func (r *Replicas) defineAsPrimary(ctx context.Context, uuid, doc string, primary ft.PairMetadata) error {
	doc, err := r.Hypervisor.WithPair(doc, primary)
	if err != nil {
		return err
	}
	return r.Hypervisor.RestoreDefinition(ctx, uuid, wire.OriginalDomain{Definition: doc})
}

// markPrepared durably records that the guest has not run on this host yet. It is called before the metadata become those of a
// primary, after which they no longer show that. It returns the stage of the promotion.
func (r *Replicas) markPrepared(ref wire.SecondaryRef, g ft.Guest) (copystate.Stage, error) {
	stage, err := r.StageOf(ref)
	if err != nil || stage != copystate.StageNone || !protect.IsUnpromoted(ref, g) {
		return stage, err
	}
	return copystate.StagePrepared, r.SetStage(ref, copystate.StagePrepared)
}

// boot starts the guest. From then on this host cannot withdraw from the failover, unless libvirt reports that the start has
// failed. The guest is therefore started paused: libvirt also reports a failure if a hook fails after QEMU has started, and a guest
// that had run by then would continue elsewhere without its writes. A guest with a replica set (ref.Replica > 0) is resumed only
// after the leader has outdated its other replicas.
//
// boot asks the leader again before it starts, because an operator may have given up on this host during the wait.
func (r *Replicas) boot(ctx context.Context, ref wire.SecondaryRef, g ft.Guest, previousStage copystate.Stage, former formerPrimaryImages) (err error) {
	resumed := false
	var endClaim func(resumed bool) // It is nil unless the guest is started paused.
	defer func() {
		if endClaim != nil {
			endClaim(resumed)
		}
	}()
	var primary ft.Guest
	var lease protect.Lease
	launch := func(current ft.Guest, granted protect.Lease) error {
		primary, lease = current, granted
		if wasInterferedWith(current) {
			return r.Gate.Start(ctx, r.Leased(granted), primary, granted.Permit())
		}
		endClaim = r.ClaimArrival(ctx, ref.UUID) // Claim the pause only now. An operator may have started and paused the guest during the wait.
		return r.startPaused(ctx, ref, primary, granted, &former)
	}
	if _, err := r.StartAdapted(ctx, ref.UUID, ft.UseBoot, func() error { return r.tryStart(ctx, ref, previousStage, launch) }); err != nil {
		return err
	}
	r.trackFormerImages(ctx, g, former)
	if endClaim == nil {
		return nil
	}
	if ref.Replica > 0 {
		lease, err = r.leaseToRun(ctx, ref)
	}
	if err == nil {
		err = r.WithLease(ctx, lease, ref.UUID, func(m protect.Monitor) error {
			return r.Gate.Run(ctx, primary, lease.Permit(), protect.On(m).Cont)
		})
	}
	resumed = err == nil
	if !resumed {
		r.Log.Warn().Err(err).Str("guest", ref.Pair).Msg("the guest was taken over, and is still paused: trying again")
	}
	return nil
}

// wasInterferedWith reports whether someone has started or redefined a guest that a failover is about to start. It is then unsafe to
// start the guest paused. If an operator has started the guest and paused it, we would take that pause for our own and resume the
// guest. If the guest was redefined without metadata, the lease enforcer does not watch it, so nothing would resume it if we left
// it paused.
func wasInterferedWith(g ft.Guest) bool { return g.State.Active() || g.Pair == nil }

// leaseToRun returns the lease under which a paused guest that this host is taking over may be resumed. For a guest with a
// replica set, it first has the leader outdate the other replicas, which will miss the guest's next write.
func (r *Replicas) leaseToRun(ctx context.Context, ref wire.SecondaryRef) (protect.Lease, error) {
	lease, err := r.Wanted(ctx, ref)
	if err == nil && ref.Replica > 0 {
		err = r.Commit(ctx, ref)
	}
	return lease, err
}

// tryStart makes one attempt to launch the guest, if the leader still wants the failover. It stores the stage "started" first,
// and goes back to previousStage only if libvirt confirms that the guest did not start.
func (r *Replicas) tryStart(ctx context.Context, ref wire.SecondaryRef, previousStage copystate.Stage, launch func(ft.Guest, protect.Lease) error) error {
	granted, err := r.Wanted(ctx, ref)
	if err != nil {
		return err
	}
	g, err := r.Hypervisor.Guest(ctx, ref.UUID)
	if err != nil { // Return before the stage is stored, so that this host can still withdraw while libvirt is down.
		return err
	}
	// The lease enforcer is waiting to retire this instance. The leader's confirmation may look valid only because this host's
	// clock is slow.
	if r.Workers.Has(ref.UUID, worker.Lease) {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("the failover of %s to %s may have been abandoned", ref.Pair, r.Host), Hint: "try again"}
	}
	if err := r.SetStage(ref, copystate.StageStarted); err != nil {
		return err
	}
	if ref.Replica > 0 && wasInterferedWith(g) { // A guest with a replica set must not run before the commit.
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("%s was started or redefined on %s in the meantime", ref.Pair, r.Host), Hint: "try again"}
	}
	launchErr := launch(g, granted)
	if launchErr == nil || protect.Unanswered(launchErr) {
		return launchErr
	}
	if g, err := r.Hypervisor.Guest(ctx, ref.UUID); err != nil || g.State.Active() {
		return launchErr
	}
	return errors.Join(launchErr, r.SetStage(ref, previousStage))
}

// endForTakeOver shuts down a replica's process so that the guest can be started from its images. It returns the guest's
// original definition without omittedDisks, and the value of Replication.Images for the new primary.
func (r *Replicas) endForTakeOver(ctx context.Context, g ft.Guest, omittedDisks []string) (original wire.OriginalDomain, images []string, err error) {
	hv := r.Hypervisor
	if err := r.redefineAsReplica(ctx, g); err != nil {
		return original, nil, err
	}
	doc, err := hv.DomainXML(ctx, g.UUID) // Read the persistent definition. The running process may be the one that the guest left in a switchover.
	if err != nil {
		return original, nil, err
	}
	def, err := hv.ReadSpec(doc)
	if err == nil {
		original, err = r.storedOriginal(ctx, g, def)
	}
	if err == nil {
		original.Definition, _, err = hv.WithoutDisks(original.Definition, omittedDisks)
	}
	if err != nil {
		return original, nil, err
	}
	running, err := r.RunningDefinition(ctx, g.UUID) // The running definition has the images that the guest will start from.
	if err != nil {                                  // This error is no reason to leave the guest down.
		running = def
	}
	if g.State.Active() { // Wait however long it takes. Until QEMU has exited, its images may be missing writes that it has acknowledged.
		if err := r.endProcess(ctx, g.UUID); err != nil {
			return original, nil, fmt.Errorf("the replica's QEMU has not yet written everything to its images: %w", err)
		}
	}
	r.forgetResting(g.UUID)
	r.upgradeImages(ctx, def)
	r.logLeftOut(ctx, g, def)
	if version := g.Pair.Replication.TPM; version != "" {
		if err := hv.UseTPM(ctx, g.UUID, version); err != nil {
			return original, nil, err
		}
	}
	replicated := slices.DeleteFunc(slices.Clone(running.Guest().Disks), func(disk ft.DiskSpec) bool { return !protect.IsCopied(*g.Pair.Replication, disk) })
	return original, protect.DigestsOf(replicated), nil
}

// storedOriginal returns the guest's original definition as it is stored in a replica's definition, limited to the disks that
// the replica has and adapted to this host.
func (r *Replicas) storedOriginal(ctx context.Context, g ft.Guest, def protect.Definition) (wire.OriginalDomain, error) {
	original, err := def.OriginalDefinition(g.Pair.AsPrimary())
	if err == nil {
		original.Definition, _, err = r.mirroredOnly(ctx, g, original.Definition)
	}
	if err != nil {
		return original, err
	}
	return r.Bootable(ctx, g.UUID, original)
}
