package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/host/budget"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// A replica must have the guest's current libvirt definition, or a failover would start the guest with old settings or devices.
// This file has the periodic task that sends the definition, and remembers its failures so that the guest's health can report
// them. update.go does the sending.
//
// A generation is the number of a replica. An outdated replica may be missing writes, so it must not take over.

// updates is the result of the recent attempts to send a guest's definition to its replica.
type updates struct {
	generation     int    // generation is the generation in the guest's metadata that the other fields apply to.
	failures       int    // failures counts consecutive failed attempts.
	behindReason   string // behindReason is why the replica could not be updated, or empty.
	isStalled      bool   // isStalled means that behindReason is a medium's file server. The definition may then be unchanged.
	behindCode     string // behindCode is the code of a reason in behindReason, or empty.
	outdatedReason string // outdatedReason is why the replica's host has outdated it, or empty. The guest must then drop the replica.
}

// Shortfall describes what is wrong with a replica although it receives every write. Empty fields mean that nothing is.
type Shortfall struct {
	Useless    string // Useless is why the replica must not take over. The guest then drops it and gets a new one.
	Behind     string // Behind is what the guest would be missing after a failover to the replica.
	BehindCode string // BehindCode is the code of a reason in Behind, or empty.
}

// RestartWithin limits the restart of a replica's process. It is shorter than the time for which the guest's writes may wait
// for the replica. If the writes were already waiting, less time is left.
const RestartWithin = 8 * time.Second

// followDefinition is the worker routine that sends changes of a running guest's definition to its replicas, so that they stay
// ready to take over. It also rotates the bitmaps of changes. It returns the time until its next run.
func (d *Driver) followDefinition(ctx context.Context, g ft.Guest) time.Duration {
	if clock.Sleep(ctx, protect.PollEvery) != nil { // libvirt reports a device change before it has updated the persistent definition, so wait a moment.
		return 0
	}
	err := d.updateIfChanged(ctx, g)
	if ctx.Err() != nil || err != nil && worker.Postponed(err) == nil {
		return protect.WatchEvery
	}
	if err != nil {
		d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the replica could not be updated with the guest's definition")
	}
	for _, r := range g.Pair.Replication.Replicas().Current() {
		d.RecordRefusal(g.UUID, r.Generation, err)
	}
	d.changeUpdates(g.UUID, g.Pair.Replication.Generation, func(u *updates) {
		u.failures++
		if err == nil {
			u.failures = 0
			u.behindReason, u.behindCode = "", ""
		} else if errors.As(err, new(*ft.Refusal)) || u.failures >= maxFailuresInARow {
			u.behindReason, u.behindCode = err.Error(), ft.PartsOf(err).ReasonCode
			u.isStalled = isStalled(err)
		}
	})
	if err := d.rotateIfWritten(qmp.Periodic(ctx), g.UUID); err != nil {
		d.Log.Debug().Err(err).Str("guest", g.Name).Msg("the bitmaps could not be rotated: trying again")
	}
	switch {
	case err != nil:
		return updateEvery
	case len(unsyncedDisks(g)) > 0:
		return budget.Every
	}
	return d.Workers.PollInterval(updateEvery)
}

// changeUpdates modifies the guest's update results. It first discards results that belong to another generation.
func (d *Driver) changeUpdates(uuid string, generation int, change func(*updates)) {
	memoryOf(d.Workers, uuid).updates.Change(func(u *updates) {
		if u.generation != generation {
			*u = updates{generation: generation}
		}
		change(u)
	})
}

// RecordRefusal inspects an answer from a replica's host, and reports whether that host has outdated the replica. If so, it
// arranges for the guest to drop the replica and ask for a resync.
func (d *Driver) RecordRefusal(uuid string, generation int, answer error) (outdated bool) {
	refusal, refused := errors.AsType[*ft.Refusal](answer)
	if !refused || refusal.Code != ft.RefusedOutdated {
		return false
	}
	if m := d.Workers.Guest(uuid).Pair; isRelayedPrimary(m) && m.Replication.HasSet() { // The guest has a set of several replicas: lose only this one.
		others := m.Replication.Listed().Where(func(r ft.Replica) bool { return r.Generation != generation })
		d.ReplicaMonitor.MarkLost(uuid, ft.OutdatedSet{UpTo: generation, Keep: others.Generations()}, refusal.Detail)
	} else {
		d.changeUpdates(uuid, generation, func(u *updates) { u.outdatedReason = refusal.Detail })
	}
	return true
}

// ForgetUpdates discards a guest's update results. It is called when the guest's process exits or its protection ends.
func (d *Driver) ForgetUpdates(uuid string) { memoryOf(d.Workers, uuid).updates.Forget() }

// ShortfallOf returns what is wrong with a guest's replica, based on the guest's description and the last update.
func (d *Driver) ShortfallOf(g ft.Guest) Shortfall {
	u := memoryOf(d.Workers, g.UUID).updates.Get()
	if u.generation != g.Pair.Replication.Generation {
		u = updates{}
	}
	shortfall := Shortfall{Useless: cmp.Or(staleSources(g), u.outdatedReason), Behind: u.describeLag(unsyncedDisks(g)), BehindCode: u.behindCode}
	if m := g.Pair.Replication; m.Uncompared && shortfall.Behind == "" {
		shortfall.Behind = reasons.BeingCompared.With(m.Peer.Host).String()
	}
	return shortfall
}

// describeLag describes what the guest would be missing after a failover, or returns an empty string. unsynced lists the disks
// that are not copied yet.
func (u updates) describeLag(unsynced []string) string {
	switch behind := u.behindReason; {
	case len(unsynced) > 0 && behind != "":
		return notInSync(unsynced) + "; " + behind
	case len(unsynced) > 0:
		return notInSync(unsynced)
	case behind != "" && u.isStalled:
		return "changes to its definition cannot reach its replica: " + behind
	case behind != "":
		return "its replica would start with an older definition: " + behind
	}
	return ""
}
