package address

import (
	"context"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/worker"
)

const (
	// roundEvery is how often the Reconciler compares the guests with their addresses if nothing wakes it.
	roundEvery = time.Second
	// quickRoundEvery replaces roundEvery while a guest waits for its lease, because its clients are waiting for its address.
	quickRoundEvery = 100 * time.Millisecond
)

// Options configure a Reconciler. No function may block.
type Options struct {
	Host  ft.HostID
	Hooks Hooks
	Store statefile.Store // must survive a boot
	// Listing returns libvirt's newest list of this host's guests.
	Listing func() worker.Listing
	// Describe returns the current state of this host's copy of a guest.
	Describe func(now time.Time, uuid string) Copy
	// Epochs returns a number for each reachable host that is not 0, and that changes when its agent restarts.
	Epochs func() map[ft.HostID]uint64
	// Changed is called when the results of Annotate or Failures have changed.
	Changed func()
	Log     zerolog.Logger
}

// Reconciler calls the address hooks of one host until each guest's address is in its desired state. Nothing waits for the
// Reconciler, so a hook that fails or hangs cannot delay a failover.
type Reconciler struct {
	o       Options
	wake    chan struct{}
	results chan result

	// Only the goroutine of Run uses the following fields.
	trackers    map[string]*tracker // by UUID
	stored      map[string]record   // the content of recordsFile
	storeFails  bool                // the last attempt to write recordsFile has failed, which was logged
	lostRecords bool                // recordsFile could not be read, and the guests have not been listed since

	mu      sync.Mutex
	cluster map[string]ft.FailoverRecord // by UUID, what the leader has last said about each guest
	states  map[string]hookState         // by UUID
}

// result is the outcome of a guest's running call.
type result struct {
	uuid string
	err  error
}

// NewReconciler returns a Reconciler with the records that the previous agent has stored.
func NewReconciler(o Options) *Reconciler {
	r := &Reconciler{
		o: o, wake: make(chan struct{}, 1), results: make(chan result),
		trackers: map[string]*tracker{}, cluster: map[string]ft.FailoverRecord{},
	}
	var err error
	if r.stored, err = statefile.Load[map[string]record](o.Store, recordsFile); err != nil {
		o.Log.Error().Err(err).Msg("the state of the address hooks is lost, so down is called for each guest that does not run here")
		r.lostRecords = true
	}
	for uuid, stored := range r.stored {
		r.trackers[uuid] = &tracker{record: stored, self: o.Host}
	}
	return r
}

// Wake starts a round soon. It does not block.
func (r *Reconciler) Wake() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Learn passes on the failover record from an answer of the leader, which describes the guest's last move. It does not block.
func (r *Reconciler) Learn(uuid string, cluster ft.FailoverRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cluster[uuid] = cluster
}

// Run calls hooks until ctx ends. It then leaves every address as it is, because guests keep running without the agent.
func (r *Reconciler) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		case <-r.wake:
		case done := <-r.results:
			r.finish(time.Now(), done)
		}
		r.round(ctx, &calls)
		timer.Reset(r.interval())
	}
}

// round compares all guests with their addresses, and begins the calls that are due.
func (r *Reconciler) round(ctx context.Context, calls *sync.WaitGroup) {
	listing := r.o.Listing()
	if listing.At.IsZero() { // Until libvirt has answered, every guest would seem to be gone.
		return
	}
	now := time.Now()
	r.trackProtectedGuests(listing.Guests)
	epochs := sync.OnceValue(r.o.Epochs)
	var due []Call
	for _, uuid := range slices.Sorted(maps.Keys(r.trackers)) {
		t := r.trackers[uuid]
		c := r.o.Describe(now, uuid)
		if c.Guest.UUID == "" && slices.Contains(listing.UndescribedUUIDs, uuid) {
			continue
		}
		// The record is read after the copy, so that it includes the move whose lease the copy holds.
		t.observe(c, r.find(t.hookName(c.Guest)), r.clusterRecord(uuid))
		r.followRename(t, listing.Guests)
		if t.hook != (Hook{}) && t.desired.action == ft.AddressUp && t.From != "" {
			t.observeOldHost(epochs()[t.From])
		}
		if call, ok := t.takeDueCall(now); ok {
			due = append(due, call)
		} else if t.isFinished() {
			delete(r.trackers, uuid)
		}
	}
	r.store()
	for _, call := range due {
		r.begin(ctx, calls, call)
	}
	r.publish(now)
}

