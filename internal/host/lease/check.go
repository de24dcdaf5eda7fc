package lease

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// Once a second, the Enforcer evaluates the leases of all primaries from one listing of libvirt. That is a "check". The
// resulting action for each guest runs as a separate task, which may outlast the check, so a guest whose libvirt calls hang
// delays no other guest. A guest that libvirt is too busy to describe is "withheld" from the listing, and keeps its state.
//
// A check also starts the guests that are due, starts and stops the guards (see guard.go), and stores a summary for the
// watchdog.

// task is the background work that a check has begun for one guest. Checks skip the guest until the task has ended, because
// libvirt's description of the guest may be stale until then.
type task struct {
	*clock.Task
	cause   startCause // why the task starts the guest; noStart if it does something else
	askedAt time.Time  // set if the task only asks the leader about a guest that has no process
	outcome outcome    // valid once the task has ended
}

// Run checks the guests until ctx ends. It pauses no guest when it returns, so that stopping the agent does not stop the
// guests.
func (e *Enforcer) Run(ctx context.Context) error {
	e.begin(ctx)
	for ctx.Err() == nil {
		began := clock.Now(ctx)
		e.check(ctx, began.Add(CheckEvery))
		e.checkNow.Wait(ctx, max(time.Millisecond, began.Add(e.checkInterval(began)).Sub(clock.Now(ctx))))
	}
	for _, uuid := range slices.Sorted(maps.Keys(e.tasks)) {
		e.tasks[uuid].Stop()
	}
	e.endGuards(nil)
	return nil
}

// check lists the guests of this host, begins the action that each one needs, and starts those that are due. It waits for the
// actions until the deadline, and leaves the slower ones running.
func (e *Enforcer) check(ctx context.Context, deadline time.Time) {
	startable := map[string]bool{} // by UUID, the stopped guests that this check may start
	e.reap(ctx, startable)
	all, err := e.o.Host.List(ctx)
	if err != nil { // if libvirt does not answer, it cannot pause a guest either
		e.mu.Lock()
		e.noLibvirt = errors.Is(err, e.o.NoLibvirt)
		e.mu.Unlock()
		return
	}
	e.o.Gate.CopyStates.Follow(all.At, all.Guests, all.UndescribedUUIDs)
	e.abandonQueries(clock.Now(ctx), all.Guests)
	e.prepare(ctx, all.Guests)
	needsLease := map[string]bool{} // by UUID, the guests whose lease and guard must be kept
	for _, uuid := range slices.Concat(all.UndescribedUUIDs, slices.Collect(maps.Keys(e.tasks))) {
		needsLease[uuid] = true
	}
	var begun []*task
	for _, g := range all.Guests {
		switch {
		// the guest is withheld, or its task from an earlier check is still running
		case needsLease[g.UUID]:
		case Needed(g) || e.hasUnnamedReplica(ctx, g):
			needsLease[g.UUID] = true
			action := e.nextAction(ctx, g, all.At)
			// A guest stays startable only if the leader's answer has arrived since the last check, and the guest is still
			// stopped.
			startable[g.UUID] = startable[g.UUID] && action == ActionCheck && !g.State.Active()
			if action != ActionNone && !startable[g.UUID] {
				t := e.startTask(ctx, g.UUID, func(ctx context.Context) outcome { return e.enforce(ctx, g, action) })
				if action == ActionCheck && !g.State.Active() {
					t.askedAt = clock.Now(ctx)
				}
				begun = append(begun, t)
			}
		case runsFromStaleDisks(g):
			begun = append(begun, e.startTask(ctx, g.UUID, func(ctx context.Context) outcome {
				e.destroyIfRevoked(ctx, g)
				return nothingToStart
			}))
		case e.lostMetadata(g) != nil:
			begun = append(begun, e.startTask(ctx, g.UUID, func(ctx context.Context) outcome {
				e.retireWithoutMetadata(ctx, g)
				return nothingToStart
			}))
		default:
			startable[g.UUID] = true
		}
	}
	e.endGuards(needsLease)
	for _, t := range begun {
		t.Await(ctx, deadline)
	}
	e.reap(ctx, startable)
	e.finishCheck(clock.Now(ctx), all, needsLease)
	e.forgetCancellations()
	e.beginOrderedStarts(ctx, all, startable)
	e.autostart(ctx, all, startable, deadline)
	e.beginRestart(ctx, all.Guests, startable)
	if len(needsLease) > 0 && e.sinceContact(ctx) > renewEvery {
		e.o.Report()
	}
}

// startTask runs work in the background as the task of a guest.
func (e *Enforcer) startTask(ctx context.Context, uuid string, work func(context.Context) outcome) *task {
	t := new(task)
	t.Task = clock.Start(ctx, func(ctx context.Context) { t.outcome = work(ctx) })
	e.tasks[uuid] = t
	return t
}

// abandonQueries stops waiting for overdue answers about stopped guests that have been started meanwhile. Such a guest would
// otherwise run without its replicas until the request has timed out.
func (e *Enforcer) abandonQueries(now time.Time, guests []ft.Guest) {
	for _, g := range guests {
		t := e.tasks[g.UUID]
		isOverdue := t != nil && !t.askedAt.IsZero() && now.Sub(t.askedAt) >= CheckEvery/2
		if isOverdue && g.State.Active() {
			t.Stop()
			delete(e.tasks, g.UUID)
		}
	}
}

