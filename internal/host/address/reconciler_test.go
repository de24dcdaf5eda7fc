package address

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/worker"
)

// fakeHost has a default hook that always succeeds, and the copies that a test gives it.
type fakeHost struct {
	mu     sync.Mutex
	copies []Copy
	calls  []string
	// onlyFor, unless it is empty, replaces the default hook with the own hook of the guest with that name.
	onlyFor string
}

func (h *fakeHost) Find(guest string) Hook {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch h.onlyFor {
	case "":
		return Hook{Program: "default"}
	case guest:
		return Hook{Program: "/hooks/" + guest}
	}
	return Hook{}
}

func (h *fakeHost) Run(_ context.Context, c Call) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = append(h.calls, fmt.Sprint(c.Action, " ", c.Guest, " ", c.Reason))
	return nil
}

func (h *fakeHost) listing() worker.Listing {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := worker.Listing{At: time.Now()}
	for _, c := range h.copies {
		l.Guests = append(l.Guests, c.Guest)
	}
	return l
}

func (h *fakeHost) describe(_ time.Time, uuid string) Copy {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.copies, func(c Copy) bool { return c.Guest.UUID == uuid }); i >= 0 {
		return h.copies[i]
	}
	return Copy{}
}

// primary returns a running primary that holds its lease, after applying the changes.
func primary(changes ...func(*Copy)) Copy {
	pair := &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}}
	c := Copy{Guest: ft.Guest{UUID: "1", Name: "web", State: ft.GuestRunning, Pair: pair}, Permission: lease.Permitted, Protected: true}
	for _, change := range changes {
		change(&c)
	}
	return c
}

func TestCallsForASequenceOfStates(t *testing.T) {
	off := func(c *Copy) { c.Guest.State = ft.GuestShutOff }
	paused := func(c *Copy) { c.Guest.State = ft.GuestPaused }
	undecided := func(c *Copy) { c.Permission = lease.Undecided }
	forbidden := func(c *Copy) { c.Permission = lease.Forbidden }
	rollingBack := func(c *Copy) { c.Guest.RollingBack = true }
	noMetadata := func(c *Copy) { c.Guest.Pair = nil }
	unprotected := func(c *Copy) { c.Guest.Pair, c.Protected = nil, false }
	retired := func(c *Copy) { c.Retired = true }
	named := func(name string) func(*Copy) { return func(c *Copy) { c.Guest.Name = name } }
	for _, tt := range []struct {
		name    string
		damaged bool // the state file cannot be read
		states  []Copy
		want    []string
	}{
		{name: "test boot or restored copy", states: []Copy{primary(unprotected)}},
		{name: "self-test", states: []Copy{primary(named(ft.SelftestName(ft.SelftestUUID(1))))}},
		{name: "unconfirmed lease", states: []Copy{primary(undecided)}},
		{name: "retired copy with old metadata", states: []Copy{primary(retired)}},
		{name: "paused by an administrator", states: []Copy{primary(), primary(paused), primary()}, want: []string{"up web start"}},
		{name: "lost metadata", states: []Copy{primary(off), primary(noMetadata)}},
		{name: "freed copy", states: []Copy{primary(off), primary(off, retired), primary(unprotected)}},
		{name: "unprotected while off", states: []Copy{primary(off), primary(off, unprotected), primary(unprotected)}, want: []string{"up web start"}},
		{
			name: "rollback", states: []Copy{primary(), primary(off, rollingBack), primary(off), primary(paused, forbidden), primary()},
			want: []string{"up web start", "down web stopped", "up web rollback"},
		},
		{name: "renamed", states: []Copy{primary(), primary(named("shop"))}, want: []string{"up web start", "down web removed", "up shop start"}},
		{
			name: "new interface", states: []Copy{primary(), primary(func(c *Copy) { c.Guest.MACs = []string{"52:54:00:00:00:02"} })},
			want: []string{"up web start", "up web repeat"},
		},
		{name: "a name that the helper refuses", states: []Copy{primary(named("-dash")), {}}, want: []string{"up -dash start"}},
		{name: "lost state", damaged: true, states: []Copy{primary(off)}, want: []string{"down web stopped"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			store := statefile.Dir(t.TempDir())
			if tt.damaged {
				must(t, store.Write(recordsFile, []byte("{")))
			}
			synctest.Test(t, func(t *testing.T) {
				if got := play(t, store, tt.states); !slices.Equal(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

// The down of a deleted guest removes what its hook has set up for that name, so up must be the last call.
func TestNewGuestWithTheNameOfADeletedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := play(t, statefile.Dir(t.TempDir()), []Copy{primary(), primary(func(c *Copy) { c.Guest.UUID = "2" })})
		if len(got) != 4 || !slices.Contains(got, "down web removed") || got[3] != "up web repeat" {
			t.Errorf("got %q, want up to be repeated after down", got)
		}
	})
}

func TestAHookThatKeepsTheOldNameOfItsGuestIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeHost{onlyFor: "web", copies: []Copy{primary()}}
		r := h.reconcile(t, statefile.Dir(t.TempDir()))
		h.show(r, primary(func(c *Copy) { c.Guest.State = ft.GuestShutOff }))
		renamed := primary(func(c *Copy) { c.Guest.Name = "shop" })
		h.show(r, renamed)
		if got := r.Failures(); len(got) != 1 || got[0].Action != ft.AddressUp || !strings.Contains(got[0].Error, "/hooks/web has the guest's old name") {
			t.Errorf("got %+v, want a failure of up that names the hook", got)
		}
		h.mu.Lock()
		h.onlyFor = "shop"
		h.mu.Unlock()
		h.show(r, renamed)
		if got := r.Failures(); len(got) > 0 || !slices.Contains(h.calls, "up shop start") {
			t.Errorf("got %+v and the calls %q after the hook was renamed", got, h.calls)
		}
	})
}

// reconcile starts a Reconciler for the host, and waits until it is idle.
func (h *fakeHost) reconcile(t *testing.T, store statefile.Store) *Reconciler {
	r := NewReconciler(Options{
		Host: "host-a", Hooks: h, Store: store, Listing: h.listing, Describe: h.describe,
		Epochs: func() map[ft.HostID]uint64 { return nil }, Changed: func() {}, Log: zerolog.Nop(),
	})
	go r.Run(t.Context())
	synctest.Wait()
	return r
}

// show gives the host one copy, and waits until the Reconciler has reacted.
func (h *fakeHost) show(r *Reconciler, state Copy) {
	h.mu.Lock()
	h.copies = []Copy{state}
	h.mu.Unlock()
	r.Wake()
	synctest.Wait()
}

// play shows a Reconciler one state after another, and returns its calls.
func play(t *testing.T, store statefile.Store, states []Copy) []string {
	h := &fakeHost{copies: states[:1]}
	r := h.reconcile(t, store)
	for _, state := range states {
		h.show(r, state)
	}
	return h.calls
}
