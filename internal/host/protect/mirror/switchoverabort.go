package mirror

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/machine/qmp"
)

// A switchover migrates a guest's memory into its replica's QEMU on the target host. At the handover, the guest's instance on
// this host becomes the replica. This file has the ways in which a switchover can end with the guest on its old host: abort
// before the handover, and takeBack after it.
//
// The kind of error matters: a refusal tells the leader that the guest stays here, while any other error makes the leader ask
// again. The guest is resumed here only once it certainly cannot run on the target.

// abort keeps the guest on this host when a switchover fails before the handover. This instance must still be the primary. A
// failed migration makes the target's QEMU exit. If that QEMU has received the memory anyway, abort has it restarted, which
// discards the memory.
func (s *switchover) abort(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupTimeout)
	defer cancel()
	req := s.request
	req.Sent = false
	req.Attach = nil
	err := errors.Join(s.primary.StopSending(ctx), s.primary.stopOurServer(ctx))
	st, queryErr := protect.QueryState(ctx, s.Session)
	if queryErr != nil {
		return undecided(cause, err, queryErr)
	}
	sent := st.Run == qmp.RunPostMigrate
	lost := errors.Is(cause, errReplicaLost)
	if err == nil && (sent || !lost) { // Skip a lost target if it cannot have the memory. The guest's writes wait until the leader gets the refusal.
		_, err = s.driver.sendToTarget(ctx, s.Order.Move.To, req)
	}
	if err != nil {
		s.Log.Error().Err(err).Msg("the guest remains on this host, and its replica may be lost")
	}
	if !sent {
		return asRefusal(cause)
	}
	if err != nil && !lost && !refusedByTarget(err) {
		return undecided(cause, err) // The guest might continue on the target too, so it must stay paused here.
	}
	if err := s.resumeHere(ctx); err != nil {
		return undecided(cause, err)
	}
	return asRefusal(cause)
}

// takeBack resumes the guest on this host after the target has refused it. Nothing has been written since the memory was sent.
// So if the replica is still required (the guest's writes have always waited for it), no resync is needed. If it is not, the
// guest stays paused until the leader confirms that nobody will start that replica.
func (s *switchover) takeBack(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err() // The next agent checks the state and continues.
	}
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupTimeout)
	defer cancel()
	req := s.request
	mayRun := req.Sent && !refusedByTarget(cause)
	req.Sent = false
	req.Back = nil
	req.Attach = nil
	resp, err := s.driver.sendToTarget(ctx, s.Order.Move.To, req) // This request makes the target discard the guest's memory.
	switch {
	case resp.Runs:
		return undecided(fmt.Errorf("the guest continues on %s, and its disks here are not a replica: %w", s.Order.Move.To, cause))
	case mayRun && err != nil && !refusedByTarget(err): // The guest may be running on the target, and its writes there would arrive on the disks here.
		return undecided(cause, err)
	}
	required, reattachErr := s.reattach(ctx)
	if reattachErr != nil {
		return undecided(cause, err, reattachErr)
	}
	back := ft.TakeBack{Peer: ft.Peer{Host: s.Order.Move.To, Address: resp.Address}, Ports: resp.Ports, Standalone: err != nil || !required, Generation: req.Generation}
	if back.Standalone {
		if restoreErr := s.comeBackAlone(ctx, back); restoreErr != nil {
			return undecided(cause, err, restoreErr)
		}
		s.Log.Error().Err(err).Msg("the guest continues on this host without its replica")
		return asRefusal(cause)
	}
	if err := s.Write(ctx, back); err != nil {
		return undecided(cause, err)
	}
	if err := s.resumeHere(ctx); err != nil {
		return undecided(cause, err)
	}
	return asRefusal(cause)
}

// comeBackAlone makes this instance the primary again, without a replica. It leaves the guest paused for the lease enforcer to
// resume, as for a guest that has just arrived. That way no order begins before the guest runs.
func (s *switchover) comeBackAlone(ctx context.Context, back ft.TakeBack) error {
	// Someone may have resumed the guest on the target and then stopped it. Delete the bitmaps, so that the next resync
	// compares the images.
	if s.request.Sent {
		if err := datapath.Forget(ctx, s.primary.QEMU, 0); err != nil {
			return err
		}
	}
	pausedByOperator, err := s.Session.Suspended(ctx)
	if err != nil {
		return err
	}
	if !pausedByOperator {
		defer s.driver.Replicas.ClaimArrival(ctx, s.request.UUID)(false) // false: the guest was not resumed.
	}
	return s.Write(ctx, back)
}

