package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
	"ftagent/internal/wire"
)

// The host of a replica takes over the running guest: see switchover.go.

// Receive handles a request to take over a guest. After a refusal only the replica that is in sync is left here, nothing of the
// guest's memory.
func (h *Replicas) Receive(ctx context.Context, a wire.SwitchoverRequest) (there wire.SwitchoverTarget, err error) {
	there.Named = true
	if h.Identity != nil {
		if there.Peer, err = h.Identity(); err != nil {
			return there, err
		}
	}
	err = h.Locked(ctx, a.UUID, func(ctx context.Context) error {
		g, st, found, err := h.Inspect(ctx, a.UUID)
		if err != nil {
			return err
		}
		if !found {
			return protect.Refuse(ft.RefusedNotHere, "%s has no guest %s", h.Host, a.UUID)
		}
		f, err := h.observeArrival(ctx, a, g, st)
		if err != nil {
			return err
		}
		if there.Runs = f.Half == halfPrimary; there.Runs {
			there.Outdated = g.Pair.State().Standalone()
		} else {
			there.Endpoint = wire.Endpoint{Address: h.Address, Ports: g.Pair.Replication.Ports}
		}
		switch step := nextReceiveStep(f); step {
		case stepReportRuns, stepReportReady:
		case stepRefuseOutdated:
			err = protect.Refuse(ft.RefusedOutdated, "%s has no in-sync replica of %s of generation %d", h.Host, a.Pair, a.Generation)
		case stepRefuseNoMemory:
			err = protect.Refuse(ft.RefusedNotHere, "the memory of %s has not come to %s: its process is %s", a.Pair, h.Host, st.Run)
		case stepListen, stepRestart:
			err = h.awaitMemory(ctx, a, g, step == stepListen)
		case stepTakeOver, stepPauseFirst, stepComplete:
			there.Outdated, err = h.arrive(ctx, a, g, step)
		case stepResume:
			err = h.resumeArrived(ctx, a)
		}
		return err
	})
	return there, err
}

// observeArrival gathers the facts about a request, and changes nothing. It refuses a guest that is not the pair's.
func (h *Replicas) observeArrival(ctx context.Context, a wire.SwitchoverRequest, g ft.Guest, st protect.State) (receiveFacts, error) {
	f := receiveFacts{Process: processOf(g, st)}
	if a.Back != nil {
		f.Asked = askedToTakeOver
	} else if a.Sent {
		f.Asked = askedIfArrived
	}
	if isPrimaryOf(g, a.Pair) && g.Pair.Replication.Generation == a.Generation {
		f.Half = halfPrimary
		return f, nil
	}
	have, err := protect.SecondaryMetadata(h.Host, a.Pair, g)
	if err != nil || have.Generation != a.Generation || !inSync(g) {
		return f, err
	}
	if f.Half = halfInSync; f.Process != processRunning || f.Asked != askedToTakeOver {
		return f, nil
	}
	def, err := h.RunningDefinition(ctx, a.UUID)
	if err != nil {
		return f, err
	}
	err = h.WithMonitor(ctx, a.UUID, func(m protect.Monitor) error {
		onQuorums, err := NewPrimary(m).HasQuorums(ctx, def.Guest().Disks)
		if err != nil {
			return undecided(err) // it runs, so the old host must not take it back
		}
		if onQuorums {
			f.Process = processOnQuorums
		}
		return nil
	})
	return f, err
}

// processOf says what libvirt and QEMU show of a half's process, without looking at its disks.
func processOf(g ft.Guest, st protect.State) receivingProcess {
	switch {
	case st.Running:
		return processRunning
	case st.Run == qmp.RunPaused && g.State == ft.GuestPaused:
		return processArrived
	case st.Run == qmp.RunPaused, st.Run == "io-error": // io-error: its own disk was full
		return processPaused
	case st.Run == qmp.RunInMigrate && slices.Contains([]string{"", "none", "setup"}, st.Migrate): // newer QEMUs say setup while they listen
		return processWaiting
	}
	return processUnusable
}

// awaitMemory makes the replica's process wait for the guest's memory. If the process is not fresh, or needs other disks on
// shared storage, it is restarted. A repeated request does not restart it again: that may take longer than the sender waits.
func (h *Replicas) awaitMemory(ctx context.Context, a wire.SwitchoverRequest, g ft.Guest, fresh bool) error {
	if err := h.settle(ctx, g); err != nil {
		return err
	}
	def, err := h.RunningDefinition(ctx, a.UUID)
	if err != nil {
		return err
	}
	by := client{a.Peer, a.Named, a.Relay}
	if fresh {
		if err := h.outdateIfUntrusted(ctx, g, by); err != nil {
			return err
		}
		restart, err := h.needsRestart(ctx, def)
		if fresh = !restart; err != nil {
			return err
		}
	}
	if !fresh || len(def.Guest().Shared) > 0 != (len(a.Attach) > 0) {
		if _, err := h.restart(ctx, g, by, a.Attach...); err != nil {
			return err
		}
	}
	if err = h.listenForMemory(ctx, a, g, def); err != nil && len(a.Attach) > 0 {
		_, err2 := h.restart(ctx, g, by) // without the disks on shared storage
		err = errors.Join(err, err2)
	}
	return err
}

