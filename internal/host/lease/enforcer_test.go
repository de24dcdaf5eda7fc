package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/copystate"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/worker"
)

var (
	errNoLibvirt = errors.New("no libvirt")
	errNoGuest   = errors.New("no such guest")
)

// newEnforcer returns an enforcer whose host has just been in contact with a leader.
func newEnforcer(o Options) *Enforcer {
	o.Name, o.FenceAfter = cmp.Or(o.Name, "host-a"), cmp.Or(o.FenceAfter, 10*time.Second)
	o.Report, o.NoLibvirt, o.Log = func() {}, errNoLibvirt, zerolog.Nop()
	if h, is := o.Host.(fakeHost); is {
		o.Host = listing{h}
	}
	o.Workers = worker.NewPool(nil)
	copyStates, _ := copystate.Open(new(statefile.Memory), o.Name, o.Log)
	o.Gate = gate.Gate{Host: o.Name, CopyStates: copyStates}
	k := NewEnforcer(o)
	k.contactAt = time.Now()
	return k
}

// fakeHost describes all its guests in one call. listing derives the other queries from that call.
type fakeHost interface {
	Host
	Guests(context.Context) ([]ft.Guest, error)
}

type listing struct{ fakeHost }

func (h listing) List(ctx context.Context) (worker.Listing, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	at := time.Now()
	all, err := h.Guests(ctx)
	return worker.Listing{At: at, Guests: all}, err
}

func (h listing) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	all, err := h.List(ctx)
	if err != nil {
		return ft.Guest{}, err
	}
	for _, g := range all.Guests {
		if g.UUID == uuid {
			return g, nil
		}
	}
	return ft.Guest{}, errNoGuest
}

func (k *Enforcer) checkAndWait(ctx context.Context) { k.check(ctx, time.Now().Add(time.Minute)) }

func expire(k *Enforcer) { k.with("u-1", func(p *primary) { p.Expire() }) }

// pausedHost is a host whose mirrored guest is paused: by an agent, or by somebody else.
type pausedHost struct {
	booted
	suspended bool
}

// Guests answers as libvirt does. It says of a guest that an agent has paused that it runs.
func (h *pausedHost) Guests(context.Context) ([]ft.Guest, error) {
	g := h.guest
	if g.State == ft.GuestPaused && !h.suspended {
		g.State = ft.GuestRunning
	}
	return []ft.Guest{g}, nil
}

func (h *pausedHost) Pause(context.Context, string) error { return nil }

func (h *pausedHost) Resume(context.Context, string) error {
	h.guest.State = ft.GuestRunning
	return nil
}

func (h *pausedHost) Health(string) (ft.ReplicationHealth, bool) {
	return ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnprotected, Paused: h.guest.State == ft.GuestPaused, For: time.Minute}, true
}

// A guest was started from its replica, and paused before the leader heard that it runs. It continues while its failover
// is under way, because the failover ends only when it runs. A guest that has a replica waits until the leader confirms
// that nobody starts the replica.
func TestAGuestThatHasTakenOverGoesOn(t *testing.T) {
	for peer, want := range map[ft.HostID]ft.GuestState{"": ft.GuestRunning, "host-b": ft.GuestPaused} {
		meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{
			Generation: 1, State: ft.ProtectionUnprotected, Peer: ft.Peer{Host: peer},
		}}
		h := &pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestPaused, Pair: &meta}}}
		k := newEnforcer(Options{
			Host: h,
			Ask: func(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
				if q.Standalone {
					return wire.LeaseAnswer{}, errors.New("a failover of the pair is under way")
				}
				return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
			},
		})
		for range 4 { // a mirrored guest that is paused for a moment is left alone
			k.checkAndWait(t.Context())
		}
		if h.guest.State != want {
			t.Errorf("with a replica on %q it is %v, want %v", peer, h.guest.State, want)
		}
	}
}

