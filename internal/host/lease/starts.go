package lease

import (
	"context"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// This file catches a mirrored guest that is started outside the agent, as with virsh start. Its new process is not connected
// to the relay, so its replica must be attached, or marked as outdated, before the guest writes. Otherwise a failover
// would silently lose those writes.
//
// The Enforcer's next regular check could come too late, because it may be waiting for a leader. So libvirt's start event makes
// the guest's guard goroutine (see guard.go) pause it, before its firmware has reached a disk.

// NoticeStarts is called with the listing that follows an event of libvirt. It tells the guard to pause each guest that was
// started while its replica may take over. The checks then attach or outdate the replica, and the guard resumes the guest.
// NoticeStarts does not block.
func (e *Enforcer) NoticeStarts(ctx context.Context, all worker.Listing) {
	if e.o.RunRecords != nil {
		e.followRuns(all)
		e.o.RunRecords.changed.Raise() // The hook has emptied the record of a guest that has crashed.
	}
	for _, g := range all.Guests {
		if unreplicated, _ := e.runsUnreplicated(ctx, g); unreplicated {
			e.with(g.UUID, func(p *primary) {
				p.newProcess = &g
				p.wakeGuard.Raise()
			})
		}
	}
}

// runsUnreplicated reports whether a guest, as g newly describes it, runs without writing to a replica that may take over.
// certain is true if the process that had the replica was seen to end. Otherwise the result is based on the relay's last
// answer, which may be older than the metadata.
//
// If g has no process, runsUnreplicated records the end of that process.
func (e *Enforcer) runsUnreplicated(ctx context.Context, g ft.Guest) (unreplicated, certain bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.primaries[g.UUID]
	if !usesRelay(g) || p == nil || !p.guarded { // no check has seen the guest yet
		return false, false
	}
	o := e.observation(clock.Now(ctx), g.UUID, p)
	o.Guest.Pair = g.Pair
	if !g.State.Active() {
		p.recordEnd(o)
	}
	return g.State == ft.GuestRunning && p.basis(o) == basisNone, p.restartedWithoutReplica(o)
}

// pauseNewProcess pauses a guest that NoticeStarts has found, if it still runs without its replica. When in doubt, it first
// asks the relay and QEMU again.
func (e *Enforcer) pauseNewProcess(ctx context.Context, uuid string) {
	var found *ft.Guest
	e.with(uuid, func(p *primary) { found, p.newProcess = p.newProcess, nil })
	if found == nil {
		return
	}
	g := *found
	if unreplicated, certain := e.runsUnreplicated(ctx, g); !unreplicated || !certain {
		e.o.ReplicaMonitor.PollRelay(ctx)
		if unreplicated, _ := e.runsUnreplicated(ctx, g); !unreplicated || !e.qemuAnswers(ctx, uuid) {
			return
		}
	}
	e.with(g.UUID, func(p *primary) { p.listed, p.startedAt = g, clock.Now(ctx) })
	e.pauseAsLapsed(ctx, g.UUID, zerolog.InfoLevel, pausedAtStart)
	e.checkNow.Raise()
}
