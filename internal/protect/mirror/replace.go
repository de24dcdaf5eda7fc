package mirror

import (
	"context"
	"slices"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// replace carries out an order: it makes, moves or removes the replica, from whatever state the guest is in.
func (t *job) replace(ctx context.Context) error {
	if err := t.p.endCompare(ctx); err != nil {
		return err
	}
	if err := reclaimDisks(ctx, t.p.QEMU); err != nil {
		return err
	}
	if err := t.p.detachNewDisks(ctx, t.newDisks()); err != nil { // they are resynced with all others
		return err
	}
	f := replaceFacts{To: t.Order.Move.To}
	for {
		if err := t.observe(ctx, &f); err != nil {
			return err
		}
		step := nextReplaceStep(f)
		if done, err := t.take(ctx, step, &f); done || err != nil {
			return err
		}
		f.Taken = append(f.Taken, step)
	}
}

// observe brings the facts up to date.
func (t *job) observe(ctx context.Context, f *replaceFacts) (err error) {
	m := t.Metadata.Replication
	f.Standalone, f.Generation, f.Peer, f.Next = t.Metadata.State().Standalone(), m.Generation, m.Peer.Host, m.Next
	f.Suspended, f.Resumable = m.Suspended != nil, m.Suspended != nil && m.Suspended.Over(clock.Now(ctx))
	f.DiskGone = len(t.detached) > 0
	if f.Attached, f.Partial, err = t.replicas(ctx); err != nil {
		return err
	}
	f.Newest = slices.Max(slices.Concat(f.Attached, f.Partial, []int{f.Generation, f.Newest}))
	if f.To != "" {
		f.OnQuorums, err = t.p.HasQuorums(ctx, t.Definition.Guest().Disks)
	}
	return err
}

// take takes a step, and reports whether it was the last one.
func (t *job) take(ctx context.Context, step replaceStep, f *replaceFacts) (done bool, err error) {
	switch step {
	case stepLeaveAll:
		err = t.leaveReplicas(ctx, f.Attached)
	case stepDetachLeftovers:
		err = t.detachLeftovers(ctx, *f)
	case stepUnsuspend:
		if err = t.leaveReplicas(ctx, f.Attached); err == nil { // an earlier agent may have been stopped before it did so
			err = t.rearrange(ctx, true)
		}
	case stepRenumber:
		err = t.renumber(ctx, slices.Concat(f.Attached, f.Partial))
	case stepAbortPartial:
		err = t.abortPartial(ctx, f.Partial)
	case stepRollBack:
		next := t.uncommitted(*f)
		if err = t.outdateNew(ctx, next); err == nil {
			err = t.rollBack(ctx, next, t.present(*f), nil)
		}
	case stepInsertQuorums:
		if len(f.Attached) > 0 {
			return false, t.insertNewQuorums(ctx)
		}
		err = t.rearrange(ctx, true)
	case stepOutdateUnseen:
		f.Newest += ft.UnseenGenerations
		err = t.outdateUnseen(ctx, f.Newest)
	case stepOutdateLost:
		err = t.outdateLost(ctx)
	case stepRefuse:
		return true, protect.Refuse(ft.RefusedBlocked, "%v", t.Metadata.Replication.Suspended)
	case stepUnprotect:
		return true, t.unprotect(ctx, f.Attached)
	case stepCleanUp, stepCommit, stepSync:
		return true, t.protect(ctx, step, *f)
	}
	return false, err
}

// protect takes one of the steps after which the guest has its replica where the order wants it.
func (t *job) protect(ctx context.Context, step replaceStep, f replaceFacts) error {
	if err := t.TakeAutostart(ctx); err != nil {
		return err
	}
	switch step {
	case stepCleanUp:
		t.DropSecondary(ctx, t.Order.Move.From, f.Generation-1)
		return nil
	case stepCommit:
		return t.commit(ctx, t.uncommitted(f), t.present(f))
	default:
		return t.sync(ctx, f.Newest+1, t.present(f))
	}
}

// present returns the replica that protects the guest, or nil.
func (t *job) present(f replaceFacts) *protect.Target {
	if !f.protected() {
		return nil
	}
	m := t.Metadata.Replication
	return &protect.Target{Host: f.Peer, Generation: f.Generation, Link: t.link(f.Generation, wire.Endpoint{Address: m.Peer.Address, Ports: m.Ports})}
}

// uncommitted returns the replica that an earlier order has attached. Only its host knows its address.
func (t *job) uncommitted(f replaceFacts) protect.Target {
	return protect.Target{Host: f.Next, Generation: f.uncommitted(), Link: t.link(f.uncommitted(), wire.Endpoint{})}
}

// detachLeftovers detaches the replicas that are outdated already, and removes those that were replaced.
func (t *job) detachLeftovers(ctx context.Context, f replaceFacts) error {
	for _, g := range f.leftovers() {
		if err := t.p.DetachReplica(ctx, t.link(g, wire.Endpoint{})); err != nil {
			return err
		}
		if g < f.Generation {
			t.DropSecondary(ctx, t.Order.Move.From, g)
		}
	}
	return nil
}

// abortPartial removes replicas whose resync was interrupted.
func (t *job) abortPartial(ctx context.Context, generations []int) error {
	for _, g := range generations {
		if err := t.p.Abandon(ctx, t.link(g, wire.Endpoint{})); err != nil {
			return err
		}
		t.DropSecondary(ctx, t.NextHost(), g)
	}
	return nil
}

// tellOutdated tells the host of a replica what the ledger says already. So it does not matter if the host is lost.
func (t *job) tellOutdated(ctx context.Context, at ft.HostID, generation int) {
	if err := t.OutdateSecondary(ctx, at, generation); err != nil {
		t.Log.Warn().Err(err).Str("host", string(at)).Msg("the replica is outdated in the ledger, but its host could not be told")
	}
}

// outdateUnseen outdates the replica that an order was making when the guest's QEMU ended. It may have been declared in sync, and
// lacks what the guest has written since. Its generation is lost with QEMU, so all up to this one are outdated.
func (t *job) outdateUnseen(ctx context.Context, generation int) error {
	lost := protect.Target{Host: t.Metadata.Replication.Next, Generation: generation}
	if err := t.outdateNew(ctx, lost); err != nil {
		return err
	}
	t.DropSecondary(ctx, lost.Host, lost.Generation)
	return nil
}

// outdateLost outdates the replica that the metadata name, and that the guest no longer writes to. Its images stay if the new replica
// can begin with them.
func (t *job) outdateLost(ctx context.Context) error {
	m := t.Metadata.Replication
	if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, true); err != nil {
		return err
	}
	t.tellOutdated(ctx, m.Peer.Host, m.Generation)
	since, err := t.resyncBase(ctx)
	if t.since = since; since == 0 && (t.d.Agent == nil || m.Peer.Host != t.Order.Move.To) { // there it is compared
		t.DropSecondary(ctx, m.Peer.Host, m.Generation)
	}
	return err
}

// leaveReplicas makes the guest run standalone, after the leader has recorded that its replicas are outdated.
func (t *job) leaveReplicas(ctx context.Context, current []int) (err error) {
	if len(current) == 0 {
		return nil
	}
	if t.Metadata, err = adopt(ctx, t.Hypervisor, t.Session, t.Order.GuestUUID(), t.Metadata); err != nil {
		return err
	}
	if err := t.ReleaseSecondary(ctx, t.Order.GuestUUID(), t.Metadata, true); err != nil {
		return err
	}
	for _, g := range current {
		if err := t.p.DetachReplica(ctx, t.link(g, wire.Endpoint{})); err != nil {
			return err
		}
	}
	return nil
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
		t.tellOutdated(ctx, at, m.Generation)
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
	return t.Unprotect(ctx, t.Order.GuestUUID(), t.Metadata)
}