// connected is a host whose paused guest has a replica that seems to be well.
type connected struct{ pausedHost }

func (h *connected) Health(string) (ft.ReplicationHealth, bool) {
	return ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, Paused: h.guest.State == ft.GuestPaused, For: time.Minute}, true
}

// Writes to the replica may have failed while an earlier agent had the guest paused. An agent that has started since does
// not know, so the guest goes on without that replica. A guest that somebody has suspended stays as it is, with its replica.
func TestAPausedGuestThatAnAgentFinds(t *testing.T) {
	for _, suspended := range []bool{false, true} {
		meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{
			Generation: 1, State: ft.ProtectionProtected, Peer: ft.Peer{Host: "host-b"},
		}}
		h := &connected{pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestPaused, Pair: &meta}}, suspended: suspended}}
		drop := false
		k := newEnforcer(Options{
			Host: h,
			Ask: func(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
				drop = drop || q.Standalone
				return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
			},
		})
		for range 5 {
			k.checkAndWait(t.Context())
		}
		state, protection := ft.GuestRunning, ft.ProtectionUnprotected
		if suspended {
			state, protection = ft.GuestPaused, ft.ProtectionProtected
		}
		if h.guest.State != state || drop == suspended || h.guest.Pair.Replication.State != protection {
			t.Errorf("suspended %v: it is %v, %v; the leader was told: %v", suspended, h.guest.State, h.guest.Pair.Replication.State, drop)
		}
	}
}

// flapping is a host whose paused guest has a replica that becomes well again.
type flapping struct {
	pausedHost
	well bool
}

func (h *flapping) Health(string) (ft.ReplicationHealth, bool) {
	is := ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionDegraded, Paused: h.guest.State == ft.GuestPaused, For: time.Minute}
	if h.well {
		is.Protection = ft.ProtectionProtected
	}
	return is, true
}

// A paused guest asks to leave its replica, and the answer is lost. The ledger may say that the replica is outdated, so the guest
// leaves it even if it is well again. It keeps the replica if nothing was changed.
func TestALostAnswerToAPausedGuest(t *testing.T) {
	undone := &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader is known", NotApplied: true}
	for answer, want := range map[error]ft.Protection{errors.New("no answer in time"): ft.ProtectionUnprotected, undone: ft.ProtectionProtected} {
		meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{
			Generation: 1, State: ft.ProtectionProtected, Peer: ft.Peer{Host: "host-b"},
		}}
		h := &flapping{pausedHost: pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestPaused, Pair: &meta}}}}
		k := newEnforcer(Options{
			Host: h,
			Ask: func(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
				if q.Standalone && !h.well {
					return wire.LeaseAnswer{}, answer
				}
				return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
			},
		})
		k.with("u-1", k.acquire)
		expire(k)
		k.checkAndWait(t.Context())
		if h.guest.State != ft.GuestPaused {
			t.Fatalf("%v: the guest goes on without an answer", answer)
		}
		h.well = true
		k.checkAndWait(t.Context())
		if h.guest.State != ft.GuestRunning || h.guest.Pair.Replication.State != want {
			t.Errorf("%v: it is %v, %v; want it to run, %v", answer, h.guest.State, h.guest.Pair.Replication.State, want)
		}
	}
}

// The leader says that a guest may serve, and begins a drill. The request to pause overtakes the answer.
func TestALateAnswerDoesNotEndADrill(t *testing.T) {
	meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	h := &pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestRunning, Pair: &meta}}}
	k := newEnforcer(Options{Host: h})
	k.o.Ask = func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
		k.with("u-1", (*primary).BeginPause)
		expire(k)
		h.guest.State = ft.GuestPaused
		return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
	}
	k.requestAndApply(t.Context(), h.guest, ActionBind)
	if h.guest.State != ft.GuestPaused || !k.Paused("u-1") {
		t.Errorf("it is %v, beside the secondary that is promoted", h.guest.State)
	}
}

