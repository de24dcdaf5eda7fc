package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/wire"
)

// A mirrored guest can move to the host of its replica while it runs, and only its memory is sent. The disks that it
// leaves become the replica. They join the quorums before the guest continues, so it always has a replica. Both halves keep
// their generation and swap roles.

// Switch moves a mirrored guest of this host to the host of its replica. A refusal means that it still serves here as
// before. After any other error, call Switch again: it finds out how far it got.
func (e *Driver) Switch(ctx context.Context, r wire.SecondaryRef) error {
	if e.Replicas == nil {
		return protect.Refuse(ft.RefusedMechanism, "%s can have no replica of a guest's disks: see colo.address", e.Host)
	}
	if err := e.Lock(ctx, r.UUID); err != nil {
		return err
	}
	defer e.Unlock(r.UUID)
	defer e.Hold(r.UUID)()
	e.setLastSent(r.UUID, "") // so that Update asks about the replica if this fails
	if g, err := e.Hypervisor.Guest(ctx, r.UUID); err == nil && !g.State.Active() || err != nil && e.Hypervisor.IsNoGuest(err) {
		return refuseIfPeerReplaced(e.abortStopped(ctx, r, g))
	}
	t, err := e.open(ctx, r)
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	return refuseIfPeerReplaced(t.switchover(ctx, r.To))
}

// attachable returns the guest's disks on shared storage, which the process of its replica needs for its memory. A guest without any
// other is live-migrated by ftctl instead.
func (t *job) attachable(to ft.HostID) ([]string, error) {
	if m := t.Metadata.Replication; len(m.Shared) > 0 && m.Copied() == 0 {
		guest := t.Definition.Guest().Name
		return nil, protect.Refuse(ft.RefusedMechanism, "%s cannot be switched: all its disks are on shared storage: type ftctl unprotect %[1]s, then on %s "+
			"virsh migrate --live --p2p --persistent --undefinesource %s qemu+tls://%s/system, then ftctl protect %[3]s", t.Metadata.Name, t.Host, guest, to)
	}
	return t.Definition.Attachable()
}

