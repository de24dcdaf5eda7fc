package protect

import (
	"context"
	"errors"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
)

// When a primary and its replica lose contact, only one of two things may happen. Either the replica "revokes its primary" and
// takes over, or it "declares itself outdated" and promises never to take over, so that the primary can continue without it. The
// replica's host decides between these outcomes, and stores the decision on disk before it acts on it. A decision applies to one
// generation, the number that identifies a replica.

// errUnknownOutcome means that this host's durable record of a replica's outcome or promotion stage could not be read. The
// record is reset when this host gets a new replica of the guest.
var errUnknownOutcome = errors.New("the stored state of the replica is damaged")

// OutcomeOf returns what this host has durably decided about the replica g: that it outdated itself, that it revoked its
// primary, or nothing yet. The first two exclude each other. That prevents a primary from continuing without a replica that is
// taking over at the same time.
func (h *Secondaries) OutcomeOf(g ft.Guest) (copystate.Outcome, error) {
	m := g.Pair.Replication
	d, err := h.decision(g.UUID, m.Peer.Host)
	if err != nil || d.Generation != m.Generation {
		return copystate.Undecided, err
	}
	return d.Outcome, nil
}

// RevokePrimary durably records that the replica g is taking over, so that it can never declare itself outdated afterwards. It
// refuses if the replica has already declared itself outdated, because its primary may then have written without it. The caller
// must have exclusive access to the replica.
func (h *Secondaries) RevokePrimary(ctx context.Context, g ft.Guest) error {
	outcome, err := h.OutcomeOf(g)
	if err != nil {
		return err
	}
	// The primary's host has started the guest without a leader, and has not confirmed that the guest writes to this replica.
	if outcome == copystate.Undecided && h.Gate.CopyStates.Of(g.UUID).PrimaryStart.IsOpen() {
		outcome = copystate.SelfOutdated
		if err := h.recordOutcome(g, outcome); err != nil {
			return err
		}
	}
	if outcome == copystate.SelfOutdated {
		if err := h.Apply(ctx, g, ft.Outdate{}); err != nil { // Bring the metadata up to date, in case the earlier write failed.
			return err
		}
		return Refuse(ft.RefusedOutdated, "the replica of %s on %s is outdated, because its guest has continued without it", g.Name, h.Host)
	}
	return h.recordOutcome(g, copystate.PrimaryRevoked)
}

// OutdateSelf marks the secondary g as outdated, so that its primary may write without it. It refuses if the secondary has
// already revoked its primary in order to take over. The caller must have exclusive access to the secondary.
func (h *Secondaries) OutdateSelf(ctx context.Context, g ft.Guest) error {
	m := g.Pair.Replication
	if g.Pair.Mechanism.Has(ft.DiskReplica) { // Only a disk replica survives a power failure, so only it needs a durable record.
		if err := h.checkPrimaryNotRevoked(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: m.Peer.Host, Generation: m.Generation}); err != nil {
			return err
		}
		if err := h.recordOutcome(g, copystate.SelfOutdated); err != nil {
			return err
		}
	}
	if m.Outdated {
		return nil
	}
	return h.Store().UpdateEvenIfStopped(ctx, g, ft.Outdate{})
}

// StoreStartNote durably stores the note of a start on the host of a replica's primary, or its end. It refuses if this host has
// begun to take the guest over. While the note is open, the replica declares itself outdated instead of taking over.
func (h *Secondaries) StoreStartNote(ctx context.Context, r wire.SecondaryRef) error {
	return h.withNamedSecondary(ctx, r, func(_ context.Context, g ft.Guest) error {
		return h.Gate.CopyStates.StorePrimaryStart(g.UUID, r.StartNote)
	})
}

// ForgetOutcome clears the recorded outcome before an instance on this host becomes a replica of a guest on primaryHost. An old
// record could otherwise match the new replica, because generations start again each time a guest is protected. The caller must
// have exclusive access to the instance.
func (h *Secondaries) ForgetOutcome(uuid string, primaryHost ft.HostID) error {
	return errors.Join(h.Gate.CopyStates.Decide(uuid, primaryHost, copystate.Decision{}), h.Gate.CopyStates.StorePrimaryStart(uuid, ft.StartNote{}))
}

// decision returns the recorded decision about this host's replica of a guest whose primary is on primaryHost.
func (h *Secondaries) decision(uuid string, primaryHost ft.HostID) (copystate.Decision, error) {
	d := h.Gate.CopyStates.Of(uuid).Replicas[primaryHost]
	if d.Outcome == copystate.OutcomeUnknown {
		return d, errUnknownOutcome
	}
	return d, nil
}

// recordOutcome durably records the outcome for the current generation of the replica g.
func (h *Secondaries) recordOutcome(g ft.Guest, outcome copystate.Outcome) error {
	m := g.Pair.Replication
	if err := h.Gate.CopyStates.Decide(g.UUID, m.Peer.Host, copystate.Decision{Generation: m.Generation, Outcome: outcome}); err != nil {
		return fmt.Errorf("the state of the replica of %s was not recorded: %w", g.Name, err)
	}
	return nil
}

// checkPrimaryNotRevoked refuses if this host has begun to take a guest over from primary, using a replica of
// primary.Generation or earlier. The old primary must then not be allowed to continue without that replica. The only exception
// is a failover that the leader has abandoned, which the ledger must confirm. The caller must have exclusive access to the
// guest.
func (h *Secondaries) checkPrimaryNotRevoked(ctx context.Context, primary ft.LeaseHolder) error {
	decision, err := h.decision(primary.UUID, primary.Host)
	if err != nil || decision.Outcome != copystate.PrimaryRevoked || decision.Generation > primary.Generation {
		return err
	}
	if h.Record != nil {
		record, err := h.Record(ctx, ft.LeaseHolder{Pair: primary.Pair, UUID: primary.UUID, Host: h.Host, Generation: decision.Generation})
		stillPrimary := err == nil && record.UUID == primary.UUID && record.Host == primary.Host
		// no failover is in progress, so it was abandoned
		if stillPrimary && !record.FailoverInProgress() {
			return nil
		}
	}
	return Refuse(ft.RefusedNotSecondary, "%s has started to take over %s from %s", h.Host, primary.Pair, primary.Host)
}