// reattach gives the guest its images back, and reports whether the target's replica is still required.
func (s *switchover) reattach(ctx context.Context) (required bool, err error) {
	if s.handedOver() && !s.Metadata.Replication.ReplicaRequired { // The switchover began before the guest was migrated to the relay, and has detached its disks.
		err := errors.New("the switchover began before the upgrade: the guest is stopped, and must be started again")
		return false, errors.Join(err, s.driver.Replicas.endProcess(ctx, s.request.UUID))
	}
	if err := qmp.IgnoreRefusal(s.primary.QEMU.NBDServerStop(ctx)); err != nil {
		return false, err
	}
	if err := datapath.ReattachImages(ctx, s.primary.QEMU, s.disks); err != nil {
		return false, err
	}
	g, err := relayRecord(ctx, s.driver.Relay, s.request.UUID)
	r, _ := g.Replica(s.request.TargetGeneration())
	return r.Required, err
}

// resumeHere resumes the guest on this host after its memory was sent. QEMU reactivates the disks only when the guest is
// resumed. So a guest that an operator has paused in the meantime runs for a moment before it is paused again.
func (j *Job) resumeHere(ctx context.Context) error {
	suspended, err := j.Session.Suspended(ctx)
	if err == nil {
		err = j.primary.QEMU.Cont(ctx)
	}
	if err == nil && suspended {
		err = j.Session.Suspend(ctx)
	}
	return err
}

// abortStopped ends the switchover of a guest whose QEMU on this host has exited, for example because the host rebooted. If the
// guest has become the primary on the target, the switchover has succeeded and the result is nil. Otherwise the target discards
// what it has of the guest's memory.
func (d *Driver) abortStopped(ctx context.Context, ref wire.SecondaryRef, g ft.Guest) error {
	if m := g.Pair; m != nil && m.Replication != nil && m.Role == ft.RoleSecondary {
		if err := d.Replicas.FinishSwitchover(ctx, ref.UUID); err != nil {
			return undecided(err)
		}
	}
	req := wire.SwitchoverRequest{SecondaryRef: wire.SecondaryRef{By: d.Host, Order: "switch", Pair: ref.Pair, UUID: ref.UUID, Generation: ref.Generation, Replica: ref.Replica}}
	if err := d.identify(&req); err != nil {
		return err
	}
	switch resp, err := d.sendToTarget(ctx, ref.To, req); {
	case resp.Runs:
		return nil
	case isPeerReplaced(err):
		return err
	case err != nil && !refusedByTarget(err):
		return undecided(err)
	}
	return protect.Refuse(ft.RefusedNotHere, "%s stopped on %s during its switchover", ref.Pair, d.Host)
}

// refusedByTarget reports whether the other host has examined its instance and refused, which proves that the guest does not
// run there. A refusal because of a stale term does not count, because the host gives it without looking.
func refusedByTarget(err error) bool {
	refusal, refused := errors.AsType[*ft.Refusal](err)
	return refused && refusal.Code != ft.RefusedStaleTerm
}

// isPeerReplaced reports whether an error means that the other instance's metadata no longer name this host, as after virsh
// define there. Asking again would not help.
func isPeerReplaced(err error) bool {
	f, isFault := errors.AsType[*ft.Fault](err)
	return isFault && f.Code == ft.FaultForbidden
}

// refuseIfPeerReplaced turns an error for which isPeerReplaced is true into a refusal. That ends the switchover, and leaves
// both instances as they are.
func refuseIfPeerReplaced(err error) error {
	if isPeerReplaced(err) {
		return asRefusal(err)
	}
	return err
}

// refuseIfHung turns a switchover's error into a refusal if the guest counts as hung. Every further attempt would fail too, and the
// leader fails no guest over while its switchover is open. The refusal is safe while this instance is the primary, because the target
// runs the guest only after the handover. If QEMU recovers and completes the migration, the lease enforcer resumes the guest here.
func (d *Driver) refuseIfHung(ctx context.Context, uuid string, cause error) error {
	breakdown := d.Workers.Guest(uuid).Breakdown
	isHung := breakdown == ft.BreakdownHang || breakdown == ft.BreakdownHangInJob
	if isDecided(cause) || !isHung {
		return cause
	}
	if g, err := d.Hypervisor.Guest(ctx, uuid); err != nil || !isRelayedPrimary(g.Pair) {
		return cause
	}
	return protect.Refuse(ft.RefusedStalled, "%s", breakdown.Text(d.Host))
}

// isDecided reports whether the result of a switchover settles where the guest runs.
func isDecided(err error) bool { return err == nil || errors.As(err, new(*ft.Refusal)) }

// undecided joins errors after which it is not settled where the guest runs. It keeps only their text, so that no refusal among
// them is recognized as one and the leader asks again.
func undecided(all ...error) error { return errors.New(errors.Join(all...).Error()) }

// asRefusal turns an error into a refusal, which tells the leader that the guest stays where it is.
func asRefusal(cause error) error {
	if refusal := new(ft.Refusal); errors.As(cause, &refusal) {
		return refusal
	}
	return protect.Refuse(ft.RefusedMigration, "%v", cause)
}