// switchover swaps the guest and its replica, from whatever state they are in.
func (t *job) switchover(ctx context.Context, to ft.HostID) error {
	m := t.Metadata.Replication
	if t.Metadata.Mechanism != ft.MechanismMirror || m.State != ft.ProtectionProtected || m.Peer.Host != to {
		return protect.Refuse(ft.RefusedMechanism, "%s has no replica in sync on %s", t.Metadata.Name, to)
	}
	if t.Metadata.Role == ft.RoleSecondary {
		switch moved, err := t.Hypervisor.DefinedAsSecondary(ctx, t.Order.GuestUUID()); {
		case err != nil:
			return err
		case moved: // whatever has become of the guest there, it never continues from the memory here
			return t.d.Replicas.Settle(ctx, t.Order.GuestUUID())
		}
	}
	if len(t.detached) > 0 && t.Metadata.Role == ft.RolePrimary {
		return protect.Refuse(ft.RefusedDisk, "%s cannot be switched, because its disk %s was detached after its replica was made: make a new replica first, with ftctl unprotect and ftctl protect", t.Metadata.Name, strings.Join(t.detached, ", "))
	}
	if l := t.newDisks(); l.First < l.Disks && t.Metadata.Role == ft.RolePrimary {
		return protect.Refuse(ft.RefusedBusy, "%s cannot be switched yet: %s", t.Metadata.Name, notInSync(m.Order[l.First:]))
	}
	st, err := protect.Ask(ctx, t.Session)
	if err != nil {
		return err
	}
	a := wire.SwitchoverRequest{SecondaryRef: t.Ref(m.Generation), Sent: st.Run == "postmigrate"}
	if protect.Sending(st.Migrate) { // started by an agent that was then stopped
		if err := t.p.StopSending(ctx); err != nil {
			return err
		}
	} else if may := t.d.MayLeave; !a.Sent && may != nil {
		if err := may(ctx, t.Order.GuestUUID(), to); err != nil {
			return err
		}
	}
	if !a.Sent && t.Metadata.Role == ft.RolePrimary {
		if err := t.checkNotPaused(ctx); err != nil && !protect.Sending(st.Migrate) { // else there is something to roll back
			return err
		}
		if err := t.checkIdle(ctx); err != nil && !protect.Sending(st.Migrate) { // the same
			return err
		}
		if err := t.checkNextStart(ctx); err != nil && !protect.Sending(st.Migrate) { // the same
			return err
		}
		if a.Attach, err = t.attachable(to); err != nil {
			return err
		}
		if err := t.sendDefinition(ctx); err != nil { // a medium or a device may have changed a moment ago
			return err
		}
	}
	if t.d.Identity != nil {
		if a.Peer, err = t.d.Identity(); err != nil {
			return err
		}
	}
	home, err := t.Hypervisor.Home(ctx, t.Order.GuestUUID())
	if err != nil {
		return err
	}
	home.Autostart = home.Autostart || m.Autostart
	a.Home = &home
	back := wire.Endpoint{Address: t.d.Replicas.Address, Ports: m.Ports}
	if t.Metadata.Role == ft.RolePrimary {
		if back, err = t.d.Replicas.Place(ctx, len(t.Definition.Guest().NICs)); err != nil {
			return err
		}
	}
	if a.Unlike, err = t.p.writesFailed(ctx, t.Definition.Guest().Disks); err != nil {
		return err
	}
	if a.Named, err = t.p.UsesOwnNames(ctx, t.link(m.Generation, wire.Endpoint{})); err != nil {
		return err
	}
	if err := t.checkNoMissedWrite(); err != nil && !a.Sent { // the guest may not leave such a replica before the switchover has ended
		return t.abortSwitchover(ctx, a, err)
	}
	there, err := t.announce(ctx, a)
	if no := new(ft.Refusal); a.Sent && errors.As(err, &no) {
		return t.takeBack(ctx, a, no)
	}
	if err != nil || there.Runs && t.Metadata.Role == ft.RolePrimary {
		return err // the leader allowed it to continue there, and also ends this half
	}
	l, by := t.link(m.Generation, there.Endpoint), client{there.Peer, there.Named}
	if t.Metadata.Role == ft.RoleSecondary { // handed over: the guest may run there, and only retake brings it back
		if !a.Sent {
			return t.takeBack(ctx, a, protect.Refuse(ft.RefusedBusy, "%s was resumed on %s during its switchover", t.Metadata.Name, t.Host))
		}
		return t.handOver(ctx, a, l, back, by)
	}
	if !a.Sent {
		if err = t.reconnect(ctx, l); err == nil {
			err = t.sendMemory(ctx, l, back, by)
		}
	}
	if err == nil {
		err = t.checkNoMissedWrite() // the guest is paused, so no more writes can fail
	}
	if err == nil {
		err = t.checkNotPaused(ctx) // while its memory was sent
	}
	if err = errors.Join(err, t.p.QEMU.Sweep(ctx, l.ID(extraConnection))); err != nil {
		return t.abortSwitchover(ctx, a, err)
	}
	return t.handOver(ctx, a, l, back, by)
}

// announce tells the other host that the guest is coming. If that host restarts the replica's process, it may not answer in time. It is asked
// again for as long as the guest's writes wait.
func (t *job) announce(ctx context.Context, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	for began := clock.Now(ctx); ; {
		there, err := t.d.receive(ctx, t.Order.Move.To, a)
		f, ok := errors.AsType[*ft.Fault](err)
		if !ok || f.Code != ft.FaultUnavailable || !t.StillBusy(ctx, t.Order.Move.To, err) || clock.Now(ctx).Sub(began) >= t.Settings.HoldWrites {
			return there, err
		}
		if err := clock.Sleep(ctx, protect.LookAgain); err != nil {
			return there, err
		}
	}
}

