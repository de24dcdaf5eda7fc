package agent

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/ledger"
	"ftagent/internal/livemigrate"
	"ftagent/internal/wire"
)

// backend answers the API (api.Backend).
type backend struct {
	leaderAPI
	*guestAPI
	moveAPI
	voterAPI
	*keysAPI
	*hostAPI
}

func newBackend(a *Agent) *backend {
	voter := voterAPI{
		Cluster: a.Cluster, fenceDevices: a.fenceDevices, terms: a.terms, others: a.raft != nil, help: a.fenceHelp,
		peers: a.peers, reportSoon: a.reportSoon, recovering: new(sync.Mutex), log: a.log,
	}
	host := &hostAPI{
		Cluster: a.Cluster, fenceDevices: a.fenceDevices, cfg: a.cfg, version: a.o.Version, hypervisor: a.o.Hypervisor, info: a.info,
		place: &a.place, promotions: a.promotions, leave: a.leave(), watchdog: a.watchdog, keys: a.keys, audit: a.audit, peers: a.peers, leader: leaderAPI{a.lead},
		probePorts: a.probePorts,
	}
	return &backend{leaderAPI{a.lead}, a.guests, moveAPI{a.executor, a.destination, a.guests}, voter, a.keys, host}
}

// leaderAPI answers what only the leader can answer.
type leaderAPI struct{ *lead }

// leading returns the leader part of this agent, or a fault if this host does not lead.
func (b leaderAPI) leading() (*lead, error) {
	if !b.lead.leading() {
		return nil, errNotLeading
	}
	return b.lead, nil
}

// Version describes this agent.
func (b *hostAPI) Version(ctx context.Context) wire.VersionInfo {
	v := wire.VersionInfo{Version: b.version, Host: b.Host, Driver: b.hypervisor.Driver(), Leadership: b.Leadership(), Cluster: b.ID(), Ledger: b.LedgerState()}
	if f, err := b.hypervisor.Facts(ctx); err != nil {
		v.Hypervisor = err.Error()
	} else {
		v.Hypervisor = f.Hypervisor
	}
	return v
}

// Status evaluates the leader's view.
func (b leaderAPI) Status(context.Context) (ft.Status, error) {
	l, err := b.leading()
	if err != nil {
		return ft.Status{}, err
	}
	return l.status(l.view(), l.Voter.Ledger()), nil
}

// status evaluates a view. People, checks and metrics all use its result.
func (l *lead) status(v ft.View, ledger ledger.Ledger) ft.Status {
	s := fdmatrix.Status(v.Snapshot)
	s.Leader, s.Term = &v.Leadership.Leader, v.Leadership.Term
	s.ViewAgeS = float64(v.Age.Milliseconds()) / 1000
	s.Settled, s.Unsettled = v.Unsettled == "", v.Unsettled
	s.Auto, s.Failover = l.autoStatus(), l.failoverTerms(len(v.Hosts))
	s.Alarms = append(s.Alarms, v.Alarms...)
	settings := l.settings()
	for i := range s.Hosts {
		if hv := v.Host(s.Hosts[i].Name); hv != nil {
			s.Hosts[i].Detail, s.Hosts[i].Driver, s.Hosts[i].Metrics = hv.Detail, hv.Driver, hv.Metrics
		}
		if after := settings.StartsAfter(&v, s.Hosts[i].Name); after > settings.Failover.PromoteAfter {
			s.Hosts[i].StartsAfterS = after.Seconds()
		}
	}
	s.CountOthers(&v)
	for i := range s.Pairs {
		if c := v.ProtectedPair(s.Pairs[i].Name); c != nil {
			s.Pairs[i].Protection = &c.Protection
		}
	}
	takeovers(s.Pairs, &v, settings)
	s.Alarms = append(append(s.Alarms, l.failoverAlarms()...), l.olderVoters()...)
	s.Alarms = append(s.Alarms, l.hurtVoters()...)
	s.Alarms = append(s.Alarms, orphaned(ledger.Run, &v)...)
	if run := ledger.Run; run != nil {
		sum := run.Summary()
		s.Run = &sum
	}
	s.Controls = inForce(ledger.Controls, time.Now())
	return s
}

// Snapshot returns the view in the file format.
func (b leaderAPI) Snapshot(context.Context) (ft.Snapshot, error) {
	l, err := b.leading()
	if err != nil {
		return ft.Snapshot{}, err
	}
	return l.view().Snapshot, nil
}