// drilled is a host on which a drill begins while its guest is being resumed.
type drilled struct {
	pausedHost
	drill func()
}

func (h *drilled) Pause(context.Context, string) error {
	h.guest.State = ft.GuestPaused
	return nil
}

func (h *drilled) Resume(ctx context.Context, uuid string) error {
	h.drill()
	return h.pausedHost.Resume(ctx, uuid)
}

func TestADrillThatBeginsDuringAResume(t *testing.T) {
	meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	h := &drilled{pausedHost: pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestPaused, Pair: &meta}}}}
	k := newEnforcer(Options{Host: h, Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
		return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
	}})
	h.drill = func() {
		if err := k.PauseForDrill(t.Context(), h.guest); err != nil {
			t.Error(err)
		}
	}
	expire(k)
	k.requestAndApply(t.Context(), h.guest, ActionRequest)
	if h.guest.State != ft.GuestPaused || !k.Paused("u-1") {
		t.Errorf("it is %v, beside the secondary that is promoted", h.guest.State)
	}
}

// slowToPause is a host that its enforcer checks while a guest is being paused.
type slowToPause struct {
	drilled
	meanwhile func()
}

func (h *slowToPause) Pause(ctx context.Context, uuid string) error {
	if f := h.meanwhile; f != nil {
		h.meanwhile = nil
		f()
	}
	return h.drilled.Pause(ctx, uuid)
}

// The request to pause comes after the leader has given the drill up, so the leader grants the lease at once.
func TestALateDrillLeavesNoGuestPaused(t *testing.T) {
	meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
	h := &slowToPause{}
	h.guest, h.drill = ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestRunning, Pair: &meta}, func() {}
	k := newEnforcer(Options{Host: h, Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
		return wire.LeaseAnswer{Decision: ft.LeaseGranted}, nil
	}})
	h.meanwhile = func() { k.checkAndWait(t.Context()) }
	if err := k.PauseForDrill(t.Context(), h.guest); err != nil {
		t.Fatal(err)
	}
	k.checkAndWait(t.Context())
	if h.guest.State != ft.GuestRunning {
		t.Errorf("it is %v, and the lease has expired: %v", h.guest.State, k.Paused("u-1"))
	}
}

// destroying is a host that can destroy its guest.
type destroying struct{ pausedHost }

func (h *destroying) Destroy(context.Context, string) error {
	h.guest.State = ft.GuestShutOff
	return nil
}

// Somebody starts what a failover has left behind.
func TestAFormerPrimaryThatIsStartedIsDestroyed(t *testing.T) {
	for _, kind := range []ft.Mechanism{ft.MechanismMirror, ft.MechanismCOLO} {
		was := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: kind, Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected}}
		meta, err := was.Apply(ft.Retire{})
		if err != nil {
			t.Fatal(err)
		}
		h := &destroying{}
		h.guest = ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestRunning, Pair: &meta}
		newEnforcer(Options{Host: h, Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
			return wire.LeaseAnswer{Decision: ft.LeaseRevoked}, nil
		}}).checkAndWait(t.Context())
		if h.guest.State != ft.GuestShutOff {
			t.Errorf("%v: it is %v beside the guest that has taken over", kind, h.guest.State)
		}
	}
}

// joining is a host whose guest writes to a replica that its metadata do not name.
type joining struct{ stubborn }

func (h *joining) Health(string) (ft.ReplicationHealth, bool) {
	return ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionSeeding, For: time.Minute, Joined: 1}, true
}

// The replica's host may already start the replica when the guest's own metadata could not be written. If the guest's host is
// cut off then, the guest is paused like any other.
func TestAGuestWhoseMetadataDoNotNameItsReplica(t *testing.T) {
	for _, silence := range []time.Duration{0, time.Minute} {
		meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{State: ft.ProtectionSeeding, Next: "host-b"}}
		h := &joining{stubborn{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestRunning, Pair: &meta}}}}
		k := newEnforcer(Options{
			Host: h,
			Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
				return wire.LeaseAnswer{}, errors.New("no leader")
			},
		})
		k.contactAt = time.Now().Add(-silence)
		k.checkAndWait(t.Context())
		if paused := h.guest.State == ft.GuestPaused; paused != (silence > 0) {
			t.Errorf("no leader for %v: it is %v", silence, h.guest.State)
		}
	}
}