// followRename notices that a guest has been renamed, and that its own hook still has the old name. That no longer counts as a
// mistake once another guest has the old name.
func (r *Reconciler) followRename(t *tracker, guests []ft.Guest) {
	hasOwnHook := func(name string) bool { return name != "" && filepath.Base(r.find(name).Program) == name }
	name := t.copy.Guest.Name
	t.lostHook = ""
	switch {
	case hasOwnHook(name):
		t.HookName = name
	case !hasOwnHook(t.HookName), slices.ContainsFunc(guests, func(g ft.Guest) bool { return g.Name == t.HookName }):
		t.HookName = ""
	case t.desired.action == ft.AddressUp:
		t.lostHook = r.find(t.HookName).Program
	}
}

// trackProtectedGuests adds a tracker for each protected guest and replica that has none.
func (r *Reconciler) trackProtectedGuests(guests []ft.Guest) {
	for _, g := range guests {
		if roleOf(g) == ft.RoleUnset || r.trackers[g.UUID] != nil {
			continue
		}
		t := &tracker{self: r.o.Host}
		if r.lostRecords {
			t.Up = &Call{Guest: g.Name, UUID: g.UUID, MACs: g.MACs, Host: r.o.Host}
		}
		r.trackers[g.UUID] = t
	}
	r.lostRecords = false
}

func (r *Reconciler) clusterRecord(uuid string) ft.FailoverRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cluster[uuid]
}

// store writes the records if they have changed. Calls are made even if that fails, because the guest's clients need its address.
func (r *Reconciler) store() {
	records := map[string]record{}
	for uuid, t := range r.trackers {
		if t.isWorthStoring() {
			records[uuid] = t.record
		}
	}
	if maps.EqualFunc(records, r.stored, func(a, b record) bool { return reflect.DeepEqual(a, b) }) {
		return
	}
	err := statefile.Save(r.o.Store, recordsFile, records)
	if err == nil {
		r.stored = records
	} else if !r.storeFails {
		r.o.Log.Error().Err(err).Msg("the state of the address hooks could not be stored")
	}
	r.storeFails = err != nil
}

// begin runs a call in the background.
func (r *Reconciler) begin(ctx context.Context, calls *sync.WaitGroup, c Call) {
	callCtx, cancel := context.WithCancelCause(ctx)
	r.trackers[c.UUID].running = &runningCall{Call: c, beganAt: time.Now(), cancel: cancel}
	calls.Go(func() {
		defer cancel(nil)
		err := r.o.Hooks.Run(callCtx, c)
		if ctx.Err() != nil {
			return
		}
		select {
		case r.results <- result{c.UUID, err}:
		case <-ctx.Done():
		}
	})
}

// finish logs and records the result of a call.
func (r *Reconciler) finish(now time.Time, done result) {
	t := r.trackers[done.uuid]
	c := t.running
	lastFailure := t.scheduleOf(c.Action).failure
	isRoutine := c.Reason == ReasonRepeat || c.Reason == ReasonPeriodic
	log := r.o.Log.With().Str("guest", c.Guest).Str("action", string(c.Action)).Str("reason", string(c.Reason)).Logger()
	switch {
	case c.isCancelled:
		log.Info().Msg("the address hook was cancelled")
	case done.err != nil && done.err.Error() != lastFailure:
		log.Error().Err(done.err).Msg("the address hook failed, and will be called again")
	case done.err == nil && (!isRoutine || lastFailure != ""):
		log.Info().Msg("the address hook succeeded")
	}
	t.finish(now, done.err)
	if c.Action != ft.AddressDown {
		return
	}
	// The hook of a deleted guest may have removed the address of a new guest with the same name.
	for _, other := range r.trackers {
		if other.desired.action == ft.AddressUp && other.copy.Guest.Name == c.Guest {
			other.change.restart()
		}
	}
}

// interval returns the time until the next round.
func (r *Reconciler) interval() time.Duration {
	for _, t := range r.trackers {
		waitsForLease := roleOf(t.copy.Guest) == ft.RolePrimary && t.copy.Guest.State.Active() && t.copy.Permission != lease.Permitted
		if waitsForLease && t.hook != (Hook{}) {
			return quickRoundEvery
		}
	}
	return roundEvery
}