// Run returns the run of a plan; the id "current" means the current one.
func (b leaderAPI) Run(_ context.Context, id string) (wire.RunView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.RunView{}, err
	}
	run := b.Voter.Ledger().Run
	if run == nil || id != "current" && run.Plan.ID != id {
		text := fmt.Sprintf("plan %q has not been applied", id)
		if id == "current" {
			text = "no plan has been applied yet"
		}
		return wire.RunView{}, &ft.Fault{Code: ft.FaultInput, Text: text, Hint: "apply one with: ftctl rebalance"}
	}
	return l.runView(run), nil
}

// runView adds the progress of the open moves, as their source hosts report it.
func (l *lead) runView(run *ft.Run) wire.RunView {
	rv := wire.RunView{Run: *run, Orders: []ft.OrderStatus{}}
	v := l.view()
	rv.Held, rv.MendedUntil = l.holds(&v), leader.MendedUntil(run, l.settings(), v.Snapshot, time.Now())
	for i, m := range run.Plan.Moves {
		if hv := v.Host(run.Carrier(m)); hv != nil && run.Moves[i].Attempt > 0 {
			if st := hv.Order(ft.OrderID(run, m.ID, run.Moves[i].Attempt)); st != nil {
				rv.Orders = append(rv.Orders, *st)
			}
		}
	}
	return rv
}

// Follow yields the run at each change until it has ended.
func (b leaderAPI) Follow(ctx context.Context, id string) iter.Seq2[wire.RunView, error] {
	return func(yield func(wire.RunView, error) bool) {
		l, err := b.leading()
		if err != nil {
			yield(wire.RunView{}, err)
			return
		}
		changed, done := l.watch()
		defer done()
		for {
			rv, err := b.Run(ctx, id)
			if !yield(rv, err) || err != nil || rv.Run.Outcome != ft.RunRunning {
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
		}
	}
}

// TakeReport accepts a host's report if this host leads.
func (b leaderAPI) TakeReport(ctx context.Context, peer ft.HostID, r ft.Report) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	l.note(ctx, peer)
	return l.take(r)
}

// moveAPI takes part in the migrations from and to this host.
type moveAPI struct {
	executor    *livemigrate.Executor
	destination *livemigrate.Destination
	guests      *guestAPI
}

// TakeOrder accepts an order from the leader. The order's term decides whether the sender still leads, not its name.
func (b moveAPI) TakeOrder(ctx context.Context, _ ft.HostID, o ft.Order) (ft.OrderStatus, error) {
	return b.executor.Take(ctx, o)
}

// AbortOrder aborts an order of this host for the leader.
func (b moveAPI) AbortOrder(ctx context.Context, _ ft.HostID, o wire.OrderAbort) (ft.OrderStatus, error) {
	return b.executor.Abort(ctx, o)
}

// Reserve reserves room for a guest that will move here.
func (b moveAPI) Reserve(ctx context.Context, _ ft.HostID, r wire.ReservationRequest) (wire.Reservation, error) {
	return b.destination.Reserve(ctx, r)
}

// Release releases that reservation.
func (b moveAPI) Release(_ context.Context, peer ft.HostID, orderID string) error {
	b.destination.Release(peer, orderID)
	return nil
}

// Autostart makes a guest that has moved here start with this host, as it did on the host that it came from. For a guest
// other than a secondary or a member of a group, that host must have reserved its room.
func (b moveAPI) Autostart(ctx context.Context, peer ft.HostID, uuid string) error {
	g, err := b.guests.Guest(ctx, uuid)
	if err != nil {
		return err
	}
	if g.Group == nil && (g.Pair == nil || g.Pair.Role != ft.RoleSecondary) && !b.destination.CameFrom(peer, uuid) {
		return &ft.Refusal{Code: ft.RefusedNotSecondary, Detail: fmt.Sprintf("%s on %s did not come from %s, which does not decide about it", g.Name, b.guests.Host, peer)}
	}
	return b.guests.hypervisor.SetAutostart(ctx, uuid, true)
}

// Hung returns the protected guests of this host whose QEMU does not answer.
func (b *guestAPI) Hung(context.Context) ([]string, error) {
	if b.colo == nil {
		return []string{}, nil
	}
	return b.colo.watch.Hung()
}

// Guest asks libvirt for the current state of a guest of this host.
func (b *guestAPI) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	g, err := b.hypervisor.Guest(ctx, uuid)
	if err != nil && b.hypervisor.IsNoGuest(err) {
		// A definite no. The caller may rely on this error, and on no other.
		return g, &ft.Refusal{Code: ft.RefusedNotHere, Detail: err.Error()}
	}
	return b.withCOLO([]ft.Guest{g})[0], err
}
