package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/relay"
)

// A switchover moves only the guest's memory, so the replica on the target host must have every write. This file checks that.
// The relay, the process that forwards the guest's writes, acknowledges none until each required replica has it. So the relay's
// record is all that a switchover needs to know about the disks.
//
// The leader never gives up the target replica of a running switchover. If that replica is lost, the switchover must therefore
// end, because the guest's writes wait until it does.

// errReplicaLost is joined to a refusal when the replica does not respond or has been dropped.
var errReplicaLost = errors.New("the replica is lost")

// requiredReplica returns the relay's state of the target's replica. It refuses unless that replica is required and healthy,
// and no other replica is being created.
func (s *switchover) requiredReplica(ctx context.Context) (relay.Replica, error) {
	name := s.Called()
	g, err := relayRecord(ctx, s.driver.Relay, s.request.UUID)
	r, _ := g.Replica(s.request.TargetGeneration())
	var why string
	switch {
	case err != nil:
		return r, err
	case !r.Required:
		why = "the guest has continued without it"
	case r.FailureReason != "":
		why = r.FailureReason
	case r.StalledFor >= s.Settings.Tolerance.StallTimeout(), r.HeartbeatAge >= s.Settings.Tolerance.HeartbeatTimeout() && !r.Disconnected: // Requests or heartbeats have gone unanswered for too long.
		why = "it does not answer"
	case len(g.Replicas) > len(requiredIn(g, s.currentReplicas())) || len(r.Syncing) > 0:
		return r, protect.Refuse(ft.RefusedMechanism, "the replica of %s is being moved", name)
	default:
		return r, nil
	}
	return r, errors.Join(errReplicaLost, protect.Refuse(ft.RefusedMechanism, "the replica of %s may be missing some of the guest's writes: %s", name, why))
}

// siblings returns the guest's other required replicas. Call it after the memory has been sent: QEMU has then flushed the
// disks, and with them every required replica.
func (s *switchover) siblings(ctx context.Context) ft.Replicas {
	others := s.currentReplicas().NotOn(s.Order.Move.To)
	if others == nil {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, relay.HeartbeatInterval) // The timeout is short, because the guest is paused.
	defer cancel()
	g, _ := relayRecord(ctx, s.driver.Relay, s.request.UUID) // Without an answer there are no known siblings, and their images are compared later.
	return requiredIn(g, others)
}

// checkRequired refuses to continue a switchover unless the target's replica is required and healthy. After the handover there
// is nothing to check.
func (s *switchover) checkRequired(ctx context.Context) error {
	if s.handedOver() {
		return nil
	}
	_, err := s.requiredReplica(ctx)
	return err
}

// refuseIfHeld turns a switchover's error into a refusal if one of the guest's writes has waited too long for a replica. That
// write may block QEMU's monitor until the switchover ends, so asking again would never succeed. The refusal is safe, because
// QEMU completes no migration while a write is pending, so the guest cannot have left.
func (d *Driver) refuseIfHeld(ctx context.Context, ref wire.SecondaryRef, cause error) error {
	if isDecided(cause) {
		return cause
	}
	if g, err := d.Hypervisor.Guest(ctx, ref.UUID); err != nil || !isRelayedPrimary(g.Pair) {
		return cause
	}
	g, err := relayRecord(ctx, d.Relay, ref.UUID)
	i := slices.IndexFunc(g.Replicas, func(r relay.Replica) bool { return r.Required && r.StalledFor >= d.Settings.Tolerance.StallTimeout() })
	if err != nil || i < 0 {
		return cause
	}
	return protect.Refuse(ft.RefusedUnreachable, "its writes are waiting for the replica on %s", g.Replicas[i].Host)
}

// awaitConnected waits until the replica monitor has reconnected the relay to the target's replica, whose process may have been
// restarted.
func (s *switchover) awaitConnected(ctx context.Context) error {
	began := clock.Now(ctx)
	excusedUntil := began.Add(missedAfter) // The first heartbeat on a new connection may still be in flight.
	for {
		r, err := s.requiredReplica(ctx)
		now := clock.Now(ctx)
		switch seemsSilent := errors.Is(err, errReplicaLost) && r.Required && !r.Disconnected; {
		case seemsSilent && now.Before(excusedUntil):
		case err != nil || !r.Disconnected:
			return err
		case now.Sub(began) >= protect.BuildTimeout: // requiredReplica limits the wait of a write.
			return errors.Join(errReplicaLost, protect.Refuse(ft.RefusedUnreachable, "the relay on %s is not connected to the replica of %s", s.Host, s.Called()))
		default:
			excusedUntil = now.Add(ft.DefaultTolerance.HeartbeatTimeout())
		}
		if err := clock.Sleep(ctx, pollMemoryEvery); err != nil {
			return err
		}
	}
}
