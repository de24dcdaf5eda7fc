package host

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
)

// This file detects mirrored guests that hang, and terminates the process of a guest that has broken down (see ft.Breakdown) if
// the leader permits it. The guest is then reported as crashed, and the leader fails it over.
//
// A hang is detected in only one way: QEMU's monitor does not answer. A disk that hangs is turned into that case by a command that
// waits for the disk (see protect/mirror/stalleddisks.go).

const (
	// hungAfter is how long a guest's QEMU must fail to answer before the guest counts as hung.
	hungAfter = 2 * time.Minute
	// hangCheckEvery is the interval between two checks. A check costs nothing while QEMU answers.
	hangCheckEvery = 2 * time.Second
	// hangCheckGapMax is the longest time between two checks that still count as consecutive. After a longer gap, as when libvirt
	// or the agent was frozen, QEMU may have answered in between.
	hangCheckGapMax = 20 * time.Second
)

// errLingers is the error for starting or destroying a guest whose killed process cannot exit. libvirt would report a start as
// successful, and would block all its clients during each further attempt to destroy the process.
var errLingers = errors.New("its QEMU was killed, but is still waiting for a disk")

// stall describes the consecutive checks that have found a guest's QEMU unresponsive in the same way.
type stall struct {
	kind            ft.Breakdown // kind is the breakdown that the stall becomes after hungAfter.
	firstAt, lastAt time.Time
}

// breakdowns returns the worker routine that handles the guests that have broken down.
func (h *Host) breakdowns() worker.Routine {
	wanted := func(g ft.Guest) bool {
		isMirrored := isProtectedPrimary(g) && g.Pair.Mechanism.Has(ft.DiskReplica)
		return isMirrored && g.State.HasProcess() && !g.Lingers
	}
	return worker.Routine{Name: "breakdown", Wanted: wanted, Do: h.checkBreakdown}
}

// checkBreakdown records whether a guest hangs, and terminates its process if it has broken down and the leader permits that.
func (h *Host) checkBreakdown(ctx context.Context, g ft.Guest) time.Duration {
	cause := g.Breakdown
	if cause != ft.BreakdownIOError {
		cause = h.hangOf(ctx, g)
	}
	if cause == ft.BreakdownNone && clock.Now(ctx).Before(h.gate.CopyStates.Of(g.UUID).Down.ExitsBy) {
		return hangCheckEvery // libvirt may still be destroying the process for the previous agent.
	}
	// Only a change is recorded, so that an I/O error that the driver has just recorded is not overwritten.
	if cause != g.Breakdown && h.workers.SetBreakdown(g.UUID, cause) {
		h.o.Leader.ReportSoon()
	}
	if cause == ft.BreakdownNone || cause == ft.BreakdownHangInJob {
		return hangCheckEvery
	}
	answer, err := h.askAbout(ctx, ft.LeaseHolder{Pair: g.Pair.Name, UUID: g.UUID, Host: h.o.Name, Generation: g.Pair.Replication.Generation})
	if err == nil && answer.Terminate {
		h.terminate(ctx, g, cause)
	}
	return hangCheckEvery
}

// hangOf returns the kind of hang that all checks of the last hungAfter have found, or ft.BreakdownNone.
func (h *Host) hangOf(ctx context.Context, g ft.Guest) ft.Breakdown {
	current, now := worker.Recall[stall](h.workers, g.UUID), clock.Now(ctx)
	kind := h.stallKind(ctx, g)
	if kind != current.kind || now.Sub(current.lastAt) > hangCheckGapMax {
		current = stall{kind: kind, firstAt: now}
	}
	current.lastAt = now
	worker.Remember(h.workers, g.UUID, current)
	if now.Sub(current.firstAt) < hungAfter {
		return ft.BreakdownNone
	}
	return kind
}

// stallKind returns the breakdown that a guest has if its QEMU continues not to answer. It returns ft.BreakdownNone if QEMU answers,
// if the relay, a switchover's last copy or the guest's owner explains its silence, or if libvirt does not answer either.
func (h *Host) stallKind(ctx context.Context, g ft.Guest) ft.Breakdown {
	if health, _ := h.engine.Health(g.UUID); !health.Hangs {
		return ft.BreakdownNone
	}
	pausedByOwner := h.leases.AsReported(g).Stopped != ft.StopNone
	if pausedByOwner || h.mirror.MayBeSendingMemory(clock.Now(ctx), g.UUID) {
		return ft.BreakdownNone
	}
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	if h.mirror.MayWaitForRelay(ctx, g) {
		return ft.BreakdownNone
	}
	switch waits, inJob, err := h.o.Libvirt.WaitsForQEMU(ctx, g.UUID); {
	case err != nil || !waits:
		return ft.BreakdownNone
	case inJob:
		return ft.BreakdownHangInJob
	}
	return ft.BreakdownHang
}

// terminate destroys the process of a guest that has broken down. If the process was killed but cannot exit, it records that.
func (h *Host) terminate(ctx context.Context, g ft.Guest, cause ft.Breakdown) {
	log := h.log("protect").With().Str("guest", g.Name).Str("why", cause.Text(h.o.Name)).Logger()
	log.Error().Msg("terminating the guest's QEMU, so that the guest can be started from its replica")
	defer h.o.Leader.ReportSoon()
	h.gate.CopyStates.BeginTermination(clock.Now(ctx), g.UUID, cause)
	h.workers.SetTermination(g.UUID, worker.Terminating)
	err := h.o.Libvirt.Destroy(ctx, g.UUID)
	switch {
	case err == nil:
	case h.mirror.HasStoppedRunning(ctx, g.UUID):
		log.Error().Err(err).Msg("the guest's QEMU was killed, but cannot exit until its disk responds")
		h.workers.SetTermination(g.UUID, worker.Lingering)
	default:
		log.Warn().Err(err).Msg("the guest's QEMU could not be terminated: trying again")
	}
}

// recallTerminations tells the workers which guests the previous agent has killed. Otherwise these would count as stopped by an
// operator, and stay down.
func (h *Host) recallTerminations() {
	for uuid, cause := range h.gate.CopyStates.Terminations() {
		h.workers.SetBreakdown(uuid, cause)
		h.workers.SetTermination(uuid, worker.Terminating)
	}
}
