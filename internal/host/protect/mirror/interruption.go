package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
)

// A resync (the copy of a guest's disks to a replica) is interrupted when the network or the replica's host has an outage. It
// then waits for the replica to come back, and continues where it stopped. In the meantime the guest could be getting a new
// replica on another host, so the resync waits only about as long as it would take to reach the same point again.

const (
	// minRejoinTimeout and maxRejoinTimeout bound that wait. The minimum applies to a host that seems dead. A host whose kernel
	// still answers gets at least the time that an agent needs to restart.
	minRejoinTimeout = 8 * time.Second
	maxRejoinTimeout = 10 * time.Minute
	// rebuildRate, in bytes of disk size per second, estimates how long a new replica would take. It is high because most disks
	// consist largely of holes.
	rebuildRate = 1 << 30
	// answerTimeout limits a request to a host that may be unreachable. A new request is better than a long wait, because TCP
	// backs off further with each retransmission.
	answerTimeout = 3 * time.Second
)

// isTransient reports whether an error only means that libvirt, QEMU, the relay or another host did not answer.
func isTransient(err error) bool {
	if f, isFault := errors.AsType[*ft.Fault](err); isFault && f.Code == ft.FaultUnavailable {
		return true
	}
	return protect.OutcomeUnknown(err) || protect.Unanswered(err) || errors.Is(err, relay.ErrDown)
}

// checkAnswers returns a transient error unless the agent on a host responds. Any response counts, even a refusal of the request.
func (j *Job) checkAnswers(ctx context.Context, host ft.HostID) error {
	requestCtx, cancel := clock.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := j.Peers.BudgetShare(requestCtx, host, wire.ShareRequest{By: j.Host, UUID: j.Order.GuestUUID()})
	if err != nil && (isTransient(err) || requestCtx.Err() != nil) {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: err.Error()}
	}
	return nil
}

// canContinue reports whether an error has only interrupted the resync, so that it can continue where it stopped.
func (f *filling) canContinue(ctx context.Context, err error) bool {
	if ctx.Err() != nil || f.Cancelled() != nil || errors.Is(err, protect.ErrGuestEnded) {
		return false
	}
	if errors.Is(err, errDetached) {
		return false
	}
	_, r, relayErr := f.newReplicaState(ctx)
	if relayErr != nil {
		return isTransient(relayErr)
	}
	if r.Required {
		return false
	}
	return r.Interrupted() || r.GivenUpReason == "" && isTransient(err) // GivenUpReason is why the relay has stopped writing to the replica.
}

// awaitReplica waits until the replica of an interrupted resync receives the guest's writes again. It fails if the replica's
// host refuses, or does not come back in time.
func (f *filling) awaitReplica(ctx context.Context) error {
	f.Status.Progress.BytesPerSecond = 0
	f.Stage(ft.StageMirroring, "the resync is waiting for "+string(f.host))
	since := clock.Now(ctx)
	for timeout := f.rejoinTimeout(ctx); ; {
		err := f.rejoin(ctx)
		if err != nil && f.GuestHasEnded(ctx) {
			return protect.ErrGuestEnded
		}
		if refusal, refused := errors.AsType[*ft.Refusal](err); err == nil || refused && refusal.Code != ft.RefusedBusy {
			return err
		}
		if waited := clock.Now(ctx).Sub(since); waited >= timeout && (waited >= protect.ShortBuildTimeout || f.Peers.Silent(ctx, f.host)) {
			return protect.Refuse(ft.RefusedUnreachable, "the resync has waited %v for %s: %v", waited.Round(time.Second), f.host, err)
		}
		if err := cmp.Or(clock.Sleep(ctx, protect.RetryDelay), f.checkCancelled(), f.checkDisks(ctx)); err != nil {
			return err
		}
	}
}

// rejoinTimeout returns how long an interrupted resync waits for its replica: about as long as it would take to repeat the
// work.
func (f *filling) rejoinTimeout(ctx context.Context) time.Duration {
	var rebuild time.Duration
	// The replica has more data than this job has sent, so estimate the time from the disk sizes.
	if g, err := f.ensureRelayRecord(ctx); err == nil && (f.reusesImages || f.resumed) {
		for _, bytes := range g.Disks {
			rebuild += time.Duration(bytes/rebuildRate) * time.Second
		}
	}
	return min(maxRejoinTimeout, max(minRejoinTimeout, rebuild, clock.Now(ctx).Sub(f.beganAt)))
}

// rejoin reconnects to QEMU, and reconnects the relay to the replica if the resync was interrupted. The replica's host refuses
// unless the replica still has the same process, because a new process may have lost unflushed writes.
func (f *filling) rejoin(ctx context.Context) error {
	g, r, err := f.newReplicaState(ctx)
	if err == nil {
		err = f.checkAnswers(ctx, f.host)
	}
	if err == nil {
		err = f.Reconnect(ctx)
	}
	if err != nil || !r.Interrupted() {
		return err
	}
	// End the block jobs first. They know nothing of the writes that the replica has missed, and a restarted agent would trust
	// a job that it found after Extend.
	if err := datapath.EndResync(ctx, f.primary.QEMU, f.generation); err != nil {
		return err
	}
	if err := f.driver.Reopen(ctx, g.UUID, f.generation); err != nil {
		return err
	}
	return f.driver.Relay.Extend(ctx, g.UUID, f.generation, r.Exports)
}