// An order has made a new replica, and asks whether the old one may be left. The leader's answer is lost, so the order asks
// again: the ledger may say already that the old replica is outdated.
func TestALostAnswerToAnOrder(t *testing.T) {
	lost, undone := errors.New("no answer in time"), &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader is known", NotApplied: true}
	for _, tt := range []struct {
		name    string
		answers []error // nil: it may
		want    error
	}{
		{"it comes at last", []error{lost, undone, lost, nil}, nil},
		{"nothing was changed", []error{undone, nil}, undone},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				asked := 0
				k := newEnforcer(Options{
					Host: &booted{},
					Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
						asked++
						return wire.LeaseAnswer{Decision: ft.LeaseGranted}, tt.answers[asked-1]
					},
				})
				meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}}
				if err := k.ConfirmForOrder(t.Context(), "u-1", meta, true); !errors.Is(err, tt.want) {
					t.Errorf("after %d questions: %v, want %v", asked, err, tt.want)
				}
			})
		})
	}
}

// A guest asks to leave its replica, and is paused before the answer arrives. The ledger says that the replica is outdated, so
// this must not count as a refusal, after which the guest would keep that replica.
func TestAGuestThatIsPausedWhileItDropsItsReplica(t *testing.T) {
	for _, tt := range []struct {
		name    string
		drop    bool
		may     ft.LeaseDecision
		refused bool
	}{
		{"the replica is outdated", true, ft.LeaseGranted, false},
		{"it is failed over", true, ft.LeaseWait, true},
		{"it keeps its replica", false, ft.LeaseGranted, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k := newEnforcer(Options{})
			k.o.Ask = func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
				expire(k)
				return wire.LeaseAnswer{Decision: tt.may}, nil
			}
			meta := ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}}
			err := k.Confirm(t.Context(), "u-1", meta, tt.drop)
			if no := new(ft.Refusal); err == nil || errors.As(err, &no) != tt.refused || !k.Paused("u-1") {
				t.Errorf("%v, paused: %v; want an error, a refusal: %v, and the guest paused", err, k.Paused("u-1"), tt.refused)
			}
		})
	}
}

// After a failover the old host keeps the guest's old disks. If somebody starts the guest from them, it is stopped, but
// only if the leader confirms that it serves elsewhere. A replica is paused, and stays.
func TestAGuestThatIsStartedFromItsOldDisksIsEnded(t *testing.T) {
	for _, tt := range []struct {
		name     string
		outdated bool
		state    ft.GuestState
		may      ft.LeaseDecision
		want     ft.GuestState
	}{
		{"it serves elsewhere", true, ft.GuestRunning, ft.LeaseRevoked, ft.GuestShutOff},
		{"it serves nowhere else", true, ft.GuestRunning, ft.LeaseWait, ft.GuestRunning},
		{"an old replica", true, ft.GuestPaused, ft.LeaseRevoked, ft.GuestPaused},
		{"the current replica", false, ft.GuestRunning, ft.LeaseRevoked, ft.GuestRunning},
	} {
		t.Run(tt.name, func(t *testing.T) {
			meta := ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 2, Outdated: tt.outdated}}
			h := &pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: tt.state, Pair: &meta}}, suspended: true}
			k := newEnforcer(Options{
				Name: "host-b", Host: h,
				Ask: func(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
					if !q.Down || !reflect.DeepEqual(q.Instance, ft.LeaseHolder{Pair: "web", UUID: "u-1", Host: "host-b", Generation: 2}) {
						t.Errorf("asked %+v: the ledger must not change", q)
					}
					return wire.LeaseAnswer{Decision: tt.may}, nil
				},
			})
			k.checkAndWait(t.Context())
			if h.guest.State != tt.want {
				t.Errorf("it is %v, want %v", h.guest.State, tt.want)
			}
		})
	}
}

