package lease

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

const (
	// shutdownTimeout is how long an exiting agent waits for a leader to learn that the watchdog is being disarmed.
	shutdownTimeout = 5 * time.Second
	// shutdownPoll is how often an exiting agent checks whether a leader has learnt of the disarming.
	shutdownPoll = 250 * time.Millisecond
)

// Device is an armed watchdog. It resets this host if it is not petted in time.
type Device interface {
	Pet(timeout time.Duration) error // the host is reset at most timeout from now
	Close() error                    // disarms the watchdog
}

// Watchdog resets this host if a primary runs without a lease (its time-limited right to run), because the Enforcer cannot
// pause it or the agent is dead. That lets the leader start the guest elsewhere without a split brain. Each report to the
// leader promises how soon that reset would happen. resetPolicy makes the decisions, and Watchdog operates the device. A nil
// *Watchdog promises nothing.
type Watchdog struct {
	enforcer *Enforcer
	open     func(timeout time.Duration) (Device, error)
	log      zerolog.Logger

	mu           sync.Mutex
	policy       resetPolicy
	dev          Device // nil while disarmed
	agentExiting bool   // the agent is exiting
	armFailure   string // why the last attempt to arm it failed
}

// NewWatchdog returns the Watchdog for the leases of an Enforcer. The function open arms the device.
func NewWatchdog(e *Enforcer, open func(timeout time.Duration) (Device, error), log zerolog.Logger) *Watchdog {
	return &Watchdog{enforcer: e, open: open, log: log, policy: resetPolicy{fenceAfter: e.o.FenceAfter}}
}

// ResetAfter returns the promise for this host's reports (ft.Report.ResetAfter). It returns 0 if the watchdog is not armed, or
// is about to be disarmed.
func (w *Watchdog) ResetAfter() time.Duration {
	if w == nil {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dev == nil {
		return 0
	}
	return w.policy.promise()
}

// ArmError returns why the watchdog could not be armed, or an empty string if there is no problem.
func (w *Watchdog) ArmError() string {
	if w == nil {
		return ""
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.armFailure
}

// Run arms, pets and disarms the watchdog until ctx ends.
func (w *Watchdog) Run(ctx context.Context) error {
	w.enforcer.begin(ctx)
	if monitor := w.enforcer.o.ReplicaMonitor; monitor != nil {
		monitor.PollRelay(ctx) // the relay knows the age of the heartbeat leases, however often the agent has crashed
	}
	if w.policy.armsAtOnce(clock.Now(ctx), w.enforcer.hostState(ctx)) {
		w.arm()
	} else {
		w.mu.Lock()
		w.policy.armingPostponed = true
		w.mu.Unlock()
	}
	for clock.Sleep(ctx, petEvery) == nil {
		w.step(ctx)
	}
	return nil
}

// Shutdown disarms the watchdog when the agent exits, because an upgrade or a stop must not reset the host. The agent must keep
// sending reports during the call, so that a leader learns of the disarming first. After shutdownTimeout the watchdog is
// disarmed regardless.
func (w *Watchdog) Shutdown(ctx context.Context) {
	if w == nil {
		return
	}
	w.mu.Lock()
	w.agentExiting = true
	w.mu.Unlock()
	ctx, cancel := clock.WithTimeout(ctx, shutdownTimeout)
	defer cancel()
	for w.step(ctx) && clock.Sleep(ctx, shutdownPoll) == nil {
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dev != nil {
		w.log.Warn().Msg("no leader has been informed that the watchdog is disarmed: a split brain of this host's guests is possible")
		w.disarm()
	}
}

// hostState returns the Enforcer's part of what the resetPolicy needs. The Watchdog fills in armed and agentExiting.
func (e *Enforcer) hostState(ctx context.Context) hostState {
	heartbeatLeaseEnd := e.earliestHeartbeatLeaseEnd(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	// The last check must be late enough to have seen every guest that has begun to serve under the leader's lease.
	checkSawAll := e.lastCheck.beganAt.After(e.contactAtLastGrant.Add(e.o.FenceAfter))
	return hostState{contactAt: e.contactAt, heartbeatLeaseEnd: heartbeatLeaseEnd, noneNeedsLeader: checkSawAll && !e.lastCheck.needLeader, lastCheck: e.lastCheck, noLibvirt: e.noLibvirt}
}

// step arms, pets or disarms the watchdog as the policy says. It reports whether the watchdog was armed and still is.
func (w *Watchdog) step(ctx context.Context) bool {
	e := w.enforcer
	state := e.hostState(ctx)
	w.mu.Lock()
	state.armed, state.agentExiting = w.dev != nil, w.agentExiting
	action, promiseChanged := w.policy.next(clock.Now(ctx), state)
	if !state.armed {
		w.mu.Unlock()
		if action == arm {
			w.arm()
		}
		return false
	}
	defer w.mu.Unlock()
	if promiseChanged {
		e.o.Report()
	}
	if action == disarm {
		w.disarm()
		return false
	}
	if err := e.o.LastContact.write(clock.Now(ctx).Sub(state.contactAt)); err != nil {
		w.log.Warn().Err(err).Msg("the time of the last contact with a leader was not stored: if the agent crashes, this host may pause its guests too late")
	}
	if action == pet {
		if err := w.dev.Pet(w.policy.timeout(clock.Now(ctx), state)); err != nil {
			w.log.Error().Err(err).Msg("the watchdog does not respond, and may reset this host")
		}
	}
	return true
}

func (w *Watchdog) arm() {
	dev, err := w.open(watchdogTimeoutMin)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		if w.armFailure != err.Error() {
			w.log.Error().Err(err).Msg("the watchdog is not armed: if this host is lost, its guests start elsewhere only when an operator confirms that it is off")
		}
		w.armFailure = err.Error()
		return
	}
	w.dev, w.armFailure = dev, ""
	w.log.Info().Dur("timeout_ms", ft.WatchdogTimeout).Msg("the watchdog is armed")
	w.enforcer.o.Report()
}

// disarm disarms the watchdog, and removes the stored time of the last contact. The caller holds w.mu.
func (w *Watchdog) disarm() {
	if err := w.dev.Close(); err != nil {
		w.log.Error().Err(err).Msg("the watchdog could not be disarmed, and may reset this host")
	} else {
		w.log.Info().Msg("the watchdog is disarmed")
	}
	w.dev = nil
	w.enforcer.o.LastContact.forget()
}
