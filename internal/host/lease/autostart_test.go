package lease

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// booted is a host that has just booted, with one COLO primary.
type booted struct {
	Host   // for the methods that are not used here
	guest  ft.Guest
	starts int
	fails  error
}

func (h *booted) Guests(context.Context) ([]ft.Guest, error) { return []ft.Guest{h.guest}, nil }

func (h *booted) Write(_ context.Context, g ft.Guest, e ft.ReplicationEvent) error {
	meta, err := g.Pair.Apply(e)
	h.guest.Pair = &meta
	return err
}

func (h *booted) Start(context.Context, string) error {
	h.starts++
	if h.fails == nil {
		h.guest.State = ft.GuestRunning
	}
	return h.fails
}

func (h *booted) Destroy(context.Context, string) error {
	h.guest.State = ft.GuestShutOff
	return nil
}

func (h *booted) Health(string) (ft.ReplicationHealth, bool) { return ft.ReplicationHealth{}, false }
func (h *booted) Outdated(string, int)                       {}

func openBoot(t *testing.T, dir string) *Boot {
	t.Helper()
	id, err := BootID()
	if err != nil {
		t.Fatal(err)
	}
	b, err := OpenBoot(statefile.Dir(dir), id)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A primary with autostart starts once after each boot, when the leader allows it, and not if its secondary can take
// over.
func TestPrimariesStartWithTheirHost(t *testing.T) {
	for _, tt := range []struct {
		name       string
		generation int
		off        bool // libvirt did not start it before the pair
		may        ft.LeaseDecision
		silent     bool // no leader answers
		waits      bool // its secondary can take over
		starts     int
		role       ft.Role
		kind       ft.Mechanism
	}{
		{name: "it never had a secondary", may: ft.LeaseGranted, starts: 1, role: ft.RolePrimary},
		{name: "it never had a secondary, and there is no leader", silent: true, starts: 1, role: ft.RolePrimary},
		{name: "it never had a secondary, and runs on another host", may: ft.LeaseWait, role: ft.RolePrimary},
		{name: "its secondary is lost as well", generation: 2, may: ft.LeaseGranted, starts: 1, role: ft.RolePrimary},
		{name: "its user starts it", generation: 2, off: true, may: ft.LeaseGranted, role: ft.RolePrimary},
		{name: "its secondary waits", generation: 2, may: ft.LeaseGranted, waits: true, role: ft.RolePrimary},
		{name: "its replica waits, and has no more", generation: 2, may: ft.LeaseGranted, waits: true, starts: 1, role: ft.RolePrimary, kind: ft.MechanismMirror},
		{name: "its replica was started", generation: 2, may: ft.LeaseRevoked, waits: true, role: ft.RoleSecondary, kind: ft.MechanismMirror},
		{name: "it was failed over", generation: 2, may: ft.LeaseRevoked, role: ft.RoleSecondary},
		{name: "no leader", generation: 2, silent: true, role: ft.RolePrimary},
	} {
		t.Run(tt.name, func(t *testing.T) {
			meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: max(tt.kind, ft.MechanismCOLO), Replication: &ft.Replication{Generation: tt.generation, Autostart: !tt.off}}
			if tt.generation > 0 {
				meta.Replication.Peer.Host, meta.Replication.State = "host-b", ft.ProtectionProtected
			}
			h := &booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestShutOff, Pair: &meta}}
			dir := t.TempDir()
			look := func() {
				b := openBoot(t, dir)
				k := newEnforcer(Options{
					Host: h, FenceAfter: CheckEvery, Boot: b,
					Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
						if tt.silent {
							return wire.LeaseAnswer{}, errors.New("no leader")
						}
						return wire.LeaseAnswer{Decision: tt.may}, nil
					},
					Peer: func(_ context.Context, at ft.HostID, _ string) (ft.Guest, error) {
						if !tt.waits || at != "host-b" {
							return ft.Guest{}, errors.New("no answer")
						}
						secondary := meta.NewReplica("host-a", tt.generation, true)
						return ft.Guest{State: ft.GuestRunning, Pair: &secondary, Health: &ft.ReplicationHealth{Mode: "secondary"}}, nil
					},
				})
				k.Renew(time.Now())
				for range 3 {
					k.checkAndWait(t.Context())
				}
			}
			look()
			if h.starts != tt.starts || h.guest.Pair.Role != tt.role {
				t.Errorf("started %d times, is the %v: want %d, and the %v", h.starts, h.guest.Pair.Role, tt.starts, tt.role)
			}
			if tt.starts == 0 {
				return
			}
			if s := h.guest.Pair.Replication.State; s != ft.ProtectionUnprotected {
				t.Errorf("it is %v: want unprotected", s)
			}
			// If it is shut down later, it stays down, even with a new agent.
			h.guest.State = ft.GuestShutOff
			look()
			if h.starts != tt.starts {
				t.Error("a guest that was shut down was started")
			}
			// After the next boot it starts again.
			if err := os.WriteFile(filepath.Join(dir, "boot"), []byte("another\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			look()
			if h.starts != tt.starts+1 {
				t.Error("after the next boot it was not started")
			}
		})
	}
}