// reap removes the tasks that have ended, and records in startable whether their guests may be started.
func (e *Enforcer) reap(ctx context.Context, startable map[string]bool) {
	for uuid, t := range e.tasks {
		if t.Ended().IsZero() {
			continue
		}
		t.Stop()
		delete(e.tasks, uuid)
		startable[uuid] = t.outcome == mayStart
		if t.outcome == startedPaused {
			e.fastChecksUntil = clock.Now(ctx).Add(fastCheckPeriod)
		}
	}
}

// prepare loads what a check needs besides libvirt's listing: the stored leases of guests that no check has seen yet, and the
// relay's current state.
func (e *Enforcer) prepare(ctx context.Context, guests []ft.Guest) {
	for _, g := range guests {
		if e.lastCheck.mayHaveMissed(g.UUID) { // no lock is needed, because only this goroutine writes e.lastCheck
			e.with(g.UUID, func(*primary) {}) // loads the lease that an earlier agent may have stored
		}
	}
	if slices.ContainsFunc(guests, usesRelay) {
		e.o.ReplicaMonitor.PollRelay(ctx) // otherwise a replica that has just become required would be missing
	}
}

// nextAction evaluates the lease of a primary, and returns the action to take. listedAt is when libvirt was asked for the
// description g. It also starts a guard for a guest that writes through the relay.
func (e *Enforcer) nextAction(ctx context.Context, g ft.Guest, listedAt time.Time) (action Action) {
	if usesRelay(g) && !g.State.Active() {
		e.o.ReplicaMonitor.Ended(g.UUID)
	}
	e.with(g.UUID, func(p *primary) {
		// An older description would make the pause of a new process look like an operator's.
		if !listedAt.Before(p.startedAt) {
			p.listed = g
		}
		o := e.observation(clock.Now(ctx), g.UUID, p)
		action = p.Next(o)
		e.settleStart(p, o, listedAt)
		p.guarded = p.guarded || usesRelay(g)
		p.pauseFailed = p.pauseFailed && action == ActionPause
	})
	if usesRelay(g) && e.guards[g.UUID] == nil {
		e.guards[g.UUID] = clock.Start(ctx, func(ctx context.Context) { e.runGuard(ctx, g.UUID) })
	}
	return action
}

// endGuards stops the guards of all guests that are not in needsLease.
func (e *Enforcer) endGuards(needsLease map[string]bool) {
	for _, uuid := range slices.Sorted(maps.Keys(e.guards)) {
		if !needsLease[uuid] {
			e.guards[uuid].Stop()
			delete(e.guards, uuid)
			e.with(uuid, func(p *primary) { p.guarded = false })
		}
	}
}

// hasUnnamedReplica reports whether a guest needs a lease although its metadata name no replica. That happens between attaching a
// replica and writing the metadata. The gap is normally short, so a guest that does not use the relay counts only if no leader
// is reachable, or if the guest is already paused.
func (e *Enforcer) hasUnnamedReplica(ctx context.Context, g ft.Guest) bool {
	if usesRelay(g) {
		return len(e.o.ReplicaMonitor.Status(g.UUID).Required) > 0 || g.State.Active() && e.Paused(g.UUID)
	}
	h, known := e.o.Host.Health(g.UUID)
	if !known || !writesToUnnamedReplica(g, h) {
		return false
	}
	return e.sinceContact(ctx) >= e.o.FenceAfter || e.Paused(g.UUID)
}

// finishCheck stores the result of a check for the watchdog, and forgets the guests that no longer need a lease.
//
// A guest that libvirt withholds might be running under a lease, so it counts as a running primary. The exception is that a
// complete listing has already shown every guest that can have received a lease.
func (e *Enforcer) finishCheck(now time.Time, all worker.Listing, needsLease map[string]bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(all.UndescribedUUIDs) == 0 {
		e.fullyListedAt = all.At
	}
	mayHaveUnseenPrimary := len(all.UndescribedUUIDs) > 0 && !e.fullyListedAt.After(e.contactAtLastGrant.Add(e.o.FenceAfter))
	result := checkResult{
		beganAt:          all.At,
		withheld:         all.UndescribedUUIDs,
		hasPrimaries:     mayHaveUnseenPrimary || e.isStarting(afterCrash, afterBoot, byOperator, forStalledFailover),
		needLeader:       mayHaveUnseenPrimary,
		hasUnpausedGuest: mayHaveUnseenPrimary,
	}
	for _, uuid := range slices.Sorted(maps.Keys(e.primaries)) {
		switch p := e.primaries[uuid]; {
		case !needsLease[uuid]:
			// Keep the record of the agent's pause while a replica may be about to become the primary, or the metadata are
			// lost.
			p.agentPaused = p.pauseMayBeUnlisted(all.At) || p.pausedWithoutMetadata(uuid, all)
			e.forget(uuid, p)
		case p.listed.State.Active():
			needsLeader := p.needsLeader(e.observation(now, uuid, p))
			result.hasPrimaries = true
			result.needLeader = result.needLeader || needsLeader
			isPaused := p.Paused() && p.pauseInEffect
			if p.pauseFailed || needsLeader && !isPaused {
				result.hasUnpausedGuest = true
			}
		}
	}
	e.lastCheck = result
}

// pausedWithoutMetadata reports whether a guest that has lost its metadata, as after virsh snapshot-revert, may still be paused
// by the agent. The Enforcer ends that pause once the leader has restored the metadata.
func (p *primary) pausedWithoutMetadata(uuid string, all worker.Listing) bool {
	if !p.agentPaused {
		return false
	}
	i := slices.IndexFunc(all.Guests, func(g ft.Guest) bool { return g.UUID == uuid && g.Pair == nil })
	if i < 0 {
		return false
	}
	listedBeforePause := !all.At.After(p.pausedAt)
	return listedBeforePause || all.Guests[i].State == ft.GuestPaused
}
