package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// A mirrored guest runs once. Its disks are on quorums, like those of a COLO primary, and QEMU writes each block both
// here and to a replica on another host before it tells the guest that the write is complete. The replica is the same
// guest, started but never resumed. Its QEMU exports the images. This way libvirt sets their owner and label, and the
// resources for a takeover stay reserved.

// run moves the pair to a new replica, or ends it. The new replica joins the quorums beside the old one. The old one
// leaves only when it is certain that it can never be started. So there is always a replica, and no stale one can be
// mistaken for the guest.
func (t *job) run(ctx context.Context) error {
	if err := t.p.endCompare(ctx); err != nil {
		return err
	}
	if err := reclaimDisks(ctx, t.p.QEMU); err != nil {
		return err
	}
	disks := t.Definition.Guest().Disks
	if err := t.p.detachNewDisks(ctx, t.newDisks()); err != nil { // they get a replica with all others
		return err
	}
	current, others, err := t.replicas(ctx)
	if err != nil {
		return err
	}
	newest := slices.Max(append(slices.Concat(current, others), t.Metadata.Replication.Generation))
	if t.Metadata.Replication.State == ft.ProtectionUnprotected { // whoever wrote that was stopped before the guest had left them
		current, err = nil, t.leaveReplicas(ctx, current)
	} else {
		current, err = t.partOld(ctx, current)
	}
	if err == nil {
		current, err = t.unsuspend(ctx, current)
	}
	if err != nil {
		return err
	}
	if len(t.detached) > 0 && t.Order.Move.To != "" {
		if err := t.renumber(ctx, append(current, others...)); err != nil {
			return err
		}
		current, others = nil, nil
	}
	for _, g := range others { // an earlier agent was stopped while it copied
		if err := t.p.Abandon(ctx, t.link(g, wire.Endpoint{})); err != nil {
			return err
		}
		t.DropSecondary(ctx, t.NextHost(), g)
	}
	if t.Order.Move.To == "" {
		return t.unprotect(ctx, current)
	}
	if is, err := t.p.HasQuorums(ctx, disks); err != nil {
		return err
	} else if !is {
		enclose := func() error { return t.rearrange(ctx, true) }
		if len(current) > 0 {
			enclose = func() error { return t.insertNewQuorums(ctx) }
		}
		if err := enclose(); err != nil {
			return err
		}
	}
	if err := t.TakeAutostart(ctx); err != nil {
		return err
	}
	old := t.oldReplica(current)
	// A replica that is newer joined before an agent was stopped, or an order failed.
	joined := protect.Target{Host: t.NextHost(), Generation: slices.Max(append(current, 0))}
	joined.Link = t.link(joined.Generation, wire.Endpoint{})
	if joined.Generation > t.Metadata.Replication.Generation && joined.Host != t.Order.Move.To {
		if old, err = t.leaveJoined(ctx, joined, old); err != nil {
			return err
		}
		joined.Generation = 0
	}
	if old == nil && t.Metadata.Replication.Next != "" && newest == t.Metadata.Replication.Generation {
		newest += ft.UnseenGenerations
		if err := t.outdateUnseen(ctx, newest); err != nil {
			return err
		}
	}
	if old == nil {
		if err := t.outdateLost(ctx); err != nil {
			return err
		}
	}
	if old.Protects() && old.Host == t.Order.Move.To {
		t.DropSecondary(ctx, t.Order.Move.From, old.Generation-1) // we were stopped after the last step
		return nil
	}
	next := protect.Target{Host: t.Order.Move.To, Generation: newest + 1}
	if joined.Generation > t.Metadata.Replication.Generation {
		next = joined
	} else if err := t.resync(ctx, &next, old); err != nil {
		return t.rollBack(ctx, next, old, err)
	}
	return t.commit(ctx, next, old)
}

// partOld removes replicas from the quorums that are older than the pair's current one, because an earlier agent was
// stopped before it did so. It also removes those that an order left when it went back. Nobody may start either, and
// their hosts may have removed them.
func (t *job) partOld(ctx context.Context, current []int) (left []int, err error) {
	m := t.Metadata.Replication
	for _, g := range current {
		if g > m.Generation && m.Next == "" {
			if err := t.p.DetachReplica(ctx, t.link(g, wire.Endpoint{})); err != nil {
				return nil, err
			}
			continue
		}
		if g >= m.Generation || !slices.Contains(current, m.Generation) {
			left = append(left, g)
			continue
		}
		if err := t.p.DetachReplica(ctx, t.link(g, wire.Endpoint{})); err != nil {
			return nil, err
		}
		t.DropSecondary(ctx, t.Order.Move.From, g)
	}
	return left, nil
}

