package worker

import (
	"context"
	"reflect"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

// The Pool is the one place in the agent that lists the guests. It caches libvirt's last description of each guest in that guest's
// worker, so that other code can read it without waiting for libvirt.

// listTimeout limits the wait for libvirt's list, or for its description of one guest.
const listTimeout = 3 * time.Second

// Listing is libvirt's description of all guests of a host. It is shared, so readers must not modify it.
type Listing struct {
	At     time.Time // when libvirt was asked; zero if it has not answered yet
	Guests []ft.Guest
	// UndescribedUUIDs has the UUIDs of the guests that exist, but that libvirt could not describe.
	UndescribedUUIDs []string
}

// List asks libvirt for all guests, and passes the descriptions on to their workers. After an error the workers keep their last
// descriptions.
func (p *Pool) List(ctx context.Context) (l Listing, err error) {
	ctx, cancel := clock.WithTimeout(ctx, listTimeout)
	defer cancel()
	l.At = clock.Now(ctx)
	if l.Guests, l.UndescribedUUIDs, err = p.libvirt.Inventory(ctx); err != nil {
		return Listing{}, err
	}
	for i := range l.Guests {
		l.Guests[i] = p.withSignal(l.Guests[i])
	}
	defer p.wake.Raise()
	p.mu.Lock()
	defer p.mu.Unlock()
	exists := make(map[string]bool, len(l.Guests))
	for _, uuid := range l.UndescribedUUIDs {
		exists[uuid] = true
	}
	for i, g := range l.Guests {
		exists[g.UUID] = true
		l.Guests[i] = p.of(g.UUID).storeDescription(l.At, g)
	}
	for uuid, w := range p.workers {
		if !exists[uuid] {
			// the zero Guest means that the guest is gone
			w.storeDescription(l.At, ft.Guest{})
		}
	}
	if !l.At.Before(p.newest.At) {
		p.newest = l
	}
	return l, nil
}

// Read asks libvirt for one guest, and passes the description on to its worker.
func (p *Pool) Read(ctx context.Context, uuid string) (ft.Guest, error) {
	ctx, cancel := clock.WithTimeout(ctx, listTimeout)
	defer cancel()
	askedAt := clock.Now(ctx)
	g, err := p.libvirt.Guest(ctx, uuid)
	if err != nil {
		return g, err
	}
	g = p.withSignal(g)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of(uuid).storeDescription(askedAt, g), nil
}

// storeDescription stores libvirt's description of the guest, unless the worker already has a newer one. It returns g, marked as
// crashed if libvirt has forgotten a crash. The caller holds Pool.mu.
func (w *worker) storeDescription(askedAt time.Time, g ft.Guest) ft.Guest {
	isNewest := !askedAt.Before(w.describedAt)
	if isNewest {
		w.breakdown = w.breakdown.after(g)
	}
	g = w.withCrash(g)
	if isNewest {
		if !reflect.DeepEqual(g, w.guest) {
			w.changes++
		}
		w.guest = g
		w.describedAt = askedAt
		w.end = w.end.after(g)
	}
	return g
}

// Guest returns libvirt's last description of a guest. It returns the zero value if there is none yet, or if the guest is gone.
// It does not block.
func (p *Pool) Guest(uuid string) ft.Guest {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.workers[uuid]; w != nil {
		return w.guest
	}
	return ft.Guest{}
}

// Newest returns the newest listing. It does not block.
func (p *Pool) Newest() Listing {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.newest
}

// Changed is called for each event of libvirt, and causes an immediate listing. edited is the UUID of a guest whose devices or
// definition have changed, or empty. It does not block.
func (p *Pool) Changed(edited string) {
	defer p.wake.Raise()
	if edited != "" {
		p.RecordChange(edited)
		p.hurry(edited, func(r Routine) bool { return r.AfterEdits })
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.eventPending = true
}

// OnEvent registers a function that is called with each listing that follows an event. The function must not block. OnEvent
// must be called before Run.
func (p *Pool) OnEvent(handler func(context.Context, Listing)) {
	p.eventHandlers = append(p.eventHandlers, handler)
}