// busyHost is a host with several mirrored guests. Their QEMUs take long to answer when they are paused.
type busyHost struct {
	stubborn
	guests []ft.Guest
	mu     sync.Mutex
	paused map[string]time.Time
}

func (h *busyHost) Guests(context.Context) ([]ft.Guest, error) { return h.guests, nil }

func (h *busyHost) Pause(ctx context.Context, uuid string) error {
	h.mu.Lock()
	if h.paused[uuid].IsZero() {
		h.paused[uuid] = time.Now()
	}
	h.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

// A host that is cut off pauses all its guests at the same time: none waits until QEMU has answered about another one, or
// the leader.
func TestAllGuestsOfAHostThatIsCutOffArePausedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &busyHost{paused: map[string]time.Time{}}
		for n := range 20 {
			meta := ft.PairMetadata{Name: fmt.Sprint("web-", n), Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1}}
			h.guests = append(h.guests, ft.Guest{UUID: fmt.Sprint("u-", n), Name: meta.Name, State: ft.GuestRunning, Pair: &meta})
		}
		k := newEnforcer(Options{
			Host: h,
			Ask: func(ctx context.Context, _ wire.LeaseRequest) (wire.LeaseAnswer, error) {
				<-ctx.Done()
				return wire.LeaseAnswer{}, ctx.Err()
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		began, done := time.Now(), make(chan struct{})
		go func() { defer close(done); _ = k.Run(ctx) }()
		time.Sleep(k.o.FenceAfter + ft.PauseMargin)
		cancel()
		<-done
		for _, guest := range h.guests {
			if at, is := h.paused[guest.UUID]; !is || at.Sub(began) < k.o.FenceAfter {
				t.Errorf("%s: paused %v, %v after the host was cut off", guest.Name, is, at.Sub(began))
			}
		}
	})
}

// A lease is counted from the last report that a leader has accepted, not from the agent's start.
func TestALeaseBeginsWithAReport(t *testing.T) {
	k := newEnforcer(Options{})
	start := k.contactAt
	if got := k.GrantedUntil(); got.After(start) {
		t.Errorf("before any report, a lease would last until %v", got)
	}
	sent := start.Add(time.Second)
	k.Renew(sent)
	if got := k.GrantedUntil(); !got.Equal(sent.Add(k.o.FenceAfter)) {
		t.Errorf("it lasts until %v, want %v", got, sent.Add(k.o.FenceAfter))
	}
}

// The leader says that a primary is outdated, because it has just been switched over. What is left of it here is the replica.
func TestAPrimaryThatHasBecomeTheReplicaIsNotEnded(t *testing.T) {
	m := ft.Replication{Generation: 1, State: ft.ProtectionProtected, Peer: ft.Peer{Host: "host-b"}}
	instance := func(role ft.Role) *ft.PairMetadata {
		return &ft.PairMetadata{Name: "web", Role: role, Mechanism: ft.MechanismMirror, Replication: &m}
	}
	h := &connected{pausedHost{booted: booted{guest: ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestRunning, Pair: instance(ft.RolePrimary)}}}}
	k := newEnforcer(Options{
		Host: h,
		Ask: func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
			h.guest.Pair = instance(ft.RoleSecondary)
			return wire.LeaseAnswer{Decision: ft.LeaseRevoked}, nil
		},
	})
	if k.checkAndWait(t.Context()); h.guest.Pair.Role != ft.RoleSecondary || h.guest.Pair.Replication.Outdated {
		t.Errorf("%v, %+v: want a replica that is in sync", h.guest.Pair.Role, h.guest.Pair.Replication)
	}
}