// link describes the replica of a generation as the primary's QEMU knows it.
func (t *job) link(generation int, place wire.Endpoint) protect.Link {
	l := t.Link(generation, place)
	if len(t.detached) > 0 {
		l.Disks = max(l.Disks, len(t.Metadata.Replication.Order))
	}
	l.NICs, l.HoldWrites, l.TLS = nil, t.Settings.HoldWrites, t.d.Identity != nil
	return l
}

// outdateLost ends a replica that the metadata name but QEMU does not write to, because the guest was restarted.
func (t *job) outdateLost(ctx context.Context) error {
	m := t.Metadata.Replication
	if m.Generation == 0 || m.Peer.Host == "" {
		return nil
	}
	if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, true); err != nil {
		return err
	}
	if err := t.OutdateSecondary(ctx, m.Peer.Host, m.Generation); err != nil {
		t.Log.Warn().Err(err).Msg("the old replica is not outdated: the ledger says that it is over")
	}
	since, err := t.resyncBase(ctx)
	if t.since = since; since == 0 && (t.d.Agent == nil || m.Peer.Host != t.Order.Move.To) { // there it is compared
		t.DropSecondary(ctx, m.Peer.Host, m.Generation)
	}
	return err
}

// oldReplica returns the replica that the metadata name if QEMU writes to it, else nil.
func (t *job) oldReplica(current []int) *protect.Target {
	m := t.Metadata.Replication
	if m.Generation == 0 || !slices.Contains(current, m.Generation) {
		return nil
	}
	return &protect.Target{Host: m.Peer.Host, Generation: m.Generation, Link: t.link(m.Generation, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})}
}

// resync makes the new replica, and adds it to the quorums once it is current.
func (t *job) resync(ctx context.Context, next *protect.Target, old *protect.Target) error {
	t.Stage(ft.StageBuilding, fmt.Sprintf("a replica of generation %d is made on %s", next.Generation, next.Host))
	if err := t.Apply(ctx, protect.Start(next.Host, old)); err != nil {
		return err
	}
	link, err := t.createReplica(ctx, next.Host, next.Generation, old)
	if err != nil {
		return err
	}
	next.Link = t.link(next.Generation, wire.Endpoint{Address: link.Address, Ports: link.Ports, Since: link.Since})
	if link.Old {
		t.compare(ctx, next, old)
	}
	if why := t.Cancelled(); why != nil {
		return why
	}
	if next.Link.Since > 0 {
		t.Log.Info().Int("since", next.Link.Since).Msg("the old replica gets what has changed since")
		err = t.p.Resync(ctx, &next.Link, t.Settings.Bandwidth, func() error { return t.awaitResync(ctx, next, nil) })
	} else if err = t.p.StartResync(ctx, next.Link, t.Settings.Bandwidth); err == nil {
		err = t.awaitResync(ctx, next, old)
	}
	if err != nil {
		return err
	}
	if why := t.Cancelled(); why != nil {
		return why
	}
	if err := t.p.KeepVariables(ctx, next.Link); err != nil {
		return err
	}
	if err := t.sendTPM(ctx, next.Host, next.Generation); err != nil {
		return err
	}
	soon, cancel := clock.WithTimeout(ctx, protect.HandOverWithin)
	defer cancel()
	began := clock.Now(ctx)
	err = t.p.AttachReplica(soon, next.Link)
	t.Log.Info().Err(err).Dur("stood_ms", clock.Now(ctx).Sub(began)).Msg("the replica is written with the guest's own disks")
	return err
}

// commit makes the new replica the pair's current one, and ends the old one.
func (t *job) commit(ctx context.Context, next protect.Target, old *protect.Target) error {
	t.Stage(ft.StageCleaning, "")
	b, err := t.describe(ctx, next.Generation, ft.ProtectionProtected)
	place := wire.Endpoint{}
	if err == nil {
		err = t.checkInSync(ctx, next)
	}
	if err == nil {
		place, err = t.declareInSync(ctx, next.Host, b, old)
	}
	if next.Link.Address == "" {
		next.Link.Address, next.Link.Ports = place.Address, place.Ports
	}
	if err == nil && old.Protects() {
		// Once the leader has confirmed this, nobody starts the old replica any more, wherever its host is.
		err = t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, true)
	}
	if err != nil {
		if err := t.outdateNew(ctx, next); err != nil {
			return err
		}
		return t.rollBack(ctx, next, old, err)
	}
	err = t.Apply(ctx, protect.Complete(next), ft.Reconfigure(func(m *ft.Replication) {
		m.Sources = t.sources
		m.SetCopied(len(t.Definition.Guest().Disks))
	}))
	if err == nil {
		err = t.p.forgetChanges(ctx, next.Link)
	}
	if err != nil || old == nil {
		return err
	}
	if err := t.p.DetachReplica(ctx, old.Link); err != nil {
		return err
	}
	t.ReleaseWatch() // the old host may take long to answer, and the new replica may be lost meanwhile
	if err := t.OutdateSecondary(ctx, old.Host, old.Generation); err != nil {
		t.Log.Warn().Err(err).Msg("the old replica is not outdated: the ledger says that it is over")
	}
	t.DropSecondary(ctx, old.Host, old.Generation)
	return nil
}

