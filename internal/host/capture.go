package host

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/relay"
)

// AssistCapture does this host's part in the capture of a guest's replica, at the request of the replica's host.
func (h *Host) AssistCapture(ctx context.Context, peer ft.HostID, r wire.CaptureRequest) (answer wire.CaptureAnswer, err error) {
	holder, canHold := h.o.Relay.(relay.Holder)
	if !canHold || h.freezer == nil {
		return answer, h.verificationUnsupported()
	}
	g := h.workers.Guest(r.UUID)
	if err := h.checkHasReplicaOn(g, peer); err != nil {
		return answer, err
	}
	switch r.Do {
	case wire.CaptureMayFreeze:
		if g.State == ft.GuestRunning && g.AgentConnected {
			err = h.freezer.CheckHarmless(ctx, r.UUID)
			answer.MayFreeze = err == nil
		}
	case wire.CaptureIsOff:
		g, err = h.o.Libvirt.Guest(ctx, r.UUID) // the worker may not have noticed a start yet
		answer.IsOff = !g.State.Active()
	case wire.CaptureHold:
		err = holder.Hold(ctx, r.UUID, r.Generation, r.Hold)
	case wire.CaptureRelease:
		answer.Held, err = h.mirror.EndHold(ctx, holder, r.UUID, r.Hold)
	default:
		err = protect.Refuse(ft.RefusedMechanism, "%s does not know the request %.20q", h.o.Name, r.Do)
	}
	return answer, err
}

// checkHasReplicaOn returns a refusal unless g is a protected guest of this host that has a replica on peer.
func (h *Host) checkHasReplicaOn(g ft.Guest, peer ft.HostID) error {
	if !isProtectedPrimary(g) || g.Pair.Replication.Replicas().On(peer).Host == "" {
		return protect.Refuse(ft.RefusedNotHere, "%s has no such guest with a replica on %s", h.o.Name, peer)
	}
	return nil
}
