package protect

import (
	"context"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
)

// Probe is the mechanism-specific part of watching one primary or secondary (an "instance"). It collects observations, judges
// the instance's health, and makes the changes that follow from it. The observer (observer.go) calls all methods except Forget,
// from one goroutine.
//
// A secondary is "outdated" once the ledger (the cluster state) says that no failover may use it. Its primary may then "drop"
// it, and run standalone.
type Probe interface {
	// Forget is called when the instance is gone. It is not called if only the agent exits.
	Forget()

	// The following methods collect observations.

	// Opened is called when a session with QEMU begins. Any earlier events were missed.
	Opened(now time.Time)
	// Event handles an event from QEMU, and reports whether Poll must be called immediately.
	Event(ctx context.Context, s Session, e qmp.Event) (urgent bool)
	// Poll queries QEMU, and checks on the other instance.
	Poll(ctx context.Context, s Session) error
	// Offline is called instead of Poll while there is no session with QEMU.
	Offline(ctx context.Context)
	// Described passes libvirt's latest description of the instance to the probe.
	Described(g ft.Guest)
	// Outdated tells the probe that the ledger may have outdated the secondary. The primary must then drop the secondary, even
	// if it is healthy.
	Outdated()
	// Replaced tells the probe that the events so far concerned an earlier secondary.
	Replaced(now time.Time)

	// The following methods judge the observations.

	// Verdict returns the health of the instance.
	Verdict(now time.Time) ft.ReplicationHealth
	// MustLeave returns why a primary must drop its secondary, or an empty string if it need not. If certain is false, the
	// caller first asks the secondary's host, and keeps the secondary if that host reports it as healthy.
	MustLeave(now time.Time) (why string, certain bool)

	// The following methods change the instance. They are not called while the guest is paused because its lease has ended.

	// Reconcile is called after each Poll that found no reason to drop the secondary. It must acquire exclusive access to the
	// guest for any change.
	Reconcile(ctx context.Context, s Session)
	// Leave makes a primary run standalone, after the ledger has outdated the secondary of the link l. The caller has exclusive
	// access to the guest.
	Leave(ctx context.Context, s Session, l Link, why string) (Departure, error)
}

// Departure is the result of Probe.Leave, which is recorded in the metadata of the primary that has dropped its secondary.
type Departure struct {
	Newest int  // the highest generation (secondary number) that had objects in QEMU
	Resync bool // whether the leader should create a new secondary, even outside automatic mode
}

// Instance identifies the primary or secondary that a probe watches, and gives the probe access to the Engine.
type Instance struct {
	*Engine
	UUID  string
	Begun time.Time       // when the watch found the instance
	Found ft.PairMetadata // the instance's metadata when the watch found it
	Log   zerolog.Logger
}

// Metadata returns the instance's most recently read metadata. It returns nil if the instance has stopped, or has changed so
// that it needs a different probe.
func (h Instance) Metadata() *ft.PairMetadata { return h.metadataOf(h.Workers.Guest(h.UUID)) }

// Reload is like Metadata, but first reads the metadata from libvirt again.
func (h Instance) Reload(ctx context.Context) (*ft.PairMetadata, error) {
	g, err := h.Workers.Read(ctx, h.UUID)
	return h.metadataOf(g), err
}

// metadataOf returns the metadata of g if g is active and the current probe is still the right one for it. Otherwise it returns nil.
func (h Instance) metadataOf(g ft.Guest) *ft.PairMetadata {
	m := g.Pair
	if m == nil || m.Replication == nil || !g.State.Active() {
		return nil
	}
	if m.Mechanism != h.Found.Mechanism {
		return nil
	}
	return m
}

// Held reports whether the watch must leave the guest's secondary alone. That is the case while the guest is paused because its
// lease has ended, or while an order, switchover, command or unprotect is running or queued for the guest.
func (h Instance) Held() bool {
	return h.Leases.State(h.UUID).Paused() || h.Workers.Has(h.UUID, worker.Order, worker.Switchover, worker.Command, worker.Unprotect)
}

// OutdatedReason is the reason that is reported when a primary drops its secondary after Probe.Outdated.
const OutdatedReason = "the leader may have recorded that this replica is outdated"
