package protect

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Driver implements one mechanism of protection, such as disk mirroring or COLO. Every method must be safe to call again after
// the agent has crashed in the middle of it.
//
// The primary is the instance of a guest that runs, and a secondary is a copy on another host that can be promoted to replace
// it. A secondary's generation is a number that grows with each new secondary. An "outdated" one must never be promoted.
type Driver interface {
	// Check refuses a running guest that this mechanism cannot protect. Otherwise it returns g with the requirements for protecting
	// it, such as a restart. It does not change the guest.
	Check(ctx context.Context, hv Hypervisor, m Monitor, g ft.GuestSpec) (ft.GuestSpec, error)
	// Notes returns remarks for the operator about what protection would change for the guest. It does not change the guest.
	Notes(ctx context.Context, hv Hypervisor, g ft.GuestSpec) ([]string, error)

	// The following methods run on the primary's host.

	// Replace creates, moves or removes the secondary, as the job's order says.
	Replace(ctx context.Context, j *Job) error
	// Pause pauses the guest in such a way that nothing except Resume makes it continue.
	Pause(ctx context.Context, uuid string, s Session) error
	// Resume resumes a guest that Pause has paused. If the guest has to drop its secondaries for that, Resume returns the
	// newest generation that had objects in QEMU. Otherwise it returns 0.
	Resume(ctx context.Context, g ft.Guest, m Monitor) (newest int, err error)

	// The following methods run on the secondary's host. The caller has exclusive access to the secondary.

	// Sync reports how up to date the secondary g is. st is the state of its QEMU, if that is running.
	Sync(ctx context.Context, g ft.Guest, st State) (Sync, error)
	// Create creates a secondary unless it already exists, and returns where it listens for its primary.
	Create(ctx context.Context, c Creation) (wire.Endpoint, error)
	// Promote makes the secondary g the serving guest. It refuses if g is not the secondary that the request names.
	Promote(ctx context.Context, r wire.SecondaryRef, g ft.Guest, lease Lease) error
	// Terminate ends the process of the secondary g, and keeps its definition and images.
	Terminate(ctx context.Context, g ft.Guest) error
	// Remove deletes an outdated secondary. r is zero if the secondary is removed to make way for a new one (see
	// Secondaries.Evict).
	Remove(ctx context.Context, r wire.SecondaryRef, g ft.Guest) error

	// The following method runs on both hosts.

	// NewProbe returns a probe that watches one primary or secondary for as long as its QEMU runs.
	NewProbe(h Instance) Probe
}

// Drivers maps each mechanism to its driver on this host. The drivers depend on the Engine and the Secondaries, which in turn
// call the drivers. So the code that assembles a host passes the empty map to both, and fills it before anything runs.
type Drivers map[ft.Mechanism]Driver

// For returns the driver of a mechanism, or a refusal if there is none.
func (d Drivers) For(kind ft.Mechanism) (Driver, error) {
	if driver := d[kind]; driver != nil {
		return driver, nil
	}
	return nil, Refuse(ft.RefusedMechanism, "no driver for protection of the kind %q", kind)
}

// of returns the driver of a primary or secondary. It returns nil if g has no replication metadata, or if its mechanism has no
// driver.
func (d Drivers) of(g ft.Guest) Driver {
	if g.Pair == nil || g.Pair.Replication == nil {
		return nil
	}
	return d[g.Pair.Mechanism]
}

// Sync describes how up to date a secondary is.
type Sync uint8

// The values of Sync.
const (
	SyncStale      Sync = iota // The secondary may have been in sync once, but is not now.
	SyncIncomplete             // The secondary has never received all of its guest's state.
	SyncCurrent                // The secondary runs and, as far as its host knows, can be promoted.
)

// Creation is a request to create a secondary, together with what this host already has under the same UUID.
type Creation struct {
	Request    wire.CreateSecondary
	Definition Definition // parsed from Request.Definition
	Found      Finding
	// Existing is the secondary that was found, State is the state of its QEMU, and Sync is its driver's assessment. Existing
	// may use another mechanism than the request, unless Found is FindSame.
	Existing ft.Guest
	State    State
	Sync     Sync
}