// reconnect connects the guest to a replica whose process may have been restarted, and gives the watch the time to notice that. It refuses like
// whole.
func (t *job) reconnect(ctx context.Context, l protect.Link) error {
	if err := t.p.connectAnew(ctx, l); err != nil {
		return err
	}
	for began := clock.Now(ctx); ; {
		if err := t.checkNoMissedWrite(); err == nil || clock.Now(ctx).Sub(began) >= 3*protect.WatchEvery {
			return err
		}
		if err := clock.Sleep(ctx, protect.LookAgain); err != nil {
			return err
		}
	}
}

// checkNoMissedWrite refuses if the replica may lack a write. QEMU reports such a write once, and the guest continues without the replica, such as when the
// replica's process has taken longer to start again than writes wait for it.
func (t *job) checkNoMissedWrite() error {
	if t.Metadata.Role != ft.RolePrimary {
		return nil // the disks here are the replica
	}
	t.DrainEvents()
	if why := cmp.Or(t.missed, t.Lost(t.Order.GuestUUID())); why != "" {
		return protect.Refuse(ft.RefusedMechanism, "the replica of %s may lack what the guest has written: %s", t.Metadata.Name, why)
	}
	return nil
}

const (
	// downtimeLimit is how long the guest may be paused for the last of its memory.
	downtimeLimit = 100 * time.Millisecond
	// pollMemoryEvery is how often we poll the copy of memory, in addition to QEMU's events.
	pollMemoryEvery = 50 * time.Millisecond
)

// sendMemory sends the guest's memory. At the end the guest is paused, and both hosts have all of it.
func (t *job) sendMemory(ctx context.Context, l protect.Link, back wire.Endpoint, by client) error {
	disks := t.Definition.Guest().Disks
	current, others, err := t.p.replicas(ctx, len(disks))
	if err != nil {
		return err
	}
	if !slices.Equal(current, []int{l.Generation}) || len(others) > 0 {
		return protect.Refuse(ft.RefusedMechanism, "the replica of %s is being moved", t.Metadata.Name)
	}
	if err := t.checkIdle(ctx); err != nil { // the other host may have taken seconds, and serve would end a pull backup
		return err
	}
	if err := NewSecondary(t.Session).serve(ctx, t.d.Replicas.offering(l.UUID, back.Ports, by)); err != nil {
		return err
	}
	if err := t.p.LeaveVariables(ctx); err != nil { // they travel with the memory
		return err
	}
	if err := t.p.Send(ctx, l, t.Settings.Bandwidth); err != nil {
		return err
	}
	for s := (protect.Stall{After: protect.StallAfter}); ; {
		m, err := t.p.Migration(ctx)
		switch {
		case err != nil:
			return err
		case m.Status == "completed":
			return nil
		case !protect.Sending(m.Status):
			if err := t.p.CheckNoJob(ctx); err != nil { // QEMU gives no reason then
				return err
			}
			return protect.Refuse(ft.RefusedMigration, "the copy of its memory has %s: %s", m.Status, m.Error)
		case s.Stalled(clock.Now(ctx), float64(m.RAM.Transferred)):
			return protect.Refuse(ft.RefusedStalled, "the copy of its memory has made no progress for %v", protect.StallAfter)
		}
		if err := t.p.CheckNoJob(ctx); err != nil { // QEMU cannot let go of a disk that a job works on
			return err
		}
		if err := t.AwaitEvent(ctx, pollMemoryEvery, "MIGRATION"); err != nil {
			return err
		}
	}
}

