package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/worker"
)

// In a failover, the leader asks this host to promote its secondary, which makes it the serving guest. The leader may also abandon
// the failover, and ask this host to withdraw. The host must never do both, so it stores the promotion's stage on disk.
//
// The request r names the secondary by its generation, a number that grows with each new secondary of the guest.

// StageOf returns the durably recorded stage of the promotion that r names. It returns StageNone if the record is for another
// generation. The caller must have exclusive access to the guest.
func (h *Secondaries) StageOf(r wire.SecondaryRef) (copystate.Stage, error) {
	takeover := h.Gate.CopyStates.Of(r.UUID).Takeover
	if takeover.Stage == copystate.StageUnknown {
		return copystate.StageNone, errUnknownOutcome
	}
	if takeover.Generation != r.Generation {
		return copystate.StageNone, nil
	}
	return takeover.Stage, nil
}

// ForgetStage clears the recorded promotion stage before an instance becomes a secondary. The caller must have exclusive access
// to the guest.
func (h *Secondaries) ForgetStage(uuid string) error {
	return h.Gate.CopyStates.SetTakeover(uuid, copystate.Takeover{})
}

// SetStage durably records the stage of the promotion that r names. The caller must have exclusive access to the guest.
func (h *Secondaries) SetStage(r wire.SecondaryRef, s copystate.Stage) error {
	if err := h.Gate.CopyStates.SetTakeover(r.UUID, copystate.Takeover{Generation: r.Generation, Stage: s}); err != nil {
		return fmt.Errorf("the progress of the failover of %s was not recorded: %w", r.Pair, err)
	}
	return nil
}

// IsUnpromoted reports whether the metadata of g show that the promotion r has not made it the primary yet. Normally g is then
// a secondary. In a last-resort failover to an outdated copy (r.Outdated), g may also be a superseded primary of that
// generation.
func IsUnpromoted(r wire.SecondaryRef, g ft.Guest) bool {
	m := g.Pair
	if m == nil || m.Replication == nil {
		return false
	}
	isOutdatedTarget := r.Outdated > 0 && m.Replication.Generation == r.Outdated
	return m.Role == ft.RoleSecondary || isOutdatedTarget
}

// Promote makes a secondary the serving guest. The guest is serving when Promote returns nil. The caller must know that the old
// primary is not serving, because this host cannot check that.
func (h *Secondaries) Promote(ctx context.Context, r wire.SecondaryRef, lease Lease) error {
	if err := lease.check(ctx); err != nil {
		return err
	}
	return h.withTarget(ctx, r, func(ctx context.Context, g ft.Guest, stage copystate.Stage) error {
		if stage == copystate.StageWithdrawn {
			return cmp.Or(h.retireIfPromoted(ctx, r, g), error(Refuse(ft.RefusedWithdrawn, "%s has withdrawn from the failover of %s", h.Host, g.Name)))
		}
		err := h.promote(ctx, r, g, lease)
		// If the guest may already have run here, do not return a refusal that ends the failover. The guest would continue
		// elsewhere without the writes that it has made here.
		if refusal, ok := errors.AsType[*ft.Refusal](err); ok && refusal.EndsFailover() && stage.Started() {
			return Refuse(ft.RefusedStarted, "%s, but it may have the guest's last writes", refusal.Detail)
		}
		return err
	})
}

// promote passes the promotion to the guest's driver. For a guest that has no driver, it returns why the guest cannot be promoted.
func (h *Secondaries) promote(ctx context.Context, r wire.SecondaryRef, g ft.Guest, lease Lease) error {
	if d := h.Drivers.of(g); d != nil {
		return d.Promote(ctx, r, g, lease)
	}
	if !g.State.Active() {
		return Refuse(ft.RefusedNotHere, "%s is not running on %s, so there is no guest to take over", g.Name, h.Host)
	}
	_, err := SecondaryMetadata(h.Host, r.Pair, g)
	return err
}

// Withdraw ensures that the promotion r never happens, however late its requests arrive, so that the leader can safely abandon
// the failover. It refuses if the guest may already have run here, because this host could then have the guest's newest writes.
func (h *Secondaries) Withdraw(ctx context.Context, r wire.SecondaryRef) error {
	return h.withTarget(ctx, r, func(ctx context.Context, g ft.Guest, stage copystate.Stage) error {
		if err := judgeWithdraw(h.Host, r, g, stage); err != nil {
			return err
		}
		h.Log.Warn().Str("guest", g.Name).Int("generation", r.Generation).Msg("the failover was abandoned: the guest will not be started here")
		if !g.Pair.Mechanism.Has(ft.DiskReplica) {
			return h.OutdateSelf(ctx, g)
		}
		if err := h.SetStage(r, copystate.StageWithdrawn); err != nil {
			return err
		}
		return h.retireIfPromoted(ctx, r, g)
	})
}

// judgeWithdraw refuses unless g is the target of the failover r and certainly has not run as the guest on this host.
func judgeWithdraw(host ft.HostID, r wire.SecondaryRef, g ft.Guest, stage copystate.Stage) error {
	m := g.Pair
	inPair := m != nil && m.Replication != nil && m.Name == r.Pair
	if !inPair || m.Replication.Generation > r.Generation {
		return Refuse(ft.RefusedClash, "%s on %s is not replica %d of %s", g.Name, host, r.Generation, r.Pair)
	}
	// A primary without a recorded stage was promoted before its copy had a local state, or has arrived in a switchover.
	promotedWithoutStage := stage == copystate.StageNone && !IsUnpromoted(r, g)
	runsAsGuest := m.WasPrimary() && g.State.Active()
	if stage.Started() || promotedWithoutStage || runsAsGuest {
		return Refuse(ft.RefusedStarted, "%s may have started the guest, and so may have the guest's last writes", host)
	}
	return nil
}

// retireIfPromoted marks g as a former primary if the withdrawn promotion r had already given it a primary's metadata. Otherwise this
// host would ask for a lease to start the guest.
func (h *Secondaries) retireIfPromoted(ctx context.Context, r wire.SecondaryRef, g ft.Guest) error {
	if !isPromoted(r, g) {
		return nil
	}
	return h.Apply(ctx, g, ft.Retire{})
}

// isPromoted reports whether the metadata of g are those of a primary with the generation of the promotion r.
func isPromoted(r wire.SecondaryRef, g ft.Guest) bool {
	m := g.Pair
	if m == nil || m.Replication == nil {
		return false
	}
	return m.Role == ft.RolePrimary && m.Replication.Generation == r.Generation
}

// withTarget calls work with exclusive access to the instance that the failover r promotes, and passes the recorded stage of the
// promotion. It refuses if this host has no such guest.
func (h *Secondaries) withTarget(ctx context.Context, r wire.SecondaryRef, work func(context.Context, ft.Guest, copystate.Stage) error) error {
	return h.runToCompletion(ctx, r.UUID, worker.Promotion, func(ctx context.Context) error {
		stage, err := h.StageOf(r)
		if err != nil {
			return err
		}
		g, err := h.Hypervisor.Guest(ctx, r.UUID)
		switch {
		case err == nil:
			return work(ctx, g, stage)
		case !h.Hypervisor.IsNoGuest(err):
			return err
		case stage == copystate.StageTransient:
			return Refuse(ft.RefusedEnded, "%s was started on %s, and has since stopped there", r.Pair, h.Host)
		}
		return Refuse(ft.RefusedNotHere, "%s has no guest %s", h.Host, r.UUID)
	})
}
