package host

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/syncrep"
	"ftagent/internal/host/worker"
)

// A lease is a primary's time-limited right to run, which ends before another host may take the guest over. A replica is
// "required" while the guest's writes wait for it, and its generation is the number that identifies it. This file connects the
// two components that manage leases and required replicas to the rest of the host.

// buildLeases builds the replica monitor, which decides when a primary may write without a replica, and the lease enforcer,
// which decides whether a primary may run.
func (h *Host) buildLeases() error {
	o := h.o
	boot, err := lease.OpenBoot(o.Files.Data, o.Files.BootID)
	if err != nil {
		return err
	}
	if h.runRecords, err = lease.OpenRunRecords(boot, h.log("lease")); err != nil {
		return err
	}
	h.replicaMonitor = syncrep.New(tapped(h, syncrep.Options{
		Host: o.Name, Relay: o.Relay, Tolerance: o.Settings.Tolerance, Store: o.Files.Data, CopyStates: h.gate.CopyStates, Reopen: h.reopen, Log: h.log("latch"),
		Ask: o.Leader.Ask, Detour: o.Leader.AskThroughOthers, Term: o.Leader.Highest, OnChange: o.Leader.ReportSoon,
		OnBypass:    func(uuid string) { h.leases.Wake(uuid) },
		OutdateSelf: o.Peers.OutdateSecondary, Heartbeat: o.Peers.Heartbeat, Promise: o.Peers.Promise,
	}))
	h.leases = lease.NewEnforcer(tapped(h, lease.Options{
		TrackStart: func(ctx context.Context, g ft.Guest) { h.mirror.TrackStart(ctx, g) }, // The driver is built after the enforcer.

		Name: o.Name, Host: leaseHost{h}, Workers: h.workers, NoLibvirt: o.NoLibvirt, ReplicaMonitor: h.replicaMonitor, FenceAfter: o.Settings.FenceAfter, Log: h.log("lease"),
		Store: o.Files.Run, LastContact: o.Files.LastContact, Boot: boot, RunRecords: h.runRecords, Gate: h.gate, ShutsDown: o.Local.IsShuttingDown,
		Ask: o.Leader.Ask, Report: o.Leader.ReportSoon, Peer: o.Peers.Guest,
		KeepReplicas: func(ctx context.Context, uuid string, pause func(context.Context)) error {
			return h.mirror.KeepReplicas(ctx, uuid, pause) // The driver is built after the enforcer.
		},
	}))
	h.addPart("latch", h.replicaMonitor.Run)
	h.addPart("lease", h.leases.Run)
	h.addPart("run records", h.runRecords.Run)
	h.workers.OnEvent(h.leases.NoticeStarts)
	return nil
}

// reopen asks the host of a required replica to prepare the replica for a new connection from the relay.
func (h *Host) reopen(ctx context.Context, uuid string, generation int) error {
	driver, err := driverFor[protect.Replicator](h, uuid)
	if err != nil {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: err.Error()} // temporary, because libvirt may not have listed the guest yet
	}
	return driver.Reopen(ctx, uuid, generation)
}

// Promise tells the host of a guest how long that host may be unreachable before this host takes the guest over.
func (h *Host) Promise(context.Context, ft.HostID, wire.PromiseRequest) (wire.Promise, error) {
	if h.promises == nil {
		return wire.Promise{}, nil
	}
	return wire.Promise{Tolerance: h.promises.Current()}, nil
}

// leaseHost implements lease.Host, through which the lease enforcer inspects, starts, pauses and resumes this host's guests.
type leaseHost struct{ *Host }

func (h leaseHost) List(ctx context.Context) (worker.Listing, error) { return h.workers.List(ctx) }

func (h leaseHost) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	return h.workers.Read(ctx, uuid)
}

func (h leaseHost) Start(ctx context.Context, uuid string) error { return h.o.Libvirt.Start(ctx, uuid) }

func (h leaseHost) StartPaused(ctx context.Context, uuid string) error {
	if h.workers.Guest(uuid).Lingers {
		return errLingers
	}
	return h.o.Libvirt.StartPaused(ctx, uuid)
}

func (h leaseHost) Pause(ctx context.Context, uuid string) error {
	protect.RecordPause(ctx, h.workers, uuid)
	return h.engine.PausePrimary(ctx, uuid)
}

func (h leaseHost) Resume(ctx context.Context, uuid string) error {
	err := h.engine.ResumePrimary(ctx, uuid)
	if err == nil {
		protect.RecordResume(ctx, h.workers, uuid)
	}
	return err
}

func (h leaseHost) Restore(ctx context.Context, uuid string) error {
	return h.engine.UndoAgentPause(ctx, uuid)
}

func (h leaseHost) Answers(ctx context.Context, uuid string) bool { return h.engine.Answers(ctx, uuid) }

func (h leaseHost) Destroy(ctx context.Context, uuid string) error {
	if h.workers.Guest(uuid).Lingers {
		<-ctx.Done() // The enforcer logs each failure and tries again at once.
		return errLingers
	}
	return protect.Retire(ctx, h.o.Libvirt, uuid)
}

func (h leaseHost) Outdated(uuid string, generation int) { h.engine.Outdate(uuid, generation) }

func (h leaseHost) Health(uuid string) (ft.ReplicationHealth, bool) { return h.engine.Health(uuid) }

func (h leaseHost) Write(ctx context.Context, g ft.Guest, e ft.ReplicationEvent) error {
	return h.workers.Do(ctx, g.UUID, worker.Lease, func(ctx context.Context) error {
		if _, retires := e.(ft.Retire); retires {
			h.mirror.RecordOwnChanges(ctx, g)
		}
		return h.store().UpdateEvenIfStopped(ctx, g, e)
	})
}
