package mirror

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// receive sends a request of a switchover to the other host, in the newest term: the switchover outlasts a change of the leader.
func (e *Driver) receive(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	a.Term = max(a.Term, e.Term())
	return e.Receive(ctx, at, a)
}

// refusedThere reports whether the other host has looked at its half, and refused. It refuses an old term without looking.
func refusedThere(err error) bool {
	no, is := errors.AsType[*ft.Refusal](err)
	return is && no.Code != ft.RefusedStaleTerm
}

// peerReplaced reports whether the other half's metadata no longer name this host, as after virsh define there. Asking again does not help.
func peerReplaced(err error) bool {
	f, is := errors.AsType[*ft.Fault](err)
	return is && f.Code == ft.FaultForbidden
}

// refuseIfPeerReplaced turns such an error into a refusal, which ends the switchover and leaves both halves as they are.
func refuseIfPeerReplaced(err error) error {
	if peerReplaced(err) {
		return asRefusal(err)
	}
	return err
}

// abortStopped ends the switchover of a guest whose QEMU has ended here, such as with its host. Unless the guest has become the primary on
// the other host, that host discards what it has of the guest's memory.
func (e *Driver) abortStopped(ctx context.Context, r wire.SecondaryRef, g ft.Guest) (err error) {
	if m := g.Pair; m != nil && m.Replication != nil && m.Role == ft.RoleSecondary {
		if err := e.Replicas.Settle(ctx, r.UUID); err != nil {
			return undecided(err)
		}
	}
	a := wire.SwitchoverRequest{SecondaryRef: wire.SecondaryRef{By: e.Host, Order: "switch", Pair: r.Pair, UUID: r.UUID, Generation: r.Generation}, Named: true}
	if e.Identity != nil {
		if a.Peer, err = e.Identity(); err != nil {
			return err
		}
	}
	switch there, err := e.receive(ctx, r.To, a); {
	case there.Runs:
		return nil
	case peerReplaced(err):
		return err
	case err != nil && !refusedThere(err):
		return undecided(err)
	}
	return protect.Refuse(ft.RefusedNotHere, "%s has stopped on %s during its switchover", r.Pair, e.Host)
}