// Its host crashed while a secondary was being made. That secondary may be complete by then, and must not take over any
// more once the guest has started.
func TestASecondaryInTheMakingIsOutdatedAfterABoot(t *testing.T) {
	b := openBoot(t, t.TempDir())
	h := &booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestShutOff, Pair: &ft.PairMetadata{
		Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 2, Autostart: true, Next: "host-c"},
	}}}
	outdated := 0
	k := newEnforcer(Options{
		Host: h, FenceAfter: CheckEvery, Boot: b,
		Ask: func(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
			if q.Standalone && h.starts == 0 {
				outdated = max(outdated, q.Instance.Generation)
			}
			return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
		},
	})
	k.Renew(time.Now())
	k.checkAndWait(t.Context())
	const all = 102 // generation 2, and all that a move may have used
	if h.starts != 1 || outdated != all || h.guest.Pair.Replication.Generation != all {
		t.Errorf("started %d times; up to generation %d is outdated, its metadata say %d: want %d", h.starts, outdated, h.guest.Pair.Replication.Generation, all)
	}
}

// virsh define without metadata, and then a boot: only the leader knows that the guest has autostart, and restores that later.
func TestAGuestWhoseMetadataAreRestoredAfterABootIsStarted(t *testing.T) {
	for _, tt := range []struct {
		name     string
		restarts bool // the agent, before the metadata are restored
		ran      bool // its owner has started it and shut it down before that
		starts   int
	}{
		{name: "at once", starts: 1},
		{name: "under the next agent", restarts: true, starts: 1},
		{name: "its owner has shut it down since", ran: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h, dir := &booted{guest: ft.Guest{UUID: "u-1", Name: "web"}}, t.TempDir()
			agent := func() *Enforcer {
				b := openBoot(t, dir)
				return newEnforcer(Options{
					Host: h, FenceAfter: time.Hour, Boot: b,
					Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
						return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
					},
				})
			}
			k := agent()
			see := func(s ft.GuestState) {
				h.guest.State = s
				k.Renew(time.Now())
				k.checkAndWait(t.Context())
				k.checkAndWait(t.Context())
			}
			if see(ft.GuestShutOff); tt.ran {
				see(ft.GuestRunning)
			}
			if tt.restarts {
				k = agent()
			}
			meta := ft.PairSettings{Mechanism: ft.MechanismMirror, Autostart: true}.Primary("web", 2)
			h.guest.Pair = &meta
			see(ft.GuestShutOff)
			k = agent()
			see(ft.GuestShutOff) // by its owner
			if h.starts != tt.starts {
				t.Errorf("started %d times, want %d", h.starts, tt.starts)
			}
		})
	}
}

// The ledger has recorded that the guest's disk has failed, but the guest stopped before its metadata said so. Only the target of
// its interrupted switchover may ask for a lease, which is an entry in the ledger.
func TestAGuestWhoseDiskHasFailedAsksForNoLeaseAfterABoot(t *testing.T) {
	for failedOn, wantsLease := range map[ft.HostID]bool{"host-a": false, "host-b": true} {
		meta := ft.PairSettings{Mechanism: ft.MechanismMirror, Autostart: true}.Primary("web", 2)
		h := &booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestShutOff, Pair: &meta}}
		asked := false
		k := newEnforcer(Options{
			Name: "host-a", Host: h, FenceAfter: time.Hour, Boot: openBoot(t, t.TempDir()),
			Ask: func(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
				asked = asked || !q.Down
				return wire.LeaseAnswer{Decision: ft.LeaseWait, Record: ft.FailoverRecord{UUID: "u-1", Host: failedOn, Diskless: true}}, nil
			},
		})
		for range 3 {
			k.checkAndWait(t.Context())
		}
		if asked != wantsLease || h.starts != 0 {
			t.Errorf("the disk has failed on %s: asked for a lease: %v, want %v; started %d times", failedOn, asked, wantsLease, h.starts)
		}
	}
}
