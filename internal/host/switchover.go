package host

import (
	"context"
	"errors"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// switchovers runs, in the background, the work that takes too long for the leader's PausePrimary request. That work is a
// switchover, which moves a running guest to the host of its secondary. It can also be a failover drill (a test) of a guest
// that belongs to a clustered application, because the application must be asked first.
//
// The leader repeats its request until it sees the result. A repeated request does nothing while the work is in progress. If
// the work was refused, the next request receives the refusal, once.
type switchovers struct {
	work  func(context.Context, wire.SecondaryRef) error
	onEnd func(context.Context, wire.SecondaryRef, error) // called after the result has been stored for the next request

	running sync.WaitGroup
	mu      sync.Mutex
	byGuest map[string]switchover // by guest UUID; nil after Run has stopped
}

// switchover is the state of one guest's switchover. Either the work is in progress and cancel is set, or it was refused and
// the other fields are set.
type switchover struct {
	cancel context.CancelFunc

	refusal   *ft.Refusal
	order     string // the ID of the refused switchover
	refusedAt time.Time
}

// refusalRetention is how long a refusal is kept for the leader's next request. An older refusal belongs to a switchover that the
// leader has stopped asking about, and must not fail a new one.
const refusalRetention = 15 * time.Second

func newSwitchovers(work func(context.Context, wire.SecondaryRef) error, ended func(context.Context, wire.SecondaryRef, error)) *switchovers {
	return &switchovers{work: work, onEnd: ended, byGuest: map[string]switchover{}}
}

// Run waits until ctx is cancelled, and then cancels all work and waits for it. QEMU continues a migration regardless, and the
// leader repeats its requests to the next agent.
func (s *switchovers) Run(ctx context.Context) error {
	for clock.Sleep(ctx, time.Hour) == nil {
	}
	s.mu.Lock()
	all := s.byGuest
	s.byGuest = nil
	s.mu.Unlock()
	for _, w := range all {
		if w.cancel != nil {
			w.cancel()
		}
	}
	s.running.Wait()
	return nil
}

// begin starts the work for a request in the background, unless it is already in progress. If the previous attempt for the same
// order was refused, begin returns that refusal instead.
func (s *switchovers) begin(ctx context.Context, r wire.SecondaryRef) error {
	ctx, cancel := clock.WithCancel(context.WithoutCancel(ctx))
	if begun, err := s.admit(clock.Now(ctx), r, cancel); !begun {
		cancel()
		return err
	}
	clock.Go(ctx, func(ctx context.Context) {
		defer s.running.Done()
		defer cancel()
		if err := s.work(ctx, r); ctx.Err() == nil {
			s.finish(clock.Now(ctx), r, err)
			s.onEnd(ctx, r, err)
		}
	})
	return nil
}

// admit registers new work for a guest and returns true, unless the agent is stopping, work is in progress, or a refusal is waiting
// to be returned.
func (s *switchovers) admit(now time.Time, r wire.SecondaryRef, cancel context.CancelFunc) (begun bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch last := s.byGuest[r.UUID]; {
	case s.byGuest == nil:
		return false, &ft.Fault{Code: ft.FaultUnavailable, Text: "the agent is stopping"}
	case last.cancel != nil:
		return false, nil
	case last.refusal != nil && last.order == r.Order && now.Sub(last.refusedAt) <= refusalRetention:
		delete(s.byGuest, r.UUID)
		return false, last.refusal
	}
	s.byGuest[r.UUID] = switchover{cancel: cancel}
	s.running.Add(1)
	return true, nil
}

// finish records that the work for a guest is over. If err is a refusal, it is kept for the leader's next request.
func (s *switchovers) finish(now time.Time, r wire.SecondaryRef, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byGuest, r.UUID)
	if refusal, refused := errors.AsType[*ft.Refusal](err); refused && s.byGuest != nil {
		s.byGuest[r.UUID] = switchover{refusal: refusal, order: r.Order, refusedAt: now}
	}
}

// switchOver moves a guest to the host of its secondary. If the request names no target, it only pauses the guest for a drill.
func (h *Host) switchOver(ctx context.Context, r wire.SecondaryRef) error {
	if r.To == "" {
		return h.drill(ctx, r.UUID)
	}
	d, err := driverFor[protect.Switcher](h, r.UUID)
	if err != nil {
		return err
	}
	h.leases.BeginSwitchover(r.UUID)
	return d.Switch(ctx, h.engine.Lease(r.UUID), r)
}

// CancelSwitchover handles the leader's request to cancel a switchover, so that the guest stays on this host if it still can.
// The leader's next request for that switchover receives the refusal.
func (h *Host) CancelSwitchover(_ context.Context, peer ft.HostID, r wire.SecondaryRef) error {
	if !h.Protects() {
		return h.noProtection()
	}
	if err := h.o.Leader.Admit(r.Term); err != nil {
		return err
	}
	if err := h.o.Leader.RequireLeader(peer, "cancels a switchover"); err != nil {
		return err
	}
	d, err := driverFor[protect.Switcher](h, r.UUID)
	if err == nil {
		d.CancelSwitch(r)
	}
	return err
}

// drill pauses a primary, if its application allows that, so that its secondary can take over.
func (h *Host) drill(ctx context.Context, uuid string) error {
	g, err := h.o.Libvirt.Guest(ctx, uuid)
	if err != nil || g.Pair == nil || g.Pair.Replication == nil {
		return err
	}
	if err := h.o.Local.MayLeave(ctx, uuid, g.Pair.Replication.Peer.Host); err != nil {
		return err
	}
	return h.leases.PauseForDrill(ctx, g)
}

// switchoverEnded logs a failed switchover and triggers a report to the leader. If a refused switchover has left the guest paused, its
// lease is expired, so that the lease enforcer decides when to resume it.
func (h *Host) switchoverEnded(ctx context.Context, r wire.SecondaryRef, err error) {
	log := h.log("lease").With().Str("guest", r.Pair).Str("to", string(r.To)).Logger()
	if refusal, refused := errors.AsType[*ft.Refusal](err); refused {
		log.Warn().Err(refusal).Msg("the switchover was refused: the guest stays on this host")
		h.leases.ExpireIfPaused(ctx, r.UUID)
	} else if err != nil {
		log.Warn().Err(err).Msg("the outcome of the switchover is unknown: the leader will retry")
	}
	h.o.Leader.ReportSoon()
}