// checkInSync refuses a new replica that has missed a write since it was complete. The watch notices later ones (Health.early).
func (t *job) checkInSync(ctx context.Context, next protect.Target) error {
	if err := t.p.VariablesKept(ctx, next.Link); err != nil {
		return err
	}
	if t.DrainEvents(); t.failed == next.Generation {
		return protect.Refuse(ft.RefusedMigration, "%s on %s", missedEarly, next.Host)
	}
	return nil
}

// declareInSync tells the host of a replica that the replica is complete. The host refuses if it does not have it any more. If it is cut off, the
// guest's writes wait for it already, and the replica must be outdated before they fail.
func (t *job) declareInSync(ctx context.Context, at ft.HostID, b wire.CreateSecondary, old *protect.Target) (wire.Endpoint, error) {
	limit := protect.BuildSoon
	if after := t.Settings.LeaveAfter(); after > 0 {
		limit = min(limit, after)
	}
	ctx, cancel := clock.WithTimeout(ctx, limit)
	defer cancel()
	for {
		place, err := t.SendCreate(ctx, at, b, old)
		if no := new(ft.Refusal); err == nil || errors.As(err, &no) || clock.Sleep(ctx, protect.AskAgain) != nil {
			return place, err
		}
	}
}

// outdateUnseen leaves the replica that an order was making when the guest's QEMU ended. It may have been declared complete,
// and lacks what the guest has written since.
func (t *job) outdateUnseen(ctx context.Context, generation int) error {
	lost := protect.Target{Host: t.Metadata.Replication.Next, Generation: generation}
	if err := t.outdateNew(ctx, lost); err != nil {
		return err
	}
	t.DropSecondary(ctx, lost.Host, lost.Generation)
	return nil
}

// leaveJoined leaves a replica that an earlier order has made on another host than this one wants. It returns the old replica,
// or nil if that had to be left, too.
func (t *job) leaveJoined(ctx context.Context, joined protect.Target, old *protect.Target) (*protect.Target, error) {
	if err := t.outdateNew(ctx, joined); err != nil {
		return old, err
	}
	over := t.Metadata.Replication.Generation >= joined.Generation
	if err := t.rollBack(ctx, joined, old, nil); err != nil || over {
		return nil, err
	}
	return old, nil
}

// outdateNew makes sure that nobody starts a replica that was declared complete, before the guest writes without it. If the
// replica's host does not answer, the leader records in the ledger that all replicas so far are outdated.
func (t *job) outdateNew(ctx context.Context, next protect.Target) error {
	soon, cancel := clock.WithTimeout(ctx, protect.DropWithin)
	defer cancel()
	if ctx.Err() != nil || t.OutdateSecondary(soon, next.Host, next.Generation) == nil {
		return ctx.Err()
	}
	events := []ft.ReplicationEvent{
		ft.AbortSync{Generation: next.Generation},
		ft.Reconfigure(func(m *ft.Replication) { m.SetCopied(len(t.Definition.Guest().Disks)) }),
	}
	mark, err := t.Metadata.Apply(events...)
	if err != nil {
		return err
	}
	if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), mark, true); err != nil {
		return fmt.Errorf("the replica on %s may be started, and is written to until it may not: %w", next.Host, err)
	}
	return t.Apply(ctx, events...)
}

// rollBack returns the pair to its earlier state. The old replica has received all writes.
func (t *job) rollBack(ctx context.Context, next protect.Target, old *protect.Target, why error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next agent checks and continues
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.CleanupWithin)
	defer cancel()
	if s, err := protect.Ask(ctx, t.Session); err == nil && !s.Running { // whoever pauses the guest ends this order first
		if err := t.p.QEMU.Resume(ctx); err != nil {
			t.Log.Error().Err(err).Msg("the guest does not continue")
		}
	}
	protected := old.Protects() && t.Metadata.Replication.Generation < next.Generation
	err := t.p.DetachReplica(ctx, t.link(next.Generation, wire.Endpoint{}))
	if !protected && old.Protects() { // the old replica was outdated, too
		err = errors.Join(err, t.p.DetachReplica(ctx, old.Link))
	}
	err = errors.Join(err, t.Apply(ctx, protect.Abort(protected)))
	if err != nil {
		t.Log.Error().Err(err).Msg("way back from a replica: something is left")
	}
	t.DropSecondary(ctx, next.Host, next.Generation)
	if protected {
		t.keepVariables(ctx, old.Link)
	}
	return why
}

