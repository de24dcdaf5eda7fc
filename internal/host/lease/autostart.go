package lease

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/worker"
)

// libvirt's own autostart is off for protected guests, because the guest may have been failed over while this host was down.
// This file replaces it. At the end of each check, it starts the guests that are due, once the leader confirms that this host
// still has their current data (is their "primary host"). Before a guest runs, its secondaries are attached to it, or else
// marked as outdated, because they would miss its writes. Every start goes through package gate.

// autostart starts the primaries that this host should start automatically, for example after a boot. It starts one at a time,
// and only when the leader does not tell the guest to wait. startable has the UUIDs of the guests that this check may start.
func (e *Enforcer) autostart(ctx context.Context, all worker.Listing, startable map[string]bool, deadline time.Time) {
	e.RecordRunning(all.Guests)
	e.followRuns(all)
	if err := e.o.Boot.observe(all.Guests, all.UndescribedUUIDs); err != nil {
		e.o.Log.Warn().Err(err).Msg("could not record which guests were started since this host booted: they may be started again")
	}
	for _, g := range all.Guests {
		why := e.whyStart(g)
		if !startable[g.UUID] || why == noStart || e.shutsDown() {
			continue
		}
		if e.o.Workers.Has(g.UUID, worker.Unprotect) { // the removal of its protection starts it as an ordinary guest
			continue
		}
		if e.hasStaleImages(e.lastAnswer(g).Record) { // each attempt would add an entry to the ledger, and then be refused
			e.o.Log.Debug().Str("guest", g.Name).Msg("the guest is not started, because its images have been stale since a disk failed")
			continue
		}
		if waitReason := e.lastAnswer(g).NotYet; waitReason != "" {
			e.o.Log.Debug().Str("guest", g.Name).Str("why", waitReason).Msg("the guest is waiting for its turn to start")
			continue
		}
		delete(startable, g.UUID)
		if !e.beginAutostart(ctx, g, why).Await(ctx, deadline) {
			return // the next check continues with the remaining guests
		}
	}
}

// followRuns updates the run records from a listing.
func (e *Enforcer) followRuns(all worker.Listing) {
	if e.o.RunRecords == nil {
		return
	}
	var primaries []ft.Guest
	for _, g := range all.Guests {
		if !Needed(g) {
			continue
		}
		if g.Stopped != ft.StopNone { // The pause may be the agent's, and an operator may have stopped the guest after a crash.
			g = e.AsReported(g)
		}
		primaries = append(primaries, g)
	}
	e.o.RunRecords.follow(all.At, primaries, all.UndescribedUUIDs)
}

// isDue reports whether a guest is stopped, and should start because this host has booted.
//
// A guest that has lost its power is like one that has crashed, so it waits for an operator if the leader restarts no guests. It also
// waits if ftctl stop --all had begun to stop it.
func (e *Enforcer) isDue(g ft.Guest) bool {
	if e.o.Boot.due(g) {
		return true
	}
	if g.State.Active() || !Needed(g) || !e.o.RunRecords.isInterrupted(g.UUID) {
		return false
	}
	if e.keptOff(g) { // The host may have lost power before it had removed the run record.
		return false
	}
	answer := e.lastAnswer(g)
	hasAnswer := answer.Record.UUID != ""
	waitsForOperator := hasAnswer && (!answer.Automatic || answer.Record.StoppedWithAll)
	return !waitsForOperator && g.Pair.State() != ft.Diskless
}

// skipAfterBoot records that this host's boot is no longer a reason to start a guest.
func (e *Enforcer) skipAfterBoot(uuid string) {
	e.o.Boot.skip(uuid)
	e.o.RunRecords.skip(uuid)
}

// hasStaleImages reports whether the ledger says that a protected guest's disk has failed on this host. The guest's metadata may
// not show that. A failure on another host does not count, because an interrupted switchover may have brought the guest here.
func (e *Enforcer) hasStaleImages(record ft.FailoverRecord) bool {
	return record.Diskless && record.Host == e.o.Name && !record.Unprotected
}

// beginAutostart begins the task that starts a guest. If the ledger has this host as the guest's primary host, the guest is
// started paused. Any other guest gets no process until it has a lease.
func (e *Enforcer) beginAutostart(ctx context.Context, g ft.Guest, why startCause) *task {
	answer := e.lastAnswer(g)
	if e.o.Gate.IsPrimaryHost(g.UUID, answer) {
		onPrimaryHost := func(ctx context.Context) error { return e.startOnPrimaryHost(ctx, g, answer) }
		return e.startPaused(ctx, g, why, onPrimaryHost)
	}
	underLease := func(ctx context.Context) error { return e.startUnderLease(ctx, g, answer) }
	return e.startTask(ctx, g.UUID, func(ctx context.Context) outcome {
		if err := e.attemptStart(ctx, g, underLease); err != nil {
			e.o.Log.Warn().Err(err).Str("guest", g.Name).Str("why", string(why)).Msg("the guest has not been started yet")
		}
		return nothingToStart
	})
}

// lastAnswer returns the leader's last answer about a stopped guest. It returns the zero value for a guest that has never had a
// secondary, because the leader is not asked about such a guest.
func (e *Enforcer) lastAnswer(g ft.Guest) (a wire.LeaseAnswer) {
	if Needed(g) {
		e.with(g.UUID, func(p *primary) { a = p.answerWhileStopped })
	}
	return a
}

func (e *Enforcer) shutsDown() bool { return e.o.ShutsDown != nil && e.o.ShutsDown() }

