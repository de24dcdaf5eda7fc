package livemigrate

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Observer reports the current state of the destination.
type Observer interface {
	// FreeSpace queries libvirt for the host's resources and its guests. It does not use a cache, and does not set Directory.
	FreeSpace(ctx context.Context) (Space, error)
	// Offer returns what the host can currently provide of the things that a guest needs.
	Offer(ctx context.Context, n ft.GuestNeeds) (ft.HostOffer, error)
}

// DestinationOptions configure a Destination. All are required except Cordoned, PlanImages, DiskOvercommit, LibvirtTimeout and Log.
type DestinationOptions struct {
	Host        ft.HostID
	Observer    Observer
	Directory   Directory
	Terms       *TermGate
	Reservation wire.Reservation // returned with every reservation; has the URIs of this host's libvirt
	Dir         string           // the agent's data directory, in which reservations survive a restart
	Log         zerolog.Logger
	// Cordoned reports whether the operator has closed this host to new guests. If it is nil, the host is not cordoned.
	Cordoned func() bool
	// PlanImages chooses the paths of a replica's images. If it is nil, they are assumed to be the guest's.
	PlanImages ImagePlanner
	// DiskOvercommit is this host's overcommit factor for thin disks. See ft.Guest.Overcommitted.
	DiskOvercommit float64
	// LibvirtTimeout is the setting libvirt.timeout. It limits the total time of all queries for one request. Values below
	// checkTimeout are raised to checkTimeout.
	LibvirtTimeout time.Duration
}

// isComplete reports whether all required options are set.
func (o DestinationOptions) isComplete() bool {
	hasServices := o.Observer != nil && o.Directory != nil && o.Terms != nil
	hasNames := o.Host != "" && o.Reservation.DestURI != "" && o.Dir != ""
	return hasServices && hasNames
}

// Destination checks orders that move a guest or a replica to this host, and reserves capacity for them. The orders themselves
// are executed by other hosts.
type Destination struct {
	o DestinationOptions

	mu           sync.Mutex
	reservations Reservations
}

// NewDestination checks the options, and loads the reservations that an earlier agent has stored.
func NewDestination(o DestinationOptions) (*Destination, error) {
	if !o.isComplete() {
		return nil, errors.New("livemigrate destination options: host, observer, directory, terms, reservation and dir are needed")
	}
	if o.Cordoned == nil {
		o.Cordoned = func() bool { return false }
	}
	o.LibvirtTimeout = max(o.LibvirtTimeout, checkTimeout)
	stored, err := loadReservations(o.Dir, time.Now())
	if err != nil {
		o.Log.Warn().Err(err).Msg("the stored reservations cannot be read: guests that are migrating here may not find enough capacity, and may lose their autostart")
	}
	return &Destination{o: o, reservations: stored}, nil
}

// Reserve checks an order from the destination's side, and reserves capacity for its guest. Repeating the request renews the
// same reservation.
func (d *Destination) Reserve(ctx context.Context, r wire.ReservationRequest) (wire.Reservation, error) {
	o := r.Order
	r.Guest = r.Guest.Overcommitted(d.o.DiskOvercommit)
	if err := d.o.Terms.Admit(o.Term); err != nil {
		return wire.Reservation{}, err
	}
	if err := JudgeAtDestination(d.o.Host, r, d.o.Directory, d.o.Cordoned()); err != nil {
		return wire.Reservation{}, err
	}
	timeout := max(d.o.LibvirtTimeout, reserveTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	space, err := d.space(ctx)
	if err != nil {
		return wire.Reservation{}, ft.RefusalOn(d.o.Host, ft.RefusedHypervisor, describeFailure(err, timeout))
	}
	if err := CheckNameClash(r, space.Guests); err != nil { // the most helpful refusal comes first
		return wire.Reservation{}, err
	}
	list, shared, err := d.judgeRequest(ctx, r)
	if err != nil {
		return wire.Reservation{}, ft.RefusalOn(d.o.Host, ft.RefusedHypervisor, describeFailure(err, timeout))
	}
	if err := FirstFailure(list); err != nil {
		return wire.Reservation{}, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.reservations.Grant(time.Now(), r, space); err != nil {
		return wire.Reservation{}, err
	}
	granted := d.o.Reservation
	granted.Shared = shared
	return granted, d.reservations.store(d.o.Dir)
}

// Keep makes sure that an order still has capacity for the secondary that is about to be created here. The reservation may have
// expired, because an order waits for as long as its guest is paused. In that case the order is checked again like a new one.
func (d *Destination) Keep(ctx context.Context, o ft.Order) error {
	if d.renew(o) {
		return nil
	}
	if err := JudgeAtDestination(d.o.Host, wire.ReservationRequest{Order: o}, d.o.Directory, d.o.Cordoned()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, d.o.LibvirtTimeout)
	defer cancel()
	space, err := d.space(ctx)
	if err != nil {
		return ft.RefusalOn(d.o.Host, ft.RefusedHypervisor, describeFailure(err, d.o.LibvirtTimeout))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.reservations.Regrant(time.Now(), o, space); err != nil {
		return err
	}
	return d.reservations.store(d.o.Dir)
}

// space returns the current state of this host.
func (d *Destination) space(ctx context.Context) (Space, error) {
	space, err := d.o.Observer.FreeSpace(ctx)
	space.Directory = d.o.Directory
	return space, err
}

// renew renews the reservation of an order, and reports whether it was still valid.
func (d *Destination) renew(o ft.Order) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reservations.Keep(time.Now(), o)
}

// Release cancels a reservation that source has made. It ignores unknown reservations and those of other hosts.
func (d *Destination) Release(source ft.HostID, orderID string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.reservations.Release(source, orderID) {
		return
	}
	if err := d.reservations.store(d.o.Dir); err != nil {
		d.o.Log.Debug().Err(err).Str("order", orderID).Msg("the reservation was released, but is still stored on disk")
	}
}

// CameFrom reports whether source has a reservation for this guest here that it has not released.
func (d *Destination) CameFrom(source ft.HostID, uuid string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reservations.CameFrom(source, uuid)
}
