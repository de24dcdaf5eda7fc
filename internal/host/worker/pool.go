// Package worker serializes the work on each guest of a host.
//
// Each guest has one worker. Any change to the guest's metadata, definition or block graph needs a turn from that worker, which
// gives exclusive access to the guest. The worker also runs the guest's periodic routines, and keeps its last description from
// libvirt. Workers are independent, so a call that hangs delays only one guest. See DESIGN.md.
package worker

import (
	"context"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

// Libvirt describes the guests of a host.
type Libvirt interface {
	// Inventory describes all guests, without waiting for one that hangs. It returns the UUIDs of those that it cannot describe
	// in withheld.
	Inventory(ctx context.Context) (guests []ft.Guest, withheld []string, err error)
	Guest(ctx context.Context, uuid string) (ft.Guest, error)
}

// Pool has a worker for each guest of a host.
//
// It waits and reads the time only through package clock. It neither waits nor calls other packages while it holds mu.
type Pool struct {
	// ShutsDown reports whether this host is shutting down. It does not block, may be nil, and must be set before the pool is used.
	ShutsDown func() bool

	libvirt       Libvirt
	routines      []Routine
	eventHandlers []func(context.Context, Listing)
	wake          clock.Signal // wakes Run

	mu           sync.Mutex
	workers      map[string]*worker // by UUID
	newest       Listing
	eventPending bool // libvirt has reported an event since Run last listed the guests
}

// worker is the state of one guest: its description, its queue of work and its routines.
type worker struct {
	guest       ft.Guest  // libvirt's last description; zero if there is none, or the guest is gone
	describedAt time.Time // when libvirt was asked for that description
	end         ending    // how the guest's last process ended; see crash.go
	breakdown   breakdown // why the guest needs a new process; see breakdown.go
	changes     uint64    // the number of signs that the guest may have changed; see Revision
	works       uint64    // how many of those signs were work

	queue  []*turn // the running and the waiting turns, in the order of their arrival
	runs   []run   // one for each of Pool.routines
	memory []any   // see Memory

	unusedSince time.Time // zero if the worker was used since Run last checked
}

// NewPool returns a pool that knows no guest yet. If l is nil, the pool can only hand out turns.
func NewPool(l Libvirt) *Pool { return &Pool{libvirt: l, workers: map[string]*worker{}} }

// of returns the worker of a guest, and creates it if necessary. The caller holds p.mu.
func (p *Pool) of(uuid string) *worker {
	w := p.workers[uuid]
	if w == nil {
		w = &worker{runs: make([]run, len(p.routines))}
		p.workers[uuid] = w
	}
	w.unusedSince = time.Time{}
	return w
}
