// Package worker gives each guest of a host one owner, which decides what works on it, and when. See DESIGN.md.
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
	// Inventory waits for no single guest. It returns the UUIDs of those that it cannot describe as withheld.
	Inventory(ctx context.Context) (guests []ft.Guest, withheld []string, err error)
	Guest(ctx context.Context, uuid string) (ft.Guest, error)
}

// Pool has a worker for each guest of a host.
//
// It waits and reads the time only through package clock. It neither waits nor calls other packages while it holds mu.
type Pool struct {
	libvirt  Libvirt
	routines []Routine
	readers  []func(context.Context, Listing)
	wake     clock.Signal // for Run

	mu      sync.Mutex
	workers map[string]*worker // by UUID
	newest  Listing
	event   bool // libvirt has reported one since Run last listed the guests
}

// worker is the owner of one guest.
type worker struct {
	guest       ft.Guest  // as libvirt has last described it; zero: it has not, or the guest is gone
	describedAt time.Time // when libvirt was asked for that
	end         ending
	changes     uint64 // see changes.go

	queue  []*turn // those that have begun and those that wait, in the order of their arrival
	runs   []run   // for each of the pool's routines
	memory []any   // see Change

	unusedSince time.Time // zero: it was used since Run last looked
}

// NewPool returns a pool that knows no guest yet. Without a libvirt it only gives turns.
func NewPool(l Libvirt) *Pool { return &Pool{libvirt: l, workers: map[string]*worker{}} }

// of returns the worker of a guest, and makes it if there is none; mu is held.
func (p *Pool) of(uuid string) *worker {
	w := p.workers[uuid]
	if w == nil {
		w = &worker{runs: make([]run, len(p.routines))}
		p.workers[uuid] = w
	}
	w.unusedSince = time.Time{}
	return w
}
