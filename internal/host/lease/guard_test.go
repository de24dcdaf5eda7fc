package lease

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/syncrep"
)

// relayed is a host with a relay, a guest whose writes go through that relay, and a leader that does not answer.
type relayed struct {
	t      *testing.T
	k      *Enforcer
	notes  statefile.Store
	stop   func()
	events chan struct{} // of libvirt

	mu sync.Mutex
	booted
	silent       time.Time // when the replica stopped answering heartbeats; zero if it answers
	lastTry      bool      // it answers one that is sent now
	notRequired  bool      // the relay does not know the guest's process
	relayDown    bool      // it cannot tell of an end
	exiting      bool      // that has ended, and libvirt has not noticed
	outdatesSelf bool
	delay        time.Duration // of that answer
	outdated     int
	refuses      bool // QEMU cannot be paused
	hung         bool // libvirt
	answer       *ft.LeaseDecision
	reset        time.Time // when the watchdog resets the host
}

func withRelayed(t *testing.T, f func(t *testing.T, h *relayed)) {
	synctest.Test(t, func(t *testing.T) {
		h := &relayed{t: t, notes: statefile.Dir(t.TempDir()), events: make(chan struct{}, 1)}
		h.guest = ft.Guest{UUID: "u-1", Name: "web", State: ft.GuestRunning, Pair: &ft.PairMetadata{
			Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror,
			Replication: &ft.Replication{Generation: 1, State: ft.ProtectionProtected, ReplicaRequired: true, Peer: ft.Peer{Host: "host-b"}},
		}}
		h.start()
		defer func() { h.stop() }()
		time.Sleep(1300 * time.Millisecond)
		f(t, h)
	})
}

// start starts an agent.
func (h *relayed) start() {
	k := newEnforcer(Options{Host: h, ReplicaMonitor: replicaMonitorOf{h}, Store: h.notes, Ask: h.ask})
	dog := NewWatchdog(k, func(d time.Duration) (Device, error) { return h, h.Pet(d) }, zerolog.Nop())
	ctx, cancel := context.WithCancel(h.t.Context())
	var parts sync.WaitGroup
	parts.Go(func() { _ = k.Run(ctx) })
	parts.Go(func() {
		for err := error(nil); err == nil; _, err = clock.Receive(ctx, time.Hour, h.events) {
			all, _ := k.o.Host.List(ctx) // it may hang
			k.NoticeStarts(ctx, all)
		}
	})
	parts.Go(func() { _ = dog.Run(ctx) })
	h.k, h.stop = k, func() { cancel(); parts.Wait() }
}

func (h *relayed) restart() { h.stop(); h.start() }

func (h *relayed) do(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// listed returns the guest as libvirt lists it now: a copy, which the test's later changes do not reach.
func (h *relayed) listed() (g ft.Guest) {
	h.do(func() {
		g = h.guest
		g.Pair = new(*g.Pair)
		g.Pair.Replication = new(*g.Pair.Replication)
	})
	return g
}

// after lets time pass, and checks the guest's state, and that its host was not reset.
func (h *relayed) after(d time.Duration, want ft.GuestState) {
	h.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.guest.State != want || want.Active() && time.Now().After(h.reset) {
		h.t.Fatalf("after %v it is %v, want %v; the reset is due in %v", d, h.guest.State, want, time.Until(h.reset))
	}
}

func (h *relayed) ask(ctx context.Context, _ wire.LeaseRequest) (wire.LeaseAnswer, error) {
	var answer *ft.LeaseDecision
	if h.do(func() { answer = h.answer }); answer != nil {
		h.k.Renew(time.Now())
		return wire.LeaseAnswer{Decision: *answer}, nil
	}
	<-ctx.Done()
	return wire.LeaseAnswer{}, ctx.Err()
}

func (h *relayed) Guests(context.Context) ([]ft.Guest, error) {
	var hung bool
	if h.do(func() { hung = h.hung }); hung {
		return nil, errors.New("no answer")
	}
	return []ft.Guest{h.listed()}, nil
}

func (h *relayed) Pause(context.Context, string) (err error) {
	h.do(func() {
		if err = errors.New("no answer"); !h.refuses && !h.hung {
			h.guest.State, h.guest.Stopped, err = ft.GuestPaused, ft.StopPaused, nil
		}
	})
	return err
}

func (h *relayed) Resume(context.Context, string) error {
	h.do(func() { h.guest.State, h.guest.Stopped = ft.GuestRunning, ft.StopNone })
	return nil
}

func (h *relayed) Destroy(ctx context.Context, uuid string) (err error) {
	h.do(func() { err = h.booted.Destroy(ctx, uuid) })
	return err
}

func (h *relayed) Write(ctx context.Context, g ft.Guest, e ft.ReplicationEvent) (err error) {
	h.do(func() { err = h.booted.Write(ctx, g, e) })
	return err
}

func (h *relayed) Restore(context.Context, string) error { return nil }

func (h *relayed) Answers(context.Context, string) (is bool) {
	h.do(func() { is = !h.exiting })
	return is
}

func (h *relayed) Health(string) (ft.ReplicationHealth, bool) {
	return ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, Paused: h.listed().State == ft.GuestPaused, For: time.Minute}, true
}

