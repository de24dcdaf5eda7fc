// Package lease stops a primary that may no longer serve. See DESIGN.md.
package lease

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/latch"
	"ftagent/internal/wire"
)

// Host is what a Keeper does with the guests of its host.
type Host interface {
	Guests(ctx context.Context) ([]ft.Guest, error)
	// Write applies an event to the metadata of a guest, and stores the result.
	Write(ctx context.Context, uuid string, meta ft.PairMark, e ft.ReplicationEvent) error
	Start(ctx context.Context, uuid string) error
	// Pause takes a primary out of lock-step and pauses it. It is paused when Pause returns nil, even if its QEMU does
	// not answer meanwhile.
	Pause(ctx context.Context, uuid string) error
	// Resume undoes Pause. Restore does the same for a guest that its owner has paused, which stays so.
	Resume(ctx context.Context, uuid string) error
	Restore(ctx context.Context, uuid string) error
	// Answers reports whether the guest has a process that answers its monitor now.
	Answers(ctx context.Context, uuid string) bool
	Destroy(ctx context.Context, uuid string) error

	// The following do not block.

	Health(uuid string) (ft.ReplicationHealth, bool)
	// Hold keeps whoever watches the guest's replication from resuming it, until release is called.
	Hold(uuid string) (release func())
	// Outdated says up to which generation the ledger has outdated the guest's secondaries.
	Outdated(uuid string, generation int)
}

// Latches is the part of a latch.Latches that a Keeper uses.
type Latches interface {
	Look(ctx context.Context)
	Guests() []string
	Status(uuid string) latch.Status
	Renew(ctx context.Context, uuid string)
	Lose(uuid string, generation int, why string)
	Outdate(ctx context.Context, all []latch.Replica) error
	Override(ctx context.Context, all []latch.Replica) (forced bool, err error)
}

// Options configure a Keeper.
type Options struct {
	Name       ft.HostID
	Host       Host
	FenceAfter time.Duration
	// Ask sends a request to the leader.
	Ask func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error)
	// Latches is needed for guests whose metadata say Latched.
	Latches Latches
	// Notes keeps what the next agent must know about the guests' processes. A boot may empty it. Nil: nothing is kept.
	Notes Store
	// Report makes this host report to the leader soon. It does not block.
	Report func()
	// NoLibvirt is the error with which Host.Guests says that this host has no libvirt.
	NoLibvirt error
	// Boot says which guests start with this host; nil: none does.
	Boot *Boot
	// Peer asks another host about one of its guests. It is needed with Boot.
	Peer func(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error)
	// LastContact is needed if the host has a Watchdog.
	LastContact LastContact
	Log         zerolog.Logger
}

// Keeper keeps the leases of the primaries of one host, and pauses, resumes or destroys them accordingly.
//
// It waits and reads the time only through package clock, and never waits while it holds mu, so the simulator can run it.
type Keeper struct {
	o Options

	mu sync.Mutex
	// accepted is when this agent sent the last report that a leader has accepted. contact is the same, but until there
	// is one, it is the agent's start, or the last contact of an agent that has crashed.
	accepted, contact time.Time
	newest            checkResult // of the last check that could list the guests
	noLibvirt         bool
	primaries         map[string]*primary // by UUID
}

// primary is a guest that has a lease, or an order.
type primary struct {
	Lease
	asleep  bool   // its own power management has suspended it: there is nothing to pause or to resume
	unhold  func() // ends Host.Hold; nil: there is none
	pausing int    // calls of PauseForDrill that have not returned: they would undo a resume, so no lease is requested
	job     *job   // nil: no order or switchover works on it
}

func (p *primary) endHold() {
	if p.unhold != nil {
		p.unhold()
		p.unhold = nil
	}
}

// NewKeeper returns a keeper that knows no guest yet.
func NewKeeper(o Options) *Keeper { return &Keeper{o: o, primaries: map[string]*primary{}} }

// with calls f with the state of a guest, under the lock.
func (k *Keeper) with(uuid string, f func(*primary)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.primaries[uuid] == nil {
		k.primaries[uuid] = &primary{}
	}
	f(k.primaries[uuid])
}