// abortSwitchover keeps the guest and its replica here after its memory could not be sent. The QEMU at the other end has exited
// because of that; if it has the memory nevertheless, it is restarted. This half must still be the primary.
func (t *job) abortSwitchover(ctx context.Context, a wire.SwitchoverRequest, why error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupWithin)
	defer cancel()
	a.Sent, a.Attach = false, nil
	err := t.p.StopSending(ctx)
	err = errors.Join(err, t.p.stopOurServer(ctx))
	if err == nil {
		_, err = t.d.receive(ctx, t.Order.Move.To, a)
	}
	if err != nil {
		t.Log.Error().Err(err).Msg("the guest stays, and its replica may be lost")
	}
	st, err2 := protect.Ask(ctx, t.Session)
	if err2 == nil && st.Run == "postmigrate" {
		if err != nil {
			return undecided(why, err) // it might continue there, too
		}
		err2 = t.resumeHere(ctx)
	}
	if err2 != nil {
		return undecided(why, err2)
	}
	t.keepVariables(ctx, t.link(a.Generation, wire.Endpoint{Address: t.Metadata.Replication.Peer.Address, Ports: t.Metadata.Replication.Ports}))
	return asRefusal(why)
}

// handOver makes the guest continue on the other host, which already has its memory. From the first step this half is a
// replica. Both halves are complete, and only the ledger says which one may start.
func (t *job) handOver(ctx context.Context, a wire.SwitchoverRequest, l protect.Link, back wire.Endpoint, by client) error {
	began := clock.Now(ctx)
	if t.Metadata.Role == ft.RolePrimary {
		handOver := ft.HandOver{Peer: ft.Peer{Host: t.Order.Move.To, Address: l.Address}, Ports: back.Ports, Outdated: a.Unlike}
		mark, err := protect.Apply(ctx, t.Hypervisor, t.Order.GuestUUID(), t.Metadata, handOver, ft.Reconfigure(func(m *ft.Replication) {
			m.Machine, m.Images = t.Definition.Machine(), protect.DigestsOf(t.Definition.Guest().Disks)
		}))
		if err != nil {
			return err
		}
		t.Metadata = mark
	}
	disks, offer := t.Definition.Guest().Disks, t.d.Replicas.offering(l.UUID, back.Ports, by)
	images, variables, err := t.p.DetachDisks(ctx, disks)
	if err == nil && a.Sent { // an earlier agent sent it, and we do not know what that left
		err = NewSecondary(t.Session).listen(ctx, offer)
	}
	if err == nil {
		err = NewSecondary(t.Session).exports(ctx, offer.Names, images, variables)
	}
	if err != nil {
		return t.takeBack(ctx, a, err)
	}
	for a.Sent, a.Back = true, &back; ; {
		there, err := t.d.receive(ctx, t.Order.Move.To, a)
		if err == nil && there.Outdated {
			err = t.Apply(ctx, ft.Outdate{})
		}
		if no := new(ft.Refusal); errors.As(err, &no) {
			return t.takeBack(ctx, a, no)
		}
		if err == nil {
			break
		}
		if peerReplaced(err) {
			return err
		}
		t.Log.Warn().Err(err).Msg("whether the guest has continued is not known: asked again")
		if err := t.CheckReachable(ctx, t.Order.Move.To); err != nil {
			return err // with the leader's permission it starts here, from disks that have all its writes
		}
		if err := clock.Sleep(ctx, protect.LookAgain); err != nil {
			return err
		}
	}
	t.Log.Info().Dur("stood_ms", clock.Now(ctx).Sub(began)).Msg("the guest has continued where its replica was; its disks here are the replica")
	if err := t.d.Replicas.Settle(ctx, t.Order.GuestUUID()); err != nil {
		return undecided(err)
	}
	// Without Cut, QEMU waits for the old replica, which does not listen any more, when it deletes the nodes.
	if err := errors.Join(t.p.Cut(ctx, l), t.p.QEMU.Sweep(ctx, leftBehind(disks, l)...)); err != nil {
		t.Log.Warn().Err(err).Msg("the guest's old connections to its replica are still open")
	}
	return nil
}