func (h *relayed) Pet(timeout time.Duration) error {
	h.do(func() {
		if h.reset.IsZero() || time.Now().Before(h.reset) {
			h.reset = time.Now().Add(timeout)
		}
	})
	return nil
}

func (h *relayed) Close() error { return h.Pet(24 * time.Hour) } // longer than any test

// replicaMonitorOf implements ReplicaMonitor.
type replicaMonitorOf struct{ h *relayed }

func (replicaMonitorOf) PollRelay(context.Context)               {}
func (replicaMonitorOf) Guests() []string                        { return []string{"u-1"} }
func (replicaMonitorOf) MarkLost(string, ft.OutdatedSet, string) {}

func (l replicaMonitorOf) Ended(string) { l.h.do(func() { l.h.notRequired = true }) }

func (l replicaMonitorOf) Status(string) (s syncrep.Status) {
	l.h.do(func() {
		if !l.h.relayDown {
			s = syncrep.Status{PolledAt: time.Now(), Fresh: true}
		}
		if l.h.notRequired {
			return
		}
		if s.Required, s.LeaseUntil = []syncrep.Replica{{Generation: 1}}, time.Now().Add(ft.DefaultTolerance.Lease()); !l.h.silent.IsZero() {
			s.LeaseUntil = l.h.silent.Add(ft.DefaultTolerance.Lease())
		}
	})
	return s
}

func (l replicaMonitorOf) Renew(ctx context.Context, _ string) {
	answers := false
	l.h.do(func() {
		if answers = l.h.lastTry; answers {
			l.h.silent = time.Now()
		}
	})
	if !answers {
		<-ctx.Done()
	}
}

func (l replicaMonitorOf) OutdateSelf(ctx context.Context, all []syncrep.Replica) error {
	return l.Outdate(ctx, all)
}

func (l replicaMonitorOf) Outdate(ctx context.Context, all []syncrep.Replica) (err error) {
	var delay time.Duration
	l.h.do(func() { delay = l.h.delay })
	if delay > 0 {
		if err := clock.Sleep(ctx, delay); err != nil {
			return err
		}
	}
	l.h.do(func() {
		if err = errors.New("nobody answers"); l.h.outdatesSelf {
			l.h.outdated, err = all[0].Generation, nil
		}
	})
	return err
}

func (replicaMonitorOf) Override(context.Context, []syncrep.Replica) (bool, error) { return true, nil }

// Each check waits for the leader meanwhile. The replica is kept, and the next agent knows whose pause it finds.
func TestAGuestIsPausedBeforeItsReplicaMayStart(t *testing.T) {
	for _, restart := range []bool{false, true} {
		withRelayed(t, func(t *testing.T, h *relayed) {
			h.do(func() { h.silent = time.Now() })
			h.after(ft.DefaultTolerance.Lease(), ft.GuestRunning)
			h.after((ft.DefaultTolerance.StartDelay()-ft.DefaultTolerance.Lease())/2, ft.GuestPaused)
			if restart {
				h.restart()
			}
			if g := h.shown(); g.State != ft.GuestPaused || g.Stopped != ft.StopNone {
				t.Errorf("it is shown as %v, stopped %q: nobody fails over a guest that its owner has paused", g.State, g.Stopped)
			}
			h.after(time.Minute, ft.GuestPaused)
			h.do(func() { h.silent = time.Time{} })
			h.after(time.Second, ft.GuestRunning)
			if state := h.listed().Pair.State(); state != ft.Protected || h.outdated > 0 {
				t.Errorf("it is %v, outdated up to %d: want it to keep its replica", state, h.outdated)
			}
		})
	}
}

