package cluster

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/records"
	"ftagent/internal/sim/vtime"
)

// agents sends the leader's requests over the simulated network (loop.Agents).
type agents struct{ *lead }

// requestTimeout is no shorter than the deadlines of loop.Core.
const requestTimeout = 15 * time.Second

// stalling sends a request, but may first stall the leader's agent. The request is then sent after the stall, however stale it
// has become.
func stalling[T any](ctx context.Context, a *agent, what string, send func(done func(T, error))) (T, error) {
	s := a.s
	return vtime.Await(ctx, func(done func(T, error)) {
		if s.calm || !s.chance(s.faults.pause) {
			send(done)
			return
		}
		s.fig.count("leader stalls before " + what)
		a.freeze(s.between(time.Second, 20*time.Second))
		a.after(0, what+" leaves", func() { send(done) })
	})
}

func (l agents) Order(ctx context.Context, o ft.Order) (ft.OrderStatus, error) {
	s := l.a.s
	return stalling(ctx, l.a, "an order", func(done func(ft.OrderStatus, error)) {
		s.checkOrder(l.lead, o)
		s.trace.add("%s: order %s of term %d: %v", l.a.name, o.ID, o.Term, o.Move)
		call(l.a, s.host(o.ExecutingHost()), "order", leader.OrderTimeout, func(b *agent) (ft.OrderStatus, error) { return b.take(o) }, done)
	})
}

func (l agents) Abort(ctx context.Context, source ft.HostID, o wire.OrderAbort) (ft.OrderStatus, error) {
	l.a.s.fig.count("(orders aborted)")
	l.a.s.trace.add("%s: abort %s", l.a.name, o.ID)
	return request(ctx, l.a, source, "abort", leader.OrderTimeout, func(b *agent, reply func(ft.OrderStatus, error)) { reply(b.abortOrder(o)) })
}

func (l agents) Promote(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	s, failover := l.a.s, l.a.voter.Ledger.FailoverRecord(r.Pair).Failover
	_, err := stalling(ctx, l.a, "a promotion", func(done func(struct{}, error)) {
		s.checkAsked(l.lead, r, at)
		if failover != nil {
			s.guest(r.UUID).protected.asked = failover.RecordRevision + 1
		}
		s.trace.add("%s: promote %s on %s, generation %d", l.a.name, r.Pair, at, r.Generation)
		callLong(l.a, s.host(at), "promote", requestTimeout, served("promote", func(ctx context.Context, b *agent) (struct{}, error) {
			worksOn(ctx, s.guest(r.UUID))
			ctx = context.WithValue(s.o.Mutants.Without.promoting(ctx, b.instance(r.UUID)), promotionKey{}, &promotion{SecondaryRef: r})
			return struct{}{}, b.product.Promote(ctx, l.a.name, r)
		}), done)
	})
	return err
}

// promotion is the promotion request that a thread executes. It is stored in the thread's context.
type promotion struct {
	wire.SecondaryRef
	allowed bool // the leader has permitted it at least once
}

type promotionKey struct{}

// promotionOf returns the promotion that ctx belongs to, or nil for any other work.
func promotionOf(ctx context.Context) *promotion {
	p, _ := ctx.Value(promotionKey{}).(*promotion)
	return p
}

func (l agents) Withdraw(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	s := l.a.s
	_, err := stalling(ctx, l.a, "a withdrawal", func(done func(struct{}, error)) {
		s.trace.add("%s: withdraw %s on %s, generation %d", l.a.name, r.Pair, at, r.Generation)
		callLong(l.a, s.host(at), "withdraw", requestTimeout, served("withdraw", func(ctx context.Context, b *agent) (_ struct{}, err error) {
			worksOn(ctx, s.guest(r.UUID))
			if s.o.Mutants.Without != NoWithdrawalAfterStart {
				err = b.product.WithdrawSecondary(ctx, l.a.name, r)
			}
			return struct{}{}, err
		}), done)
	})
	return err
}

func (l agents) Pause(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return peers{l.a}.tell(ctx, at, "pause", requestTimeout, func(ctx context.Context, b *agent) error {
		worksOn(ctx, b.s.guest(r.UUID))
		if r.To == "" {
			b.drills[r.UUID]++
			defer func() { b.drills[r.UUID]-- }()
		}
		return b.product.PausePrimary(ctx, l.a.name, r)
	})
}

func (l agents) Drop(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	l.a.s.fig.count("(partial replicas removed)")
	return peers{l.a}.DropSecondary(ctx, at, r)
}

// SetPair restores the metadata of a guest that has lost them.
func (l agents) SetPair(ctx context.Context, at ft.HostID, domain string, m *ft.PairMetadata) error {
	uuid := l.a.s.named(domain).uuid
	return peers{l.a}.tell(ctx, at, "restore", requestTimeout, func(ctx context.Context, b *agent) error {
		defer b.kick()
		g, err := b.kvm.Guest(ctx, uuid)
		if err != nil || records.IsRestoreObsolete(m, g.Pair) {
			return err
		}
		return b.product.ReplacePair(ctx, g, m)
	})
}