// listenForMemory gives the replica's process what it needs for the guest's memory, and makes it listen.
func (h *Replicas) listenForMemory(ctx context.Context, a wire.SwitchoverRequest, g ft.Guest, def protect.Definition) error {
	creds, authz := "", ""
	if a.Peer != "" {
		creds, authz = serverCredentials, serverPeer
	}
	return h.WithMonitor(ctx, a.UUID, func(m protect.Monitor) error {
		p := NewPrimary(m)
		if err := p.PrepareQuorums(ctx, def.Guest().Disks); err != nil {
			return err
		}
		if err := p.LoadCredentials(ctx, protect.Link{Generation: a.Generation, TLS: a.Peer != ""}); err != nil { // for Arrive
			return err
		}
		q := qmp.On(m)
		// If somebody has resumed the process, QEMU would start the guest as soon as its memory is here.
		if err := q.Stop(ctx); err != nil {
			return err
		}
		if err := q.MigrateSetParameters(ctx, qmp.Parameters{TLSCreds: new(creds), TLSAuthz: new(authz)}); err != nil {
			return err
		}
		return qmp.IgnoreRepeat(q.MigrateIncoming(ctx, h.Address, g.Pair.Replication.Ports.Migrate))
	})
}

// arrive resumes the guest here. The disks that it left on the other host become its replica, unless they are outdated.
//
// It becomes the primary before it runs. If this agent is stopped in between, the lease keeper pauses it like any other primary, and the
// old host learns that its memory is of no use any more.
func (h *Replicas) arrive(ctx context.Context, a wire.SwitchoverRequest, g ft.Guest, step receiveStep) (outdated bool, err error) {
	lease, err := h.wanted(ctx, a)
	if err != nil {
		return false, err
	}
	def, err := h.RunningDefinition(ctx, a.UUID)
	if err != nil {
		return false, err
	}
	guest := def.Guest()
	l := protect.Link{
		UUID: a.UUID, Generation: a.Generation, Address: a.Back.Address, Ports: a.Back.Ports,
		Disks: len(guest.Disks), HoldWrites: h.HoldWrites, TLS: a.Peer != "",
	}
	replicated, runs := false, step != stepTakeOver
	err = h.WithLease(ctx, lease, a.UUID, func(m protect.Monitor) (err error) {
		p := NewPrimary(m)
		if replicated, err = p.prepareArrived(ctx, guest.Disks, l, step, !a.Unlike); err == nil {
			if err := h.makePrimary(ctx, a, g, replicated); err != nil {
				return err
			}
			err = p.QEMU.Cont(ctx)
		}
		if no := new(ft.Refusal); err != nil && !runs && (qmp.Answered(err) || errors.As(err, &no)) {
			if wrote, _ := guestWrote(ctx, p.QEMU); !wrote { // a QEMU that refuses to say so has just refused to run, too
				return h.turnAway(ctx, a, g, err)
			}
		}
		if err != nil {
			return undecided(err)
		}
		if err := p.announce(ctx); err != nil {
			return err
		}
		if replicated {
			err = p.KeepVariables(ctx, l)
		}
		if err != nil { // the guest runs
			h.Log.Error().Err(err).Str("guest", g.Name).Msg("the variables of the guest's firmware are not copied")
		}
		return nil
	})
	return err == nil && !replicated, err
}

// wanted asks the leader whether the switchover is still under way, and for the lease to resume the guest.
func (h *Replicas) wanted(ctx context.Context, a wire.SwitchoverRequest) (protect.Lease, error) {
	if h.Wanted == nil {
		return protect.Lease{}, nil
	}
	return h.Wanted(ctx, a.SecondaryRef)
}

