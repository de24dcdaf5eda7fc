package protect

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// The "watch" is the background routine that judges the health of each primary and secondary on this host from QEMU's answers
// and events. It runs one observer for each (observer.go). If a primary has lost its secondary, the watch makes it run
// standalone. The watch ignores libvirt's life cycle events, because they flap at each COLO checkpoint.
//
// A secondary is "outdated" once the ledger (the cluster state) says that no failover may use it. Its generation is a number
// that grows with each new secondary of the guest.

// watchState is the watch's state for one guest. It is stored with the guest's worker.
type watchState struct {
	observer     *observer // nil if the guest is not being watched
	health       ft.ReplicationHealth
	outdatedUpTo int // The ledger has outdated all secondaries up to this generation. It may be set before the watch begins.
}

const (
	// WatchEvery is the interval at which each primary and secondary is polled.
	WatchEvery = time.Second
	// QueryTimeout limits the wait for QEMU's answer.
	QueryTimeout = 3 * time.Second
	// VouchWithin limits the wait for the other host's report on the health of its instance.
	VouchWithin = 2 * time.Second
)

// Health returns the latest verdict on a primary or secondary on this host. It returns false if the instance is not being
// watched.
func (e *Engine) Health(uuid string) (ft.ReplicationHealth, bool) {
	w := worker.Recall[watchState](e.Workers, uuid)
	return w.health, w.observer != nil
}

// Lost is the reason why the watch has found that a primary must drop its secondary, or an empty string if it need not. It is
// stored with the guest's worker. The watch does not act while an order is running, so the order must check this value and then
// either drop the secondary or stop.
type Lost string

// Outdate records that the ledger has outdated a primary's secondaries up to the given generation. The watch then makes the
// primary drop such a secondary even if it is healthy. This completes a drop that was interrupted because the agent was stopped
// or QEMU did not answer.
func (e *Engine) Outdate(uuid string, generation int) {
	worker.Change(e.Workers, uuid, func(w *watchState) { w.outdatedUpTo = max(w.outdatedUpTo, generation) })
}

// NewPair clears the generation that Outdate has recorded, when a guest becomes the primary of a new pair. The new pair may
// number its generations from the beginning again.
func (e *Engine) NewPair(uuid string) {
	worker.Change(e.Workers, uuid, func(w *watchState) { w.outdatedUpTo = 0 })
}

// Watch returns the worker routine that watches a primary or secondary for as long as its QEMU runs.
func (e *Engine) Watch() worker.Routine {
	return worker.Routine{Name: "watch", Wanted: e.shouldWatch, Do: e.runWatch, End: e.endWatch}
}

// shouldWatch reports whether the watch should run for a guest. If the guest is already being watched, it reports whether the current
// probe still fits the guest.
func (e *Engine) shouldWatch(g ft.Guest) bool {
	if current := worker.Recall[watchState](e.Workers, g.UUID).observer; current != nil {
		return current.metadataOf(g) != nil
	}
	return g.State.Active() && e.Drivers.of(g) != nil
}

// runWatch creates an observer and a probe for a guest, and runs them until ctx is cancelled.
func (e *Engine) runWatch(ctx context.Context, g ft.Guest) time.Duration {
	o := &observer{Instance: Instance{Engine: e, UUID: g.UUID, Found: *g.Pair, Begun: clock.Now(ctx), Log: e.Log.With().Str("guest", g.Name).Logger()}}
	o.probe = e.Drivers.of(g).NewProbe(o.Instance)
	worker.Change(e.Workers, g.UUID, func(w *watchState) {
		if ctx.Err() == nil { // If ctx is cancelled, forget may already have run and would not clear this.
			w.observer = o
		}
	})
	o.run(ctx)
	worker.Remember(e.Workers, g.UUID, Lost(""))
	return 0
}

// endWatch clears the watch's state when the watch of an instance ends. A running primary that only needs a different probe keeps
// the generation that Outdate has recorded.
func (e *Engine) endWatch(uuid string) {
	g := e.Workers.Guest(uuid)
	var ended *observer
	worker.Change(e.Workers, uuid, func(w *watchState) {
		ended = w.observer
		w.observer = nil
		w.health = ft.ReplicationHealth{}
		if !g.State.Active() || g.Pair == nil || g.Pair.Role != ft.RolePrimary {
			w.outdatedUpTo = 0
		}
	})
	if ended != nil {
		ended.probe.Forget()
	}
}
