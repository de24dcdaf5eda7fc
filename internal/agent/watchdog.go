package agent

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/watchdog"
)

// goodbyeTimeout is how long an agent that ends waits for a leader to learn that the watchdog is disarmed.
const goodbyeTimeout = 5 * time.Second

// Watchdog is an armed watchdog. It resets this host if it is not petted in time.
type Watchdog interface {
	Pet(timeout time.Duration) error // the reset comes at most timeout from now
	Close() error                    // disarms it
}

// hostWatchdog does what protect.SelfReset decides about this host's watchdog. If the agent is dead, nobody pets it either.
type hostWatchdog struct {
	open   func() (Watchdog, error)
	guard  *guard
	report func() // requests a report soon
	log    zerolog.Logger

	mu     sync.Mutex
	reset  lease.SelfReset
	dev    Watchdog // nil: disarmed
	ends   bool     // the agent is ending
	failed string   // why it could not be armed
}

// buildWatchdog returns the watchdog that the configuration asks for, or nil.
func (a *Agent) buildWatchdog() *hostWatchdog {
	path := a.cfg.Failover.Watchdog
	if path == "" || a.guard == nil {
		return nil
	}
	open := a.o.Watchdog
	if open == nil {
		open = func(path string, timeout time.Duration) (Watchdog, error) { return watchdog.Open(path, timeout) }
	}
	return &hostWatchdog{
		open:  func() (Watchdog, error) { return open(path, lease.WatchdogTimeoutMin) },
		guard: a.guard, reset: lease.SelfReset{FenceAfter: a.cfg.Failover.FenceAfter}, report: a.reportSoon.kick, log: a.component("watchdog"),
	}
}

// resetAfter is the promise in the reports (protect.SelfReset.Promise).
func (d *hostWatchdog) resetAfter() time.Duration {
	if d == nil {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dev == nil {
		return 0
	}
	return d.reset.Promise()
}

// trouble returns why the watchdog is not armed although it should be; empty if all is well.
func (d *hostWatchdog) trouble() string {
	if d == nil {
		return ""
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed
}

// Run pets the watchdog until ctx ends.
func (d *hostWatchdog) Run(ctx context.Context) error {
	d.guard.begin()
	if d.reset.ArmsAtOnce(time.Since(d.guard.lookout().Contact)) {
		d.arm()
	}
	tick := time.NewTicker(lease.PetEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			d.tend()
		}
	}
}

func (d *hostWatchdog) arm() {
	dev, err := d.open()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		if d.failed != err.Error() {
			d.log.Error().Err(err).Msg("the watchdog is not armed: if this host is lost, its guests start elsewhere only when an operator confirms that it is off")
		}
		d.failed = err.Error()
		return
	}
	d.dev, d.failed = dev, ""
	d.log.Info().Dur("timeout_ms", lease.WatchdogTimeout).Msg("the watchdog is armed")
	d.report()
}

// tend does what is needed now, and reports whether the watchdog is armed.
func (d *hostWatchdog) tend() bool {
	is := d.guard.lookout()
	d.mu.Lock()
	is.Armed, is.Ends = d.dev != nil, d.ends
	care, report := d.reset.Tend(time.Now(), is)
	if !is.Armed {
		d.mu.Unlock()
		if care == lease.CareArm {
			d.arm()
		}
		return false
	}
	defer d.mu.Unlock()
	if report {
		d.report()
	}
	if care == lease.CareDisarm {
		d.disarm()
		return false
	}
	if err := d.guard.last.write(time.Since(is.Contact)); err != nil {
		d.log.Warn().Err(err).Msg("the time of the last contact with a leader was not stored: if the agent crashes, this host may pause its guests too late")
	}
	if care == lease.CarePet {
		if err := d.dev.Pet(d.reset.Timeout(time.Now(), is)); err != nil {
			d.log.Error().Err(err).Msg("the watchdog does not respond, and may reset this host")
		}
	}
	return true
}

// disarm disarms the watchdog; d.mu is held.
func (d *hostWatchdog) disarm() {
	if err := d.dev.Close(); err != nil {
		d.log.Error().Err(err).Msg("the watchdog could not be disarmed, and may reset this host")
	} else {
		d.log.Info().Msg("the watchdog is disarmed")
	}
	d.dev = nil
	d.guard.last.forget()
}

// goodbye disarms the watchdog when the agent ends: an upgrade or a stop must not reset the host. The other parts still
// run, so that a leader can be told first.
func (d *hostWatchdog) goodbye() {
	if d == nil {
		return
	}
	d.mu.Lock()
	d.ends = true
	d.mu.Unlock()
	end := time.NewTimer(goodbyeTimeout)
	defer end.Stop()
	tick := time.NewTicker(leader.ReportGap)
	defer tick.Stop()
	for d.tend() {
		select {
		case <-tick.C:
			continue
		case <-end.C:
		}
		d.mu.Lock()
		if d.dev != nil {
			d.log.Warn().Msg("no leader was reached to learn that the watchdog is disarmed: guests of this host may run twice")
			d.disarm()
		}
		d.mu.Unlock()
		return
	}
}

// lookout returns what the watchdog needs to know about the primaries of this host.
func (g *guard) lookout() lease.Lookout {
	g.mu.Lock()
	defer g.mu.Unlock()
	return lease.Lookout{Contact: g.contact, Newest: g.newest, Bare: g.bare}
}