func TestAGuestGetsOneMoreTry(t *testing.T) {
	withRelayed(t, func(_ *testing.T, h *relayed) {
		h.do(func() { h.silent, h.lastTry = time.Now(), true })
		for range 100 {
			h.after(200*time.Millisecond, ft.GuestRunning)
		}
	})
}

// Also if its owner pauses it after an earlier lapse.
func TestAGuestThatItsOwnerHasPausedStaysSo(t *testing.T) {
	withRelayed(t, func(t *testing.T, h *relayed) {
		for _, want := range []ft.GuestState{ft.GuestRunning, ft.GuestPaused} {
			h.do(func() { h.silent = time.Now() })
			h.after(time.Minute, ft.GuestPaused)
			h.restart()
			h.do(func() { h.silent = time.Time{} })
			h.after(time.Minute, want)
			_ = h.Pause(t.Context(), "u-1")
		}
		if g := h.shown(); g.Stopped != ft.StopPaused {
			t.Errorf("it is shown as stopped %q", g.Stopped)
		}
	})
}

// The owner pauses the guest after the last listing, and just before the guard pauses it.
func TestAnOwnersPauseJustBeforeTheLeaseEndsIsKept(t *testing.T) {
	withRelayed(t, func(t *testing.T, h *relayed) {
		h.do(func() { h.silent = time.Now() })
		h.after(ft.DefaultTolerance.Lease()+lastTryTimeout-time.Millisecond, ft.GuestRunning)
		_ = h.Pause(t.Context(), "u-1")
		h.after(time.Minute, ft.GuestPaused)
		h.do(func() { h.silent = time.Time{} })
		h.after(time.Minute, ft.GuestPaused)
	})
}

// libvirt keeps a request that it has not answered, and may carry it out when the lease is back.
func TestALatePauseIsUndone(t *testing.T) {
	for _, restart := range []bool{false, true} {
		withRelayed(t, func(t *testing.T, h *relayed) {
			h.do(func() { h.silent, h.refuses = time.Now(), true })
			time.Sleep(ft.DefaultTolerance.StartDelay())
			h.do(func() { h.silent, h.refuses = time.Time{}, false })
			h.after(5*time.Second, ft.GuestRunning)
			if restart {
				h.restart()
			}
			h.after(20*time.Second, ft.GuestRunning)
			_ = h.Pause(t.Context(), "u-1")
			h.after(5*time.Second, ft.GuestRunning)
			h.after(lateCallWindow, ft.GuestRunning)
			_ = h.Pause(t.Context(), "u-1") // by its owner
			h.after(time.Minute, ft.GuestPaused)
		})
	}
}

func TestHeartbeatsDoNotEndADrill(t *testing.T) {
	withRelayed(t, func(t *testing.T, h *relayed) {
		if err := h.k.PauseForDrill(t.Context(), h.listed()); err != nil {
			t.Fatal(err)
		}
		h.restart()
		h.after(time.Minute, ft.GuestPaused)
		h.do(func() { h.answer = new(ft.LeaseGranted) })
		h.k.Renew(time.Now())
		h.after(5*time.Second, ft.GuestRunning)
	})
}

func TestAGuestThatWasFailedOverIsDestroyed(t *testing.T) {
	withRelayed(t, func(_ *testing.T, h *relayed) {
		h.do(func() { h.silent, h.answer = time.Now(), new(ft.LeaseWait) })
		h.after(time.Minute, ft.GuestPaused)
		h.do(func() { h.answer = new(ft.LeaseRevoked) })
		h.after(5*time.Second, ft.GuestShutOff)
	})
}

