package livemigrate

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/sim/virtsim"
)

// libvirt does not take autostart along when a guest migrates.
func TestAutostartIsKept(t *testing.T) {
	starts := func(t *testing.T, r *rig, at ft.HostID) bool {
		t.Helper()
		n, err := r.hosts[at].Needs(t.Context(), "uuid-vm-1s")
		if err != nil {
			t.Fatal(err)
		}
		return n.Autostart
	}
	set := func(t *testing.T, r *rig) {
		t.Helper()
		if err := r.hosts["src"].SetAutostart(t.Context(), "uuid-vm-1s", true); err != nil {
			t.Fatal(err)
		}
	}
	for _, on := range []bool{true, false} {
		inBubble(t, func(t *testing.T, r *rig) {
			if on {
				set(t, r)
			}
			if s := r.take(t, order()); s.Phase != ft.OrderDone || starts(t, r, "dst") != on {
				t.Errorf("autostart %v: %+v, and at the destination %v", on, s, !on)
			}
		})
	}
	t.Run("the agent is restarted meanwhile, and the destination's is silent for a moment", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			stop := r.run()
			set(t, r)
			if _, err := r.executor.Take(t.Context(), order()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			stop()
			r.restart(t)
			defer r.run()()
			r.cut("dst", true)
			time.Sleep(10 * time.Second)
			r.cut("dst", false)
			if s := r.ended("p-1/1.1"); s.Phase != ft.OrderDone || !starts(t, r, "dst") {
				t.Errorf("%+v, and it does not start with its new host", s)
			}
		})
	})
	t.Run("the destination's agent is restarted meanwhile", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			set(t, r)
			time.AfterFunc(5*time.Second, func() { r.restartDestination(t, "dst") })
			if s := r.take(t, order()); s.Phase != ft.OrderDone || !starts(t, r, "dst") {
				t.Errorf("%+v, and it does not start with its new host", s)
			}
		})
	})
	t.Run("it stayed", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			set(t, r)
			r.hosts["dst"].Next(virtsim.Script{Break: errors.New("connection reset")})
			if s := r.take(t, order()); s.Phase != ft.OrderFailed || !starts(t, r, "src") {
				t.Errorf("%+v, and autostart is lost", s)
			}
		})
	})
	t.Run("a destination that rejects the request is asked once", func(t *testing.T) {
		inBubble(t, func(t *testing.T, r *rig) {
			set(t, r)
			r.rejects = true
			began := time.Now()
			if s := r.take(t, order()); s.Phase != ft.OrderDone || time.Since(began) > 12*time.Second {
				t.Errorf("%+v after %v", s, time.Since(began))
			}
		})
	})
}