// unprotect ends the pair. Its guest continues as an ordinary one.
func (t *job) unprotect(ctx context.Context, current []int) error {
	t.Stage(ft.StageCleaning, "the pair is ended")
	if err := t.leaveReplicas(ctx, current); err != nil {
		return err
	}
	if err := t.Apply(ctx, ft.GoStandalone{}); err != nil {
		return err
	}
	m := t.Metadata.Replication
	for _, at := range []ft.HostID{m.Peer.Host, m.Next} { // an order may have been stopped between two replicas
		if err := t.OutdateSecondary(ctx, at, m.Generation); err != nil {
			t.Log.Warn().Err(err).Str("host", string(at)).Msg("the replica is not outdated")
		}
		t.DropSecondary(ctx, at, m.Generation)
	}
	if is, err := t.p.onQuorum(ctx, t.Definition.Guest().Disks); err != nil { // perhaps not all of them
		return err
	} else if is {
		if err := t.rearrange(ctx, false); err != nil {
			return err
		}
	}
	if m.Suspended != nil {
		if err := t.p.forgetChanges(ctx, protect.Link{}); err != nil {
			return err
		}
	}
	return t.Unprotect(ctx, t.Order.GuestUUID(), *t.Metadata.Replication)
}

// replicas returns the generations of the replicas that receive each write, and of others that have objects in QEMU. The
// replica in sync may lack disks that were attached since it was made.
func (t *job) replicas(ctx context.Context) (current, others []int, err error) {
	m := t.Metadata.Replication
	return t.p.replicasOf(ctx, func(generation int) int {
		if generation == m.Generation {
			return m.Copied()
		}
		return len(t.Definition.Guest().Disks)
	})
}

// replicas is for a guest whose replicas all have this number of disks.
func (p *Primary) replicas(ctx context.Context, disks int) (current, others []int, err error) {
	return p.replicasOf(ctx, func(int) int { return disks })
}

func (p *Primary) replicasOf(ctx context.Context, disks func(generation int) int) (current, others []int, err error) {
	g, err := p.QEMU.Graph(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range g.Nodes {
		generation := protect.GenerationOf(n.Name, "nbd")
		if generation == 0 || slices.Contains(current, generation) || slices.Contains(others, generation) {
			continue
		}
		written, any, l := true, disks(generation) == 0, protect.Link{Generation: generation}
		for n := range disks(generation) {
			if g.Has(protect.QuorumOf(n)) { // else the disk was detached
				any = true
				written = written && g.HasChild(g.Replicas(n), l.Node(n))
			}
		}
		if written && any {
			current = append(current, generation)
		} else {
			others = append(others, generation)
		}
	}
	return current, others, nil
}

// AttachReplica stops copying the disks and adds the replicas to the quorums, beside the existing ones. The guest is paused for
// some milliseconds.
func (p *Primary) AttachReplica(ctx context.Context, l protect.Link) error {
	if l.Disks == 0 {
		return p.connectLobby(ctx, l)
	}
	s, err := protect.Ask(ctx, p.QEMU.Monitor)
	if err != nil {
		return err
	}
	if s.Running {
		p = &Primary{p.Prefetched(ctx)}
		if err := p.QEMU.Do(ctx, "stop", nil); err != nil {
			return err
		}
	}
	if l.Since > 0 {
		err = p.QEMU.InMain(ctx, func() error { return p.sendLast(ctx, l) })
	}
	if err == nil {
		err = p.AttachDisks(ctx, l)
	}
	if err == nil {
		err = p.trackChanges(ctx, l)
	}
	if s.Running { // whatever went wrong, the guest must serve
		err = errors.Join(err, p.QEMU.Continue(context.WithoutCancel(ctx)))
	}
	return err
}

// DetachReplica removes the replicas of a generation from the quorums, in whatever state they are. The caller knows that nobody
// starts them.
func (p *Primary) DetachReplica(ctx context.Context, l protect.Link) error {
	if err := p.Cut(ctx, l); err != nil {
		return err
	}
	for n := range l.Disks {
		g, err := p.QEMU.Graph(ctx)
		if err != nil {
			return err
		}
		if g.HasChild(g.Replicas(n), l.Node(n)) {
			if err := p.DropReplica(ctx, n, l.Node(n)); err != nil {
				return err
			}
		}
	}
	return p.remove(ctx, l)
}