func TestAGuestWithoutARequiredReplica(t *testing.T) {
	t.Run("it is restarted, and needs no lease under the next agent", func(t *testing.T) {
		withRelayed(t, func(_ *testing.T, h *relayed) {
			h.do(func() { h.notRequired, h.outdatesSelf = true, true })
			h.after(5*time.Second, ft.GuestRunning)
			h.do(func() { h.outdatesSelf = false })
			h.restart()
			h.after(time.Minute, ft.GuestRunning)
		})
	})
	t.Run("it is restarted, and nobody answers", func(t *testing.T) {
		withRelayed(t, func(t *testing.T, h *relayed) {
			h.do(func() { h.notRequired = true })
			h.after(5*time.Second, ft.GuestPaused)
			h.after(time.Minute, ft.GuestPaused)
			if _, err := h.k.Standalone(t.Context(), h.k.Waits()[0]); err != nil {
				t.Fatal(err)
			}
			h.after(time.Second, ft.GuestRunning)
		})
	})
	t.Run("it is restarted while the relay is down", func(t *testing.T) {
		withRelayed(t, func(_ *testing.T, h *relayed) {
			h.do(func() { h.relayDown = true })
			h.after(time.Minute, ft.GuestRunning) // the agent's heartbeats keep the guest running
			h.do(func() { h.guest.State = ft.GuestShutOff })
			h.after(CallTimeout+2*CheckEvery, ft.GuestShutOff)
			h.do(func() { h.guest.State = ft.GuestRunning })
			h.after(CallTimeout+3*CheckEvery, ft.GuestPaused)
		})
	})
	t.Run("it is restarted on a host that is cut off", func(t *testing.T) {
		for outdatesSelf, then := range map[bool]ft.GuestState{false: ft.GuestPaused, true: ft.GuestRunning} {
			withRelayed(t, func(_ *testing.T, h *relayed) {
				h.after(ft.DefaultTolerance.StartDelay(), ft.GuestRunning)
				h.do(func() { h.notRequired, h.outdatesSelf, h.delay = true, outdatesSelf, 2*CallTimeout })
				h.after(CallTimeout+CheckEvery+outdateSelfTimeout, ft.GuestPaused) // a check may be waiting for the leader
				h.after(time.Minute, then)
			})
		}
	})
	t.Run("it is started from the images that it has left for its replica", func(t *testing.T) {
		withRelayed(t, func(t *testing.T, h *relayed) {
			h.do(func() {
				h.notRequired, h.outdatesSelf, h.guest.Pair.Replication.LocalDiskFailure = true, true, "vda: full"
			})
			if h.after(5*time.Second, ft.GuestShutOff); h.outdated > 0 {
				t.Error("its replica can no longer take over")
			}
		})
	})
	t.Run("it has crashed", func(t *testing.T) {
		withRelayed(t, func(t *testing.T, h *relayed) {
			h.do(func() { h.notRequired, h.outdatesSelf, h.exiting = true, true, true })
			if h.after(time.Minute, ft.GuestRunning); h.outdated > 0 {
				t.Error("its replica can no longer take over")
			}
		})
	})
}

func TestTheWatchdogFollowsTheHeartbeats(t *testing.T) {
	t.Run("neither the leader nor libvirt answers", func(t *testing.T) {
		withRelayed(t, func(_ *testing.T, h *relayed) {
			h.do(func() { h.hung = true })
			h.after(time.Minute, ft.GuestRunning)
		})
	})
	for name, crashes := range map[string]bool{"the guest cannot be paused": false, "and the agent crashes again and again": true} {
		t.Run(name, func(t *testing.T) {
			withRelayed(t, func(t *testing.T, h *relayed) {
				lastHeartbeat := time.Now()
				h.do(func() { h.silent, h.refuses = lastHeartbeat, true })
				for range 20 {
					if time.Sleep(3 * time.Second); crashes {
						h.restart()
					}
				}
				h.do(func() {
					if got := h.reset.Sub(lastHeartbeat); got > ft.QuietAfter || got < ft.DefaultTolerance.StartDelay() {
						t.Errorf("the host is reset %v after the last beat, want at most %v", got, ft.QuietAfter)
					}
				})
			})
		})
	}
}