// RecordRunning stores which primaries are running while this host shuts down, so that they are started again after the next
// boot.
func (e *Enforcer) RecordRunning(guests []ft.Guest) {
	if err := e.o.Boot.recordRunning(guests, e.shutsDown()); err != nil {
		e.o.Log.Warn().Err(err).Msg("could not record which guests were running at this host's shutdown: only those with autostart will start again")
	}
}

// StoppedByShutdown returns the UUIDs of the guests that RecordRunning has stored for this host's current shutdown.
func (e *Enforcer) StoppedByShutdown() []string { return e.o.Boot.stoppedByShutdown() }

// errNoLease means that the leader has refused the lease for a start.
var errNoLease = errors.New("it is running on another host, or is about to")

// startOnPrimaryHost starts a guest paused on its primary host. answer is the leader's last answer about the guest.
//
// Even a paused process must not open shared disks while a failover opens them on another host. A guest with shared disks
// therefore obtains a lease first, which stops every failover that was decided earlier. A later failover requires this host to
// be powered off again.
func (e *Enforcer) startOnPrimaryHost(ctx context.Context, g ft.Guest, answer wire.LeaseAnswer) error {
	if err := e.checkStart(ctx, g); err != nil {
		return err
	}
	if len(g.Pair.Replication.Shared) == 0 {
		return e.o.Gate.StartPaused(ctx, e.o.Host, g, gate.OnPrimaryHost(answer))
	}
	if answer.Fenced {
		return errors.New("the cluster state still lists this host as powered off")
	}
	granted, err := e.ask(ctx, e.request(g.UUID, *g.Pair, ActionRequest))
	if err != nil {
		return err
	}
	return e.o.Gate.StartPaused(ctx, e.o.Host, g, gate.Leased(granted))
}

// startUnderLease handles a guest that cannot be started paused yet. It asks the leader to record this host as the guest's
// primary host, after which the next check starts the guest paused.
//
// If the ledger keeps no record of the guest, it instead has the secondaries outdated and starts the guest at once.
func (e *Enforcer) startUnderLease(ctx context.Context, g ft.Guest, lastAnswer wire.LeaseAnswer) error {
	if err := e.checkStart(ctx, g); err != nil {
		return err
	}
	if Needed(g) { // The leader is not asked about a guest that has never had a secondary.
		if lastAnswer.Record.FailoverInProgress() {
			return errNoLease
		}
		a, err := e.ask(ctx, e.request(g.UUID, *g.Pair, ActionRequest))
		switch {
		// without an error, the next check starts the guest paused
		case err != nil, e.o.Gate.IsPrimaryHost(g.UUID, a):
			return err
		case a.Decision != ft.LeaseGranted:
			return errNoLease
		}
	}
	permit, err := e.leaveSecondaries(ctx, g)
	if err != nil {
		return err
	}
	if err := e.o.Gate.Start(ctx, e.o.Host, g, permit); err != nil {
		return err
	}
	e.o.Log.Info().Str("guest", g.Name).Msg("the guest was started after the host's boot")
	e.o.Report()
	return nil
}

// checkStart returns an error if a guest should be failed over instead of being started here. That is so if a COLO secondary
// still has the guest's memory from the moment when this host was lost, or if the local images must not be used.
func (e *Enforcer) checkStart(ctx context.Context, g ft.Guest) error {
	if lockStep(g) && e.secondaryReady(ctx, g.Pair.Replication.Peer.Host, g.UUID) {
		return errors.New("its replica can take over; see ftctl failover")
	}
	return e.o.Gate.CheckImages(g)
}

// leaveSecondaries records, in the ledger and then in the metadata, that a guest which is about to boot has no secondary. It
// returns the permit for the start.
func (e *Enforcer) leaveSecondaries(ctx context.Context, g ft.Guest) (gate.Permit, error) {
	permit, err := e.leaseToStart(ctx, g)
	if err != nil {
		return permit, err
	}
	return permit, e.o.Host.Write(ctx, g, ft.Reboot{})
}

// secondaryReady reports whether the guest's secondary on the given host is in lock-step and can take over.
func (e *Enforcer) secondaryReady(ctx context.Context, at ft.HostID, uuid string) bool {
	if at == "" {
		return false
	}
	g, err := e.o.Peer(ctx, at, uuid)
	return err == nil && g.Pair != nil && ft.StateOf(ft.Ruling{}, *g.Pair, g.Observed(at, time.Time{})) == ft.ReplicaInSync
}

// leaseToStart asks the leader to confirm that a stopped primary does not run elsewhere, and to outdate its secondaries. A
// guest that has never had a secondary may start even if no leader answers, but a leader's refusal applies to it too.
func (e *Enforcer) leaseToStart(ctx context.Context, g ft.Guest) (gate.Permit, error) {
	meta, err := g.Pair.Apply(ft.Reboot{})
	if err != nil {
		return gate.Permit{}, err
	}
	q := e.request(g.UUID, meta, ActionDrop)
	q.Down = true
	a, err := e.ask(ctx, q)
	switch answered := err == nil; {
	case !answered && meta.Replication.Generation == 0: // generation 0: the guest has never had a secondary
		return gate.OnlyCopy(), nil
	case !answered:
		return gate.Permit{}, err
	case a.Decision != ft.LeaseGranted:
		return gate.Permit{}, errNoLease
	}
	// Remember that the secondaries are outdated. Otherwise the running guest would depend on the leader for one more request.
	e.with(g.UUID, func(p *primary) { p.outdatedUpTo = max(p.outdatedUpTo, q.Instance.Generation) })
	return gate.Leased(a), nil
}
