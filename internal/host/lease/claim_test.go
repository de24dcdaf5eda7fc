package lease

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
)

// suspend pauses the guest through libvirt, as its owner or some work does.
func (h *relayed) suspend() { _ = h.Pause(h.t.Context(), "u-1") } // it does not refuse

// shown returns the guest as the cluster sees it.
func (h *relayed) shown() ft.Guest { return h.k.AsReported(h.listed()) }

// The enforcer leaves a claimed pause to the operation that claimed it. If the operation has left the guest paused, or its
// agent has died, the enforcer resumes the guest without a leader.
func TestAPauseThatWorkHasLeft(t *testing.T) {
	for _, killed := range []bool{false, true} {
		withRelayed(t, func(t *testing.T, h *relayed) {
			end := h.k.Claim(t.Context(), "u-1")
			h.suspend()
			h.after(time.Minute, ft.GuestPaused)
			if g := h.shown(); g.State != ft.GuestRunning || g.Stopped != ft.StopNone {
				t.Errorf("in the pause it is shown as %v, %q: want it running", g.State, g.Stopped)
			}
			if killed {
				h.restart()
			} else {
				end(false)
			}
			h.after(2*CallTimeout, ft.GuestRunning)
			h.after(lateCallWindow+2*CallTimeout, ft.GuestRunning)
			h.suspend()
			h.after(time.Minute, ft.GuestPaused)
		})
	}
}

// libvirt may carry out a pause after the agent that has asked for it is dead.
func TestAPauseThatOutlivesItsAgent(t *testing.T) {
	withRelayed(t, func(t *testing.T, h *relayed) {
		h.k.Claim(t.Context(), "u-1")
		h.restart()
		h.after(20*time.Second, ft.GuestRunning)
		h.suspend()
		h.after(2*CallTimeout, ft.GuestRunning)
	})
}

// The record of a claimed pause is gone once the operation has resumed the guest, so a later pause by an operator lasts.
func TestTheOwnerPausesAGuestRightAfterSomeWork(t *testing.T) {
	for _, killed := range []bool{false, true} {
		withRelayed(t, func(t *testing.T, h *relayed) {
			h.k.Claim(t.Context(), "u-1")(true)
			if h.suspend(); killed {
				h.restart()
			}
			h.after(time.Minute, ft.GuestPaused)
			if g := h.shown(); g.Stopped != ft.StopPaused {
				t.Errorf("it is shown as %v, %q: want its owner's pause", g.State, g.Stopped)
			}
		})
	}
}

// The claim is recorded while the guest is still a replica. The guest runs only when its switchover has released the claim and
// the leader agrees.
func TestAGuestThatHasArrivedAndIsLeftPaused(t *testing.T) {
	for _, killed := range []bool{false, true} {
		withRelayed(t, func(t *testing.T, h *relayed) {
			become := func(r ft.Role) { h.do(func() { h.guest.Pair.Role = r }) }
			become(ft.RoleSecondary)
			h.suspend()
			end := h.k.ClaimArrival(t.Context(), "u-1")
			h.after(time.Minute, ft.GuestPaused)
			become(ft.RolePrimary)
			h.do(func() { h.silent = time.Now() })
			h.after(2*CallTimeout, ft.GuestPaused)
			h.do(func() { h.silent = time.Time{} }) // that would end a lapse
			h.after(2*CallTimeout, ft.GuestPaused)
			if killed {
				h.restart()
			} else {
				end(false)
			}
			h.after(2*CallTimeout, ft.GuestPaused)
			h.do(func() { h.answer = new(ft.LeaseGranted) })
			h.k.Renew(time.Now())
			h.after(2*CallTimeout, ft.GuestRunning)
		})
	}
}

// A switchover has sent the memory of a guest that its owner has paused, and has failed. Each request is an entry in the ledger.
func TestAGuestThatStaysPausedAfterItsSwitchoverAsksOnce(t *testing.T) {
	meta := &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Generation: 1, ReplicaRequired: true}}
	o := Observation{
		Guest:           ft.Guest{State: ft.GuestPaused, Pair: meta, Health: &ft.ReplicationHealth{Mode: "none", Sent: true, For: time.Minute}},
		PausedInLibvirt: true, FenceAfter: 10 * time.Second,
	}
	l, requests := Lease{state: Held, outdatedUpTo: 1}, 0
	o.ReplicaStatus.Fresh = true
	for range 10 * longPauseChecks {
		if l.Next(o) == ActionRequest {
			requests++
			l.Grant(l.Request("host-a", "u-1", *meta, ActionRequest), ft.FailoverRecord{})
		}
	}
	if requests != 1 {
		t.Errorf("it has asked %d times, want once", requests)
	}
}

// libvirt does not answer a paused start, and executes it after the window for a late pause has ended. The guest is resumed all
// the same, but a pause by its owner is not taken for that start.
func TestAPausedStartThatTakesEffectLate(t *testing.T) {
	const late, never = 2 * lateCallWindow, 2 * lateStartWindow
	type phase struct {
		state ft.GuestState
		lasts time.Duration
	}
	starts := map[string]func(*relayed){
		"in a failover": func(h *relayed) { h.k.ClaimArrival(h.t.Context(), "u-1")(false) },
		"by the enforcer": func(h *relayed) {
			h.stop() // only the goroutine of Run may begin a task
			h.k.startPaused(h.t.Context(), h.listed(), byOperator, func(context.Context) error { return context.DeadlineExceeded })
			synctest.Wait()
			h.start()
		},
	}
	for name, tt := range map[string]struct {
		phases []phase
		want   ft.GuestState
	}{
		"the request waits":              {[]phase{{ft.GuestShutOff, late}}, ft.GuestRunning},
		"the start is slow":              {[]phase{{ft.GuestShutOff, late}, {ft.GuestIncoming, never}}, ft.GuestRunning},
		"its owner starts and pauses it": {[]phase{{ft.GuestShutOff, late}, {ft.GuestRunning, 2 * CallTimeout}}, ft.GuestPaused},
		"its owner starts it paused":     {[]phase{{ft.GuestShutOff, never}}, ft.GuestPaused},
	} {
		for how, start := range starts {
			t.Run(how+", "+name, func(t *testing.T) {
				withRelayed(t, func(t *testing.T, h *relayed) {
					h.do(func() {
						h.guest.State, h.answer = ft.GuestShutOff, new(ft.LeaseGranted)
						h.guest.Pair.Replication.Peer = ft.Peer{} // it has taken over
					})
					time.Sleep(2 * CallTimeout)
					start(h)
					for _, p := range tt.phases {
						h.do(func() { h.guest.State = p.state })
						for range p.lasts / time.Second {
							h.k.Renew(time.Now())
							time.Sleep(time.Second)
						}
					}
					h.suspend()
					h.after(2*CallTimeout, tt.want)
				})
			})
		}
	}
}
