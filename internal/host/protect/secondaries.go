package protect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/worker"
)

// SecondariesOptions configures Secondaries. Every field except Log is required, unless its comment says that it may be nil.
type SecondariesOptions struct {
	Host       ft.HostID
	Hypervisor Hypervisor
	Address    string // the IP address on which this host's secondaries listen
	Bridge     string // the isolated bridge, which keeps secondaries off the guests' networks
	Drivers    Drivers
	Workers    *worker.Pool
	Gate       gate.Gate
	// PortFirst and PortLast are the inclusive bounds of the range of ports for secondaries.
	PortFirst, PortLast int
	// ReplicaPool is the storage pool for images that have no better place on this host. It may be empty.
	ReplicaPool string
	// CanListen reports whether a port is free.
	CanListen func(ctx context.Context, address string, port int) bool
	// Space refuses an order if this host does not have the capacity for the order's new secondary. If it is nil, capacity is
	// not checked.
	Space func(ctx context.Context, o ft.Order) error
	// Record asks the leader what the ledger (the cluster state) says about the failovers of the guest to which the secondary s
	// belongs. If it is nil, the ledger is not consulted.
	Record func(ctx context.Context, s ft.LeaseHolder) (ft.FailoverRecord, error)
	// Promised returns the longest time that this host may have promised to wait for an unreachable primary. A takeover must
	// wait that long. If it is nil, this host promises nothing beyond the default.
	Promised func(now time.Time) ft.Tolerance
	// Kept is called for each image that is not deleted with its secondary, because it has snapshots or was not mirrored, and
	// for each unused image that is in the way of a new secondary. It may be nil.
	Kept func(image string)
	// StatAtShutdown returns an image of the copy g according to its shutdown record, or the zero value. It may be nil.
	StatAtShutdown func(g ft.Guest, image string) ft.FileStat
	Log            zerolog.Logger
}

// Secondaries creates, removes, outdates and promotes the secondaries on this host. A secondary is the copy of a protected
// guest that can be promoted to replace its primary, unless it has been marked as outdated. Every call can be repeated, even
// after a restart of the agent, because libvirt's metadata and QEMU's state show how far the previous call got.
type Secondaries struct {
	SecondariesOptions
	ports portBook
	paths pathBook
}

// SecondaryTimeout limits one operation on a secondary. The operation continues if its caller stops waiting, so that nothing is
// left half-done.
const SecondaryTimeout = 3 * time.Minute

// NewSecondaries validates the options and returns a Secondaries. It starts nothing.
func NewSecondaries(o SecondariesOptions) (*Secondaries, error) {
	var errs []error
	hasDependencies := o.Hypervisor != nil && o.Drivers != nil && o.Workers != nil
	if o.Host == "" || !hasDependencies {
		errs = append(errs, errors.New("host, hypervisor, drivers and workers are needed"))
	}
	if net.ParseIP(o.Address) == nil {
		errs = append(errs, fmt.Errorf("address: %q is not an IP address; set replication.address", o.Address))
	}
	if o.Bridge == "" || o.PortFirst <= 0 || o.PortLast < o.PortFirst+3 {
		errs = append(errs, errors.New("bridge and four ports are needed"))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("secondaries options: %w", err)
	}
	o.Hypervisor = withLease(o.Hypervisor, Lease{}) // Without a lease, nothing can make a secondary serve (see Leased).
	return &Secondaries{SecondariesOptions: o}, nil
}

// Locked calls work with exclusive access to a secondary. Once work has begun, it may run for up to SecondaryTimeout even if
// ctx is cancelled. Locked refuses immediately if the guest is a primary that an order is working on (see Serving).
func (h *Secondaries) Locked(ctx context.Context, uuid string, work func(context.Context) error) error {
	if g, serving := h.Serving(ctx, uuid); serving {
		// refuses, because g is not a secondary
		_, err := SecondaryMetadata(h.Host, g.Pair.Name, g)
		return err
	}
	return h.runToCompletion(ctx, uuid, worker.Replica, work)
}

// runToCompletion calls work with exclusive access to a guest, at the priority of kind. work gets a context that ignores the cancellation of
// ctx and expires after SecondaryTimeout.
func (h *Secondaries) runToCompletion(ctx context.Context, uuid string, kind worker.Kind, work func(context.Context) error) error {
	return h.Workers.Do(ctx, uuid, kind, func(ctx context.Context) error {
		ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), SecondaryTimeout)
		defer cancel()
		return work(ctx)
	})
}

// Serving returns the guest and true if the guest is a primary that an order or an unprotect is working on. A delayed request
// that mistakes this guest for a secondary must not queue behind that work, which can take hours or may itself be waiting for
// the requesting host.
func (h *Secondaries) Serving(ctx context.Context, uuid string) (g ft.Guest, serving bool) {
	if !h.Workers.Has(uuid, worker.Order, worker.Unprotect) || h.Workers.Has(uuid, worker.Replica, worker.Promotion) {
		return g, false
	}
	g, err := h.Hypervisor.Guest(ctx, uuid)
	return g, err == nil && g.Pair != nil && g.Pair.Role == ft.RolePrimary
}

// Inspect returns a guest and, if it is active, the state of its QEMU. found is false, without an error, if the guest does not
// exist.
func (h *Secondaries) Inspect(ctx context.Context, uuid string) (g ft.Guest, st State, found bool, err error) {
	g, err = h.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		if h.Hypervisor.IsNoGuest(err) {
			err = nil
		}
		return g, st, false, err
	}
	if !g.State.Active() {
		return g, st, true, nil
	}
	err = h.WithMonitor(ctx, uuid, func(m Monitor) (err error) {
		st, err = QueryState(ctx, m)
		return err
	})
	return g, st, true, err
}

// WithMonitor calls do with a temporary session to a secondary's QEMU. The session has no lease, so it cannot resume the guest.
func (h *Secondaries) WithMonitor(ctx context.Context, uuid string, do func(Monitor) error) error {
	return h.WithLease(ctx, Lease{}, uuid, do)
}

// WithLease is like WithMonitor, but the session may resume the guest while the lease is held.
func (h *Secondaries) WithLease(ctx context.Context, lease Lease, uuid string, do func(Monitor) error) error {
	s, err := h.Leased(lease).OpenSession(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	return do(s)
}

// RunningDefinition returns the parsed definition that a secondary is running with.
func (h *Secondaries) RunningDefinition(ctx context.Context, uuid string) (Definition, error) {
	doc, err := h.Hypervisor.RunningXML(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return h.Hypervisor.ReadSpec(doc)
}

// Bootable adapts a guest's original definition so that the guest can start on this host from the images of its secondary.
func (h *Secondaries) Bootable(ctx context.Context, uuid string, original wire.OriginalDomain) (wire.OriginalDomain, error) {
	hv := h.Hypervisor
	localDoc, err := hv.RunningXML(ctx, uuid)
	if err == nil {
		original.Definition, err = hv.WithImagesOf(original.Definition, localDoc)
	}
	if err == nil {
		original.Definition, _, err = hv.WithoutMedia(original.Definition)
	}
	if err != nil {
		return original, err
	}
	adaptation, err := hv.Adapted(ctx, uuid, original.Definition)
	original.Definition = adaptation.Definition
	return original, err
}