// takeBack resumes the guest here after the other host refused it. Nothing was written since. If it cannot get its replica
// back, it stays paused until the leader says that nobody starts that replica.
func (t *job) takeBack(ctx context.Context, a wire.SwitchoverRequest, why error) error {
	if ctx.Err() != nil {
		return ctx.Err() // the next agent checks and continues
	}
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), protect.CleanupWithin)
	defer cancel()
	mayRun := a.Sent && !refusedThere(why)
	a.Sent, a.Back, a.Attach = false, nil, nil
	there, err := t.d.receive(ctx, t.Order.Move.To, a) // this discards the memory there
	switch {
	case there.Runs:
		return undecided(fmt.Errorf("the guest continues on %s, and its disks here are no replica: %w", t.Order.Move.To, why))
	case mayRun && err != nil && !refusedThere(err): // what it writes there arrives on the disks here
		return undecided(why, err)
	}
	l := t.link(a.Generation, there.Endpoint)
	if err2 := t.p.ReattachDisks(ctx, t.Definition.Guest().Disks); err2 != nil {
		return undecided(why, err, err2)
	}
	if err == nil {
		err = t.p.AttachInSync(ctx, l)
	}
	back := ft.TakeBack{Peer: ft.Peer{Host: t.Order.Move.To, Address: l.Address}, Ports: l.Ports, Standalone: err != nil}
	if _, err2 := protect.Apply(ctx, t.Hypervisor, t.Order.GuestUUID(), t.Metadata, back); err2 != nil {
		return undecided(why, err, err2)
	}
	if err != nil {
		t.Log.Error().Err(err).Msg("the guest comes back without its replica")
		return asRefusal(why)
	}
	if err := t.resumeHere(ctx); err != nil {
		return undecided(why, err)
	}
	t.keepVariables(ctx, l)
	return asRefusal(why)
}

// keepVariables resumes the copy of the firmware's variables, for a guest that already runs.
func (t *job) keepVariables(ctx context.Context, l protect.Link) {
	if err := t.p.KeepVariables(ctx, l); err != nil {
		t.Log.Error().Err(err).Msg("the variables of the guest's firmware are not copied any more")
	}
}

// undecided joins errors after which the guest is not running yet. None of them counts as a refusal, so the leader asks again.
func undecided(all ...error) error { return errors.New(errors.Join(all...).Error()) }

// asRefusal turns an error into a refusal, which means that the guest stays where it is.
func asRefusal(why error) error {
	if no := new(ft.Refusal); errors.As(why, &no) {
		return no
	}
	return protect.Refuse(ft.RefusedMigration, "%v", why)
}

// Renew makes the process of a guest's replica listen again, and restarts it if necessary. The guest's writes wait for it. If it
// has ended by itself, it is refused: see Replicas.trust.
func (e *Driver) Renew(ctx context.Context, uuid string) error {
	g, err := e.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	m := g.Pair
	if m == nil || m.Mechanism != ft.MechanismMirror || m.Role != ft.RolePrimary || m.Replication == nil || m.Replication.State != ft.ProtectionProtected {
		return errors.New("the guest has no replica")
	}
	t, err := e.open(ctx, wire.SecondaryRef{Term: e.Term(), Pair: m.Name, UUID: uuid, Generation: m.Replication.Generation, To: m.Replication.Peer.Host})
	if err != nil {
		return err
	}
	defer func() { t.Session.Close() }()
	e.setLastSent(uuid, "") // so that Update asks again if the answer is lost
	l, err := t.createReplica(ctx, m.Replication.Peer.Host, m.Replication.Generation, nil)
	if err == nil { // its host may have lost power before the last one was on disk
		if err := t.sendTPM(ctx, m.Replication.Peer.Host, m.Replication.Generation); err != nil {
			t.Log.Warn().Err(err).Msg("the replica's host may have an old state of the guest's TPM")
		}
	}
	if err == nil && l.Disks == 0 {
		err = t.p.connectLobby(ctx, t.link(l.Generation, wire.Endpoint{Address: l.Address, Ports: l.Ports}))
	}
	return err
}
