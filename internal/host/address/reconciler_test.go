package address

import (
	"context"
	"fmt"
	"slices"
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
}

func (*fakeHost) Find(string) Hook { return Hook{Program: "default"} }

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

// play shows a Reconciler one state after another, and returns its calls.
func play(t *testing.T, store statefile.Store, states []Copy) []string {
	h := &fakeHost{copies: states[:1]}
	r := NewReconciler(Options{
		Host: "host-a", Hooks: h, Store: store, Listing: h.listing, Describe: h.describe,
		Epochs: func() map[ft.HostID]uint64 { return nil }, Changed: func() {}, Log: zerolog.Nop(),
	})
	go r.Run(t.Context())
	for _, state := range states {
		h.mu.Lock()
		h.copies = []Copy{state}
		h.mu.Unlock()
		r.Wake()
		synctest.Wait()
	}
	return h.calls
}
