package loop

import (
	"maps"
	"slices"
	"sync"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/view"
)

// guestWatchers are the operations that wait for changes to their guests. The zero value has none.
type guestWatchers struct {
	mu  sync.Mutex
	all map[*guestWatcher]bool
}

// guestWatcher is one call of WatchGuests. After that call, only SignalGuestWatchers uses its fields.
type guestWatcher struct {
	selection view.Selection
	seen      *view.Moment
	changed   Signal
}

// WatchGuests signals a channel after each pass of the leader's loop that finds a change to the guests of some claims, until stop is
// called. view.Selection.HasChanged says what counts as a change.
func (c *Core) WatchGuests(claims ledger.Claims, changed chan struct{}) (stop func()) {
	in := c.Inputs()
	now := c.moment(in)
	w := &guestWatcher{selection: view.Select(in, &now.State.Ledger, claims), seen: now, changed: changed}
	watchers := &c.guestWatchers
	watchers.mu.Lock()
	defer watchers.mu.Unlock()
	if watchers.all == nil {
		watchers.all = map[*guestWatcher]bool{}
	}
	watchers.all[w] = true
	return func() {
		watchers.mu.Lock()
		defer watchers.mu.Unlock()
		delete(watchers.all, w)
	}
}

// SignalGuestWatchers signals the watchers whose guests have changed since the last call. It builds no view of the guests, so it
// does not delay the leader's loop, which is its only caller.
func (c *Core) SignalGuestWatchers() {
	c.guestWatchers.mu.Lock()
	watchers := slices.Collect(maps.Keys(c.guestWatchers.all))
	c.guestWatchers.mu.Unlock()
	if len(watchers) == 0 {
		return
	}
	now := c.moment(c.Inputs())
	for _, w := range watchers {
		if w.selection.HasChanged(w.seen, now) {
			w.changed.Kick()
		}
		w.seen = now
	}
}

func (c *Core) moment(in view.Inputs) *view.Moment {
	return &view.Moment{Hosts: view.BuildHosts(in), State: c.StateWith(c.o.Raft.Ledger())}
}