// Renew notes that a leader with a majority has accepted a report that was sent at this time.
func (k *Keeper) Renew(sent time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if sent.After(k.contact) {
		k.contact, k.accepted = sent, sent
	}
}

// Until returns when a lease ends that the leader grants now. A leader counts from the same report or a later moment,
// and for longer.
func (k *Keeper) Until() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.accepted.Add(k.o.FenceAfter)
}

// State returns the state of a guest's lease. It is Unknown for a guest that needs none.
func (k *Keeper) State(uuid string) State {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.primaries[uuid]; p != nil {
		return p.State()
	}
	return Unknown
}

// Paused reports whether a guest must not run.
func (k *Keeper) Paused(uuid string) bool { return k.State(uuid).Paused() }

// Shown returns a guest, with its health, as the cluster is to see it.
func (k *Keeper) Shown(g ft.Guest) ft.Guest {
	if h, known := k.o.Host.Health(g.UUID); known {
		return h.Shown(g)
	}
	return g
}

// Run checks the guests until ctx ends. It pauses no guest when it ends.
func (k *Keeper) Run(ctx context.Context) error {
	k.begin(ctx)
	for ctx.Err() == nil {
		next := clock.Now(ctx).Add(CheckEvery)
		k.check(ctx)
		_ = clock.Sleep(ctx, max(time.Millisecond, next.Sub(clock.Now(ctx)))) // fails only when ctx ends
	}
	return nil
}

// begin counts the start of this agent as contact with a leader, or continues to count for one that has crashed.
func (k *Keeper) begin(ctx context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.contact.IsZero() {
		k.contact = clock.Now(ctx).Add(-k.o.LastContact.read(ResetsAfter(k.o.FenceAfter, WatchdogTimeout)))
	}
}

func (k *Keeper) silence(ctx context.Context) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return clock.Now(ctx).Sub(k.contact)
}

func (k *Keeper) guests(ctx context.Context) ([]ft.Guest, error) {
	ctx, cancel := clock.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return k.o.Host.Guests(ctx)
}

// check does what each guest of this host needs now.
func (k *Keeper) check(ctx context.Context) {
	result := checkResult{at: clock.Now(ctx)}
	guests, err := k.guests(ctx)
	if err != nil { // if libvirt does not answer, it cannot pause a guest either
		k.mu.Lock()
		k.noLibvirt = errors.Is(err, k.o.NoLibvirt)
		k.mu.Unlock()
		return
	}
	leased := map[string]bool{}
	outcomes := make([]outcome, len(guests))
	var work []func(context.Context)
	for i, g := range guests {
		switch {
		case Needed(g) || k.unnamedReplica(ctx, g):
			leased[g.UUID] = true
			result.primaries = result.primaries || g.State.Active()
			work = append(work, func(ctx context.Context) { outcomes[i] = k.keep(ctx, g) })
		case stray(g):
			work = append(work, func(ctx context.Context) { k.destroyStray(ctx, g) })
		default:
			outcomes[i] = mayStart
		}
	}
	clock.All(ctx, work) // no guest waits for an answer about another one
	result.notPaused = slices.Contains(outcomes, notPaused)
	k.autostart(ctx, guests, outcomes)
	k.finish(result, leased)
	if len(leased) > 0 && k.silence(ctx) > renewEvery {
		k.o.Report()
	}
}

// unnamedReplica reports whether a guest needs a lease although its metadata name no replica. Normally they are written
// in a moment, so it is left alone while a leader hears this host.
func (k *Keeper) unnamedReplica(ctx context.Context, g ft.Guest) bool {
	h, known := k.o.Host.Health(g.UUID)
	return known && joined(g, h) && (k.silence(ctx) >= k.o.FenceAfter || k.Paused(g.UUID))
}

// finish stores the result of a check, and forgets the guests that need no lease any more.
func (k *Keeper) finish(result checkResult, leased map[string]bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.newest = result
	for _, uuid := range slices.Sorted(maps.Keys(k.primaries)) {
		if p := k.primaries[uuid]; !leased[uuid] && p.job == nil {
			p.endHold()
			delete(k.primaries, uuid)
		}
	}
}
