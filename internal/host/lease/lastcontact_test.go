package lease

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// resetting is a watchdog that goes on when its agent has crashed.
type resetting struct {
	due     time.Time // of the reset
	timeout time.Duration
	open    bool
}

func (d *resetting) hasReset() bool { return time.Now().After(d.due) }

func (d *resetting) Pet(timeout time.Duration) error {
	if !d.hasReset() {
		d.due, d.timeout, d.open = time.Now().Add(timeout), timeout, true
	}
	return nil
}

// closeOnDeath is what the kernel does when the agent dies.
func (d *resetting) closeOnDeath() {
	if d.open {
		d.Pet(d.timeout)
	}
	d.open = false
}

func (d *resetting) Close() error {
	if !d.hasReset() {
		d.due, d.open = time.Now().Add(24*time.Hour), false
	}
	return nil
}

// The agent of a host that is cut off crashes again and again, each time before it has been without a leader for
// failover.fence_after itself. The guest is paused, or the watchdog resets the host.
func TestAnAgentThatCrashesAgainAndAgain(t *testing.T) {
	for name, refuses := range map[string]bool{"its guest can be paused": false, "its guest cannot": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began, dev := time.Now(), &resetting{due: time.Now().Add(ft.WatchdogTimeout)}
				last := LastContact{Store: statefile.Dir(t.TempDir()), Uptime: func() time.Duration { return time.Since(began) + time.Hour }}
				host, _, _, _ := watchdogOf(refuses)
				reset := dev.hasReset
				for time.Since(began) < time.Minute && !reset() {
					_, k, d, _ := watchdogOf(refuses)
					k.o.Host, k.o.LastContact, k.contactAt = listing{host}, last, time.Time{}
					k.o.Ask = func(context.Context, wire.LeaseRequest) (wire.LeaseAnswer, error) {
						return wire.LeaseAnswer{}, errors.New("no leader")
					}
					d.open = func(time.Duration) (Device, error) { return dev, dev.Pet(watchdogTimeoutMin) } // the kernel counts from its opening
					ctx, crash := context.WithTimeout(t.Context(), 3500*time.Millisecond)
					var parts sync.WaitGroup
					parts.Go(func() { _ = k.Run(ctx) })
					parts.Go(func() { _ = d.Run(ctx) })
					parts.Wait()
					crash()
					dev.closeOnDeath()
					time.Sleep(2 * time.Second) // until systemd starts it again
				}
				if took := time.Since(began); reset() != refuses || refuses && dev.due.Sub(began) > 25*time.Second {
					t.Errorf("after %v the host was reset: %v, want %v; it was due after %v", took, reset(), refuses, dev.due.Sub(began))
				}
			})
		})
	}
}

// An agent that starts long after a crash does not pause guests at once, because a leader may hear it in a moment.
func TestAnOldContactDoesNotCount(t *testing.T) {
	up := time.Hour
	f := LastContact{Store: statefile.Dir(t.TempDir()), Uptime: func() time.Duration { return up }}
	if ago := f.read(time.Minute); ago != 0 {
		t.Errorf("nothing was written: %v", ago)
	}
	if err := f.write(5 * time.Second); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ up, want time.Duration }{{time.Hour + 2*time.Second, 7 * time.Second}, {2 * time.Hour, 0}, {time.Second, 0}} {
		if up = tt.up; f.read(time.Minute) != tt.want {
			t.Errorf("%v after the boot: %v ago, want %v", up, f.read(time.Minute), tt.want)
		}
	}
}

// An agent crashes with the watchdog armed, long after its last contact with a leader. The next agent takes the watchdog over as
// soon as it has seen that no guest runs without a lease, and not before.
func TestTheNextAgentTakesOverARunningWatchdog(t *testing.T) {
	for name, tt := range map[string]struct {
		state         ft.GuestState
		hung, isReset bool
	}{
		"no primary runs":            {state: ft.GuestShutOff},
		"a primary cannot be paused": {state: ft.GuestRunning, isReset: true},
		"libvirt hangs":              {state: ft.GuestShutOff, hung: true, isReset: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				due := began.Add(watchdogTimeoutMin)
				dev := &resetting{due: due}
				h, k, d, _ := watchdogOf(true)
				h.guest.State, k.contactAt = tt.state, time.Time{}
				if tt.hung {
					k.o.Host = listing{&hungLibvirt{*h, errors.New("no answer in time")}}
				}
				k.o.LastContact = LastContact{Store: statefile.Dir(t.TempDir()), Uptime: func() time.Duration { return time.Since(began) + time.Hour }}
				if err := k.o.LastContact.write(17 * time.Second); err != nil {
					t.Fatal(err)
				}
				d.open = func(timeout time.Duration) (Device, error) { return dev, dev.Pet(timeout) }
				ctx, stop := context.WithTimeout(t.Context(), time.Minute)
				defer stop()
				var parts sync.WaitGroup
				parts.Go(func() { _ = k.Run(ctx) })
				parts.Go(func() { _ = d.Run(ctx) })
				parts.Wait()
				if dev.hasReset() != tt.isReset || tt.isReset && !dev.due.Equal(due) {
					t.Errorf("the host was reset: %v, want %v; the reset was delayed by %v", dev.hasReset(), tt.isReset, dev.due.Sub(due))
				}
			})
		})
	}
}
