package mirror

import (
	"context"
	"errors"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/switching"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// This file is the source host's side of a switchover: a live migration of the guest into its replica's process, after which
// the two hosts have swapped roles. receive.go is the target's side, and DESIGN.md has the steps.
//
// The replica must stay required throughout, which means that the relay, the process that forwards the guest's writes, waits
// for it. That guarantees that its disks are identical, so only the memory has to be sent. Replicas are numbered by generation.
// The leader's request has Replica set if the guest has several replicas (a replica set).

// Switch moves a mirrored guest from this host to the host of a replica. A refusal guarantees that the guest stays here. After
// any other error the outcome is not known yet, and the caller must call Switch again, which continues where the last attempt
// stopped.
func (d *Driver) Switch(ctx context.Context, lease protect.Lease, ref wire.SecondaryRef) error {
	if d.Replicas == nil {
		return protect.Refuse(ft.RefusedMechanism, "%s cannot host a replica of a guest's disks; check replication.address", d.Host)
	}
	err := d.Workers.Do(ctx, ref.UUID, worker.Switchover, func(ctx context.Context) error { return d.switchOver(ctx, lease, ref) })
	if isDecided(err) {
		memoryOf(d.Workers, ref.UUID).lastCopyEndsBy.Forget()
	}
	return err
}

// switchOver is Switch for a caller that has exclusive access to the guest.
func (d *Driver) switchOver(ctx context.Context, lease protect.Lease, ref wire.SecondaryRef) (err error) {
	if ref.Off {
		return d.switchOff(ctx, ref)
	}
	d.ResendDefinition(ref.UUID) // If the switchover fails, the next Update must check the replica again.
	if g, err := d.Hypervisor.Guest(ctx, ref.UUID); d.hasStopped(g, err) {
		return refuseIfPeerReplaced(d.abortStopped(ctx, ref, g))
	}
	defer func() {
		err = d.refuseSwitchIfStalled(ctx, ref.UUID, err)
		err = d.refuseIfHeld(ctx, ref, err)
		err = d.refuseIfHung(ctx, ref.UUID, err)
	}()
	job, err := d.Open(ctx, lease, ref)
	if err != nil {
		return err
	}
	defer func() { job.Session.Close() }()
	if err := datapath.EndCheck(ctx, job.primary.QEMU); err != nil { // Interrupt a running verification.
		return err
	}
	return refuseIfPeerReplaced((&switchover{Job: job, leaderRequest: ref}).run(ctx))
}

// hasStopped reports whether the result of looking up a guest shows that it has no process or does not exist.
func (d *Driver) hasStopped(g ft.Guest, lookupErr error) bool {
	if lookupErr != nil {
		return d.Hypervisor.IsNoGuest(lookupErr)
	}
	return !g.State.Active()
}

// switchover is one attempt at a switchover.
type switchover struct {
	*Job
	leaderRequest wire.SecondaryRef      // leaderRequest is the leader's request.
	request       wire.SwitchoverRequest // request is what this host sends to the target.
	disks         []ft.DiskSpec          // disks includes the firmware variables.
	back          wire.Endpoint          // back is where this host will export its disks as the guest's new replica.
	// target is the target host's response to the announcement, and targetErr is the error of that request.
	target    wire.SwitchoverTarget
	targetErr error
}

// run swaps the roles of the guest and its replica. It takes the steps that switching.Next chooses, so it works from any state
// that an earlier attempt has left.
func (s *switchover) run(ctx context.Context) (err error) {
	m := s.Metadata.Replication
	to := s.Order.Move.To
	state := s.Metadata.State()
	paired := state == ft.Protected || state == ft.Diskless || state.Synced() // Synced applies after the handover, when this instance is a replica.
	target := s.currentReplicas().On(to)
	handedToOther := s.handedOver() && m.Peer.Host != to
	hasTarget := paired && target.Host != "" && !handedToOther
	if s.Metadata.Mechanism != ft.MechanismMirror || !hasTarget {
		return protect.Refuse(ft.RefusedMechanism, "%s has no in-sync replica on %s", s.Called(), to)
	}
	hasSet := s.leaderRequest.Replica > 0 || m.HasSet()
	if hasSet && (s.leaderRequest.Replica != target.Generation || s.leaderRequest.Generation <= m.Generation) {
		return protect.Refuse(ft.RefusedBusy, "the replicas of %s have just changed; try again", s.Called())
	}
	if target.Uncompared {
		return refuseUncompared(ft.RefusedMechanism, s.Called(), to)
	}
	facts := switching.Facts{HandedOver: s.handedOver()}
	if facts.HandedOver {
		if facts.Redefined, err = s.Hypervisor.DefinedAsSecondary(ctx, s.Order.GuestUUID()); err != nil {
			return err
		}
	}
	for {
		switch switching.Next(facts) {
		case switching.Announce:
			if facts.Target, err = s.announce(ctx); err != nil {
				return err
			}
			facts.Sent = s.request.Sent
		case switching.SendMemory:
			return s.confirm(ctx, s.sendMemory(ctx))
		case switching.Confirm:
			return s.confirm(ctx, nil)
		case switching.HandOver:
			return s.handOver(ctx)
		case switching.TakeBack:
			if refusal, refused := errors.AsType[*ft.Refusal](s.targetErr); refused {
				return s.takeBack(ctx, refusal)
			}
			return s.takeBack(ctx, protect.Refuse(ft.RefusedBusy, "%s was resumed on %s during its switchover", s.Called(), s.Host))
		case switching.Settle:
			return s.driver.Replicas.FinishSwitchover(ctx, s.Order.GuestUUID())
		case switching.Report:
			return s.targetErr
		}
	}
}

// handedOver reports whether a switchover has already turned this instance into the replica.
func (j *Job) handedOver() bool { return j.Metadata.Role == ft.RoleSecondary }

// offering describes how this host exports its disks to the target once they are the replica.
func (s *switchover) offering() Offering {
	return s.driver.Replicas.offering(s.request.UUID, s.back.Ports, client{peer: s.target.Peer, usesUUIDNames: s.target.Named, relay: s.target.Relay})
}

// announce tells the target that the guest is coming, and classifies its answer. It returns an error if the switchover must end
// before the target has given an answer. The target may not answer in time if it has to restart the replica's process, so it is
// asked again for as long as the replica is not lost.
func (s *switchover) announce(ctx context.Context) (switching.Answer, error) {
	if err := s.prepare(ctx); err != nil {
		return switching.TargetNotAsked, err
	}
	if err := s.completeRequest(ctx); err != nil {
		return switching.TargetNotAsked, err
	}
	if err := s.checkRequired(ctx); err != nil {
		return switching.TargetNotAsked, s.abort(ctx, err)
	}
	for began := clock.Now(ctx); ; {
		s.targetErr = s.askTarget(ctx)
		fault, _ := errors.AsType[*ft.Fault](s.targetErr)
		switch {
		case errors.Is(s.targetErr, errReplicaLost):
			return switching.TargetNotAsked, s.abort(ctx, s.targetErr)
		case s.targetErr == nil && s.target.Runs:
			return switching.TargetRuns, nil
		case s.targetErr == nil:
			return switching.TargetReady, nil
		case errors.As(s.targetErr, new(*ft.Refusal)):
			return switching.TargetRefused, nil
		case !s.isTargetStillBusy(ctx, fault) || clock.Now(ctx).Sub(began) >= protect.SecondaryTimeout:
			return switching.TargetUnknown, nil
		}
		if err := s.checkRequired(ctx); err != nil {
			return switching.TargetNotAsked, s.abort(ctx, err)
		}
		s.targetErr = clock.Sleep(ctx, protect.PollEvery)
		if s.targetErr != nil {
			return switching.TargetUnknown, nil //nolint:nilerr // switching.Report returns it
		}
	}
}

// isTargetStillBusy reports whether the announcement has failed only because the target is still working on it. fault is the
// fault in s.targetErr, or nil.
func (s *switchover) isTargetStillBusy(ctx context.Context, fault *ft.Fault) bool {
	return fault != nil && fault.Code == ft.FaultUnavailable && s.StillBusy(ctx, s.Order.Move.To, s.targetErr)
}

// askTarget sends the announcement once. Where that is safe, it limits how long the guest's writes wait for a restart of the
// replica's process.
func (s *switchover) askTarget(ctx context.Context) error {
	to := s.Order.Move.To
	ask := func(ctx context.Context) (err error) {
		s.target, err = s.driver.sendToTarget(ctx, to, s.request)
		return err
	}
	if s.request.Sent || s.handedOver() { // The guest may already be running on the target, so only its answer can settle the outcome.
		return ask(ctx)
	}
	if len(s.request.Attach) > 0 { // With shared disks, a second attempt would need the same restart, so a limit would not help.
		return ask(ctx)
	}
	return s.limitRestart(ctx, to, ask)
}

// prepare begins the request to the target, and cancels a migration that an earlier agent has started. If the guest still runs
// here, it checks that the guest can be moved, and sends the replica the latest definition.
func (s *switchover) prepare(ctx context.Context) error {
	if err := s.checkDisks(ctx); err != nil {
		return err
	}
	if err := s.switchToReplica(ctx, ""); err != nil { // An earlier agent may have been stopped while it was making the guest diskless.
		return err
	}
	st, err := protect.QueryState(ctx, s.Session)
	if err != nil {
		return err
	}
	s.request = wire.SwitchoverRequest{SecondaryRef: s.Ref(s.Metadata.Replication.Generation), Sent: st.Run == qmp.RunPostMigrate}
	if s.leaderRequest.Replica > 0 {
		s.request.Generation = s.leaderRequest.Generation
		s.request.Replica = s.leaderRequest.Replica
	}
	interrupted := qmp.Sending(st.Migrate)
	if interrupted {
		err = s.primary.StopSending(ctx)
	} else if !s.request.Sent {
		err = s.driver.MayLeave(ctx, s.Order.GuestUUID(), s.Order.Move.To)
	}
	if err != nil || s.request.Sent || s.handedOver() {
		return err
	}
	if err := s.checkRequired(ctx); err != nil && !interrupted { // Check this before any step waits for the replica's host.
		return asRefusal(err)
	}
	for _, check := range []func(context.Context) error{s.checkNoBreakdown, s.checkNotPaused, s.checkNoOperatorJob, s.checkNotGrowing, s.checkNextStart, s.checkImagesExist} {
		// After an interrupted migration, a refusal here would leave part of the guest's memory on the target.
		if err := check(ctx); err != nil && !interrupted {
			return err
		}
	}
	if s.request.Attach, err = s.sharedDisksToAttach(s.Order.Move.To); err != nil {
		return err
	}
	return s.sendDefinitionTo(ctx, s.currentReplicas().On(s.Order.Move.To)) // A medium or a device may have changed a moment ago.
}

// checkDisks refuses a switchover while the replica has a different set of disks than the guest.
func (s *switchover) checkDisks(ctx context.Context) error {
	if len(s.detached) > 0 && hasReplica(&s.Metadata) { // A disk was detached a moment ago, and the replica has not been updated yet.
		if err := s.followDetach(ctx); err != nil {
			return asRefusal(err)
		}
	}
	switch missing := s.Metadata.Replication.NotCopied(s.targets()); {
	case s.handedOver():
	case len(s.detached) > 0:
		return protect.Refuse(ft.RefusedBusy, "%s cannot be switched yet, because its replica still has the detached %s", s.Called(), ft.NameDisks(s.detached))
	case len(missing) > 0:
		return protect.Refuse(ft.RefusedBusy, "%s cannot be switched yet: %s", s.Called(), notInSync(missing))
	}
	return nil
}

// completeRequest adds to the request what the target needs to know about the guest and about this host.
func (s *switchover) completeRequest(ctx context.Context) (err error) {
	req := &s.request
	m := s.Metadata.Replication
	guest := s.Definition.Guest()
	if err := s.driver.identify(req); err != nil {
		return err
	}
	original, err := s.Hypervisor.OriginalDefinition(ctx, s.Order.GuestUUID())
	if err != nil {
		return err
	}
	original.Autostart = original.Autostart || m.Autostart
	req.Original = &original
	s.back = wire.Endpoint{Address: s.driver.Replicas.Address, Ports: m.Ports}
	if !s.handedOver() {
		if s.back, err = s.driver.Replicas.Place(ctx, guest, ft.MechanismMirror); err != nil {
			return err
		}
	}
	if s.disks, err = datapath.WithVariables(ctx, s.primary.QEMU, guest.Disks); err != nil {
		return err
	}
	req.Gained = OwesComparison(s.Workers, req.UUID)
	req.OldDisksOutdated = m.LocalDiskFailure != "" // Unlike tells the target that the disks here differ from its own.
	if !req.OldDisksOutdated {
		req.OldDisksOutdated, err = s.primary.writesFailed(ctx, s.disks)
	}
	return err
}

// identify adds to a request the certificate names of this host's relay and QEMU, which the target must admit.
func (d *Driver) identify(req *wire.SwitchoverRequest) (err error) {
	req.Named = true
	if req.Relay, err = describeRelay(d.RelayName); err == nil && d.Identity != nil {
		req.Peer, err = d.Identity()
	}
	return err
}

// sendMemory prepares this host to become the replica, and migrates the guest's memory. When it succeeds, the guest is paused
// and both hosts have all of its memory.
func (s *switchover) sendMemory(ctx context.Context) error {
	if err := s.awaitConnected(ctx); err != nil {
		return err
	}
	if err := s.endLog(ctx, "it is being switched over"); err != nil {
		return err
	}
	s.writeBack(ctx, datapath.Diskless) // Write back all disks that still use their local images.
	// Check again. The target may have taken seconds to answer, and serve would kill a pull backup that has begun since.
	if err := s.checkNoOperatorJob(ctx); err != nil {
		return err
	}
	if err := s.driver.Replicas.resetForNewReplica(s.request.UUID, s.Order.Move.To); err != nil {
		return err
	}
	if err := NewSecondary(s.Session).serve(ctx, s.offering()); err != nil {
		return err
	}
	// Delete the heartbeat node from this process's earlier time as a replica. The next relay's heartbeats may have lower
	// offsets, which that node would not show.
	if err := s.primary.QEMU.DeleteNodes(ctx, heartbeatsNode); err != nil {
		return err
	}
	link := s.Link(s.request.Generation, s.target.Endpoint)
	link.TLS = s.request.Peer != ""
	return s.copyMemory(ctx, link)
}

// confirm hands the guest over if its memory was sent (err is nil) and the replica still has every write. Otherwise it aborts
// the switchover.
func (s *switchover) confirm(ctx context.Context, err error) error {
	if err == nil {
		err = s.checkRequired(ctx) // The guest is paused, so a replica that is required now has all its writes.
	}
	if err == nil {
		err = datapath.CheckPath(ctx, s.primary.QEMU)
	}
	if err == nil {
		err = s.checkNotPaused(ctx)
	}
	if err == nil && !s.request.OldDisksOutdated {
		s.request.OldDisksOutdated, err = s.primary.writesFailed(ctx, s.disks) // A write may have failed while the memory was being sent.
	}
	if err != nil {
		return s.abort(ctx, err)
	}
	return s.handOver(ctx)
}

// handOver makes the guest continue on the target, which already has its memory. The first step turns this instance into a
// replica. For a moment both instances are then replicas in sync, and only the cluster state says which one may be started.
func (s *switchover) handOver(ctx context.Context) error {
	began := clock.Now(ctx)
	disks := s.Definition.Guest().Disks
	if !s.handedOver() {
		handOver := ft.HandOver{Peer: ft.Peer{Host: s.Order.Move.To, Address: s.target.Address}, Ports: s.back.Ports, Outdated: s.request.OldDisksOutdated}
		err := s.Write(ctx, handOver, ft.Reconfigure(func(m *ft.Replication) {
			m.Machine = s.Definition.Machine()
			m.Images = protect.DigestsOf(disks)
		}))
		if err != nil {
			return err
		}
	}
	if err := s.exportImagesToTarget(ctx); err != nil {
		return s.takeBack(ctx, err)
	}
	s.request.Siblings = s.siblings(ctx)
	s.request.Sent = true
	s.request.Back = &s.back
	if err := s.resumeOnTarget(ctx); err != nil {
		if refusal, refused := errors.AsType[*ft.Refusal](err); refused {
			return s.takeBack(ctx, refusal)
		}
		return err
	}
	s.Log.Info().Dur("stood_ms", clock.Now(ctx).Sub(began)).Bool("leaves_replica", !s.request.OldDisksOutdated).Msg("the guest was switched over")
	if err := s.driver.Replicas.FinishSwitchover(ctx, s.Order.GuestUUID()); err != nil {
		return undecided(err)
	}
	return nil
}

// exportImagesToTarget detaches the images from the paused guest and exports them to the target. The replica stays required in
// this host's relay, in case the switchover is undone. A guest whose own disk has failed has no images to export.
func (s *switchover) exportImagesToTarget(ctx context.Context) error {
	if s.Metadata.Replication.LocalDiskFailure != "" {
		return nil
	}
	offer := s.offering()
	secondary := NewSecondary(s.Session)
	images, err := datapath.DetachImages(ctx, s.primary.QEMU, s.disks)
	if err == nil && s.request.Sent { // An earlier agent sent the memory, and the NBD server that it started may be gone.
		err = secondary.listen(ctx, offer)
	}
	if err != nil {
		return err
	}
	return secondary.addExports(ctx, offer, s.disks, images)
}

// resumeOnTarget asks the target to resume the guest, and repeats the request until the target answers or is lost. A refusal
// guarantees that the guest does not run there.
func (s *switchover) resumeOnTarget(ctx context.Context) error {
	for {
		resp, err := s.driver.sendToTarget(ctx, s.Order.Move.To, s.request)
		if err == nil && resp.Outdated {
			err = s.Apply(ctx, ft.Outdate{})
		}
		if err == nil || errors.As(err, new(*ft.Refusal)) || isPeerReplaced(err) {
			return err
		}
		s.Log.Warn().Err(err).Msg("it is not known whether the guest is running on the target: checking again")
		if err := s.CheckReachable(ctx, s.Order.Move.To); err != nil {
			return err // The leader will have the guest started here, from disks that have all its writes.
		}
		if err := clock.Sleep(ctx, protect.PollEvery); err != nil {
			return err
		}
	}
}

// sharedDisksToAttach returns the guest's disks on shared storage. The replica's process is restarted with them, because a
// migration needs the same devices on both sides, and hot-plugging is not an option: SATA does not support it, and the boot
// order would be lost. A guest that has only shared disks is refused.
func (j *Job) sharedDisksToAttach(to ft.HostID) ([]string, error) {
	if m := j.Metadata.Replication; len(m.Shared) > 0 && m.Copied() == 0 {
		return nil, protect.Refuse(ft.RefusedMechanism, "%s must be migrated to %s, because all its disks are on shared storage. Run %s with an up-to-date ftctl",
			j.Called(), to, text.Command("ftctl switch", j.Called()))
	}
	return j.Definition.DisksToAttach()
}

// checkNotPaused refuses to switch over a guest that an operator has paused, because it would be running on the other host
// afterwards.
func (j *Job) checkNotPaused(ctx context.Context) error {
	if paused, err := j.Session.Suspended(ctx); err != nil || !paused {
		return err
	}
	return protect.Refuse(ft.RefusedBlocked, "%s is paused on %s, and a switchover would unpause it. Resume it there first, with virsh resume", j.Called(), j.Host)
}

// checkImagesExist refuses a guest whose image file was deleted or moved while it runs. QEMU reopens each image for the
// handover. That failure would outdate the replica, which has the only remaining file with the data.
func (j *Job) checkImagesExist(ctx context.Context) error {
	if j.Metadata.Replication.LocalDiskFailure != "" { // A diskless guest no longer uses its own images.
		return nil
	}
	for _, disk := range j.Definition.Guest().Disks {
		if j.Hypervisor.IsGone(ctx, disk.Image) {
			return protect.Refuse(ft.RefusedDisk, "QEMU cannot hand over its disk %s, because %s was deleted or moved", disk.Target, disk.Image)
		}
	}
	return nil
}

// checkNoOperatorJob refuses work that would break a job that an operator is running on the guest. QEMU has only one NBD
// server, which a pull backup uses, and cannot hand over a disk that has a block job.
func (j *Job) checkNoOperatorJob(ctx context.Context) error {
	name, err := protect.OperatorJob(ctx, j.Hypervisor, j.primary.Primary, j.Order.GuestUUID())
	if name == "" {
		return err
	}
	return ft.BusyWith(j.Metadata.Name, name)
}

// sendToTarget sends a switchover request to the other host. It uses the newest leader term that this host knows, so that the
// switchover survives a change of leader.
func (d *Driver) sendToTarget(ctx context.Context, host ft.HostID, req wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	req.Term = max(req.Term, d.Leader.Highest())
	return d.Peers.ReceiveGuest(ctx, host, req)
}
