package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/promote"
	"ftagent/internal/wire"
)

// handovers hands mirrored guests of this host to their copies, on the leader's order, and halts COLO primaries that are
// members of groups. The leader repeats the order: while a handover is under way, a repetition does nothing, and the reason
// for a failed one is returned once.
type handovers struct {
	toCopy     func(ctx context.Context, r wire.SecondaryRef) error // colo.Engine.Switch; nil: no guest here can have a copy
	hypervisor Hypervisor
	leave      *promote.Leave
	guard      *guard

	asked chan wire.SecondaryRef
	mu    sync.Mutex
	under map[string]bool
	no    map[string]handoverRefusal
}

// handoverRefusal is why a handover failed, and when.
type handoverRefusal struct {
	why *ft.Refusal
	at  time.Time
}

// refusalFor is how long a refusal waits for the leader to repeat its order. One that nobody has fetched by then belongs to a
// switch that has ended.
const refusalFor = 15 * time.Second

func newHandovers(h Hypervisor, leave *promote.Leave, g *guard) *handovers {
	return &handovers{hypervisor: h, leave: leave, guard: g, asked: make(chan wire.SecondaryRef), under: map[string]bool{}, no: map[string]handoverRefusal{}}
}

// Run carries out the handovers until ctx ends. QEMU continues after that, and the leader orders it again from the next
// agent.
func (h *handovers) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-h.asked:
			all.Go(func() { h.carry(ctx, r) })
		}
	}
}

// begin starts a handover, or returns the reason why the last one failed.
func (h *handovers) begin(ctx context.Context, r wire.SecondaryRef) error {
	h.mu.Lock()
	no, under := h.no[r.UUID].why, h.under[r.UUID]
	if time.Since(h.no[r.UUID].at) > refusalFor {
		no = nil
	}
	delete(h.no, r.UUID)
	h.under[r.UUID] = under || no == nil
	h.mu.Unlock()
	switch {
	case no != nil:
		return no
	case under:
		return nil
	}
	select {
	case h.asked <- r:
		return nil
	case <-ctx.Done():
		h.mu.Lock()
		delete(h.under, r.UUID)
		h.mu.Unlock()
		return ctx.Err()
	}
}

// mayLeave returns a *ft.Refusal if the application of a guest wants it to stay.
func (h *handovers) mayLeave(ctx context.Context, uuid string, to ft.HostID) error {
	g, err := h.hypervisor.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	return h.leave.Check(ctx, g, to)
}

// halt pauses a COLO primary, so that its secondary can take over.
func (h *handovers) halt(ctx context.Context, r wire.SecondaryRef) error {
	g, err := h.hypervisor.Guest(ctx, r.UUID)
	if err != nil || g.Pair == nil || g.Pair.Replication == nil {
		return err
	}
	if err := h.leave.Check(ctx, g, g.Pair.Replication.Peer.Host); err != nil {
		return err
	}
	return h.guard.haltFor(ctx, g)
}

// hand hands a mirrored guest to its copy.
func (h *handovers) hand(ctx context.Context, r wire.SecondaryRef) error {
	h.guard.hands(r.UUID) // by the leader's order it may run until it has been handed over
	inner, done := h.guard.carries(ctx, r.UUID)
	defer done()
	return h.toCopy(inner, r)
}

func (h *handovers) carry(ctx context.Context, r wire.SecondaryRef) {
	do := h.hand
	if r.To == "" {
		do = h.halt
	}
	err := do(ctx, r)
	if ctx.Err() != nil {
		return
	}
	no := new(ft.Refusal)
	stays := errors.As(err, &no)
	h.mu.Lock()
	delete(h.under, r.UUID)
	if stays {
		h.no[r.UUID] = handoverRefusal{no, time.Now()}
	}
	h.mu.Unlock()
	log := h.guard.log.With().Str("guest", r.Pair).Str("to", string(r.To)).Logger()
	switch {
	case stays:
		log.Warn().Err(no).Msg("the guest cannot switch to its other host, and stays")
		h.guard.stands(ctx, r.UUID)
	case err != nil:
		log.Warn().Err(err).Msg("how far the guest is on its way to its other host is not known: the leader asks again")
	}
	h.guard.report()
}