// makePrimary gives a guest that has arrived its own definition, and the metadata of a primary.
func (h *Replicas) makePrimary(ctx context.Context, a wire.SwitchoverRequest, g ft.Guest, replicated bool) (err error) {
	arrive := ft.Arrive{As: ft.Unprotected, Peer: ft.Peer{Host: a.By, Address: a.Back.Address}, Ports: a.Back.Ports}
	if replicated {
		arrive.As = ft.Protected
	} else if !a.Unlike {
		arrive.As = ft.NeedsResync
	}
	home, err := h.Bootable(ctx, a.UUID, *a.Home)
	if err != nil {
		return err
	}
	def, err := h.RunningDefinition(ctx, a.UUID)
	if err != nil {
		return err
	}
	home.Autostart = false // the agent starts it with its host: see ../autostart.go
	if err := h.Hypervisor.GoHome(ctx, a.UUID, home); err != nil {
		return err
	}
	return h.Apply(ctx, g, arrive, ft.Reconfigure(func(m *ft.Replication) {
		m.Autostart, m.Images = a.Home.Autostart, protect.DigestsOf(def.Guest().Disks)
	}))
}

// turnAway makes a guest that has not run here the replica g again. That discards its memory, so it may continue on its old host.
func (h *Replicas) turnAway(ctx context.Context, a wire.SwitchoverRequest, g ft.Guest, why error) error {
	err := h.Apply(ctx, g, ft.TurnAway{Was: *g.Pair.Replication})
	if err == nil {
		err = h.redefineAsReplica(ctx, g)
	}
	if err == nil {
		_, err = h.restart(ctx, g, client{a.Peer, a.Named, a.Relay})
	}
	if err != nil {
		return err
	}
	return protect.Refuse(ft.RefusedMigration, "%s cannot continue on %s: %v", g.Name, h.Host, why)
}

// resumeArrived resumes a guest that arrive has made the primary but left paused, as long as its switchover is under way.
func (h *Replicas) resumeArrived(ctx context.Context, a wire.SwitchoverRequest) error {
	lease, err := h.wanted(ctx, a)
	if err != nil {
		if _, over := errors.AsType[*ft.Refusal](err); over {
			return nil
		}
		return err
	}
	return h.WithLease(ctx, lease, a.UUID, func(m protect.Monitor) error {
		p := NewPrimary(m)
		if err := p.QEMU.Cont(ctx); err != nil {
			return undecided(err) // the old host must not take the guest back
		}
		return p.announce(ctx)
	})
}

// Arrive prepares a guest whose memory has arrived for running here. With replicated, the disks that it left become its replica.
func (p *Primary) Arrive(ctx context.Context, disks []ft.DiskSpec, l protect.Link, replicated bool) error {
	if err := qmp.IgnoreRefusal(p.QEMU.NBDServerStop(ctx)); err != nil {
		return err
	}
	// Since QEMU 10.0, the disks of a guest that arrives paused are inactive until this command.
	if err := qmp.IgnoreRefusal(p.QEMU.BlockdevSetActive(ctx)); err != nil {
		return err
	}
	err := p.InsertQuorumsAnd(ctx, disks, func(g protect.Graph) error {
		if !replicated {
			return nil
		}
		return p.attach(ctx, l, g)
	})
	if err == nil && replicated {
		err = p.trackChanges(ctx, l)
	}
	return err
}

// announce tells the network's switches where a guest is that has just continued here.
func (p *Primary) announce(ctx context.Context) error {
	if err := qmp.IgnoreRefusal(p.QEMU.AnnounceSelf(ctx)); err != nil {
		return err
	}
	return qmp.IgnoreRefusal(p.QEMU.MigrateSetParameters(ctx, qmp.Parameters{TLSCreds: new(""), TLSAuthz: new("")}))
}

// prepareArrived is Arrive for a guest that may run already: an earlier agent has resumed it, or somebody else has while its memory arrived.
// It reports whether the disks that the guest has left are its replica. They are not if it has written without them.
func (p *Primary) prepareArrived(ctx context.Context, disks []ft.DiskSpec, l protect.Link, step receiveStep, replicated bool) (bool, error) {
	if step == stepComplete {
		return p.writesTo(ctx, l)
	}
	runs := step == stepPauseFirst
	if runs {
		if err := p.QEMU.Stop(ctx); err != nil {
			return false, err
		}
	}
	wrote, err := guestWrote(ctx, p.QEMU)
	if err == nil && wrote && replicated {
		replicated, err = p.writesTo(ctx, l)
	}
	if err == nil {
		err = p.Arrive(ctx, disks, l, replicated)
	}
	if err != nil && (runs || wrote) { // clients may have heard it, so it must not go back to its old host
		return false, undecided(err, p.QEMU.Resume(ctx))
	}
	return replicated, err
}

// writesTo reports whether each write of the guest goes to the replica of a link.
func (p *Primary) writesTo(ctx context.Context, l protect.Link) (bool, error) {
	current, _, err := p.replicas(ctx, l.Disks)
	return slices.Contains(current, l.Generation), err
}
