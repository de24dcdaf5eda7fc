package cluster

import (
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/livemigrate"
	"ftagent/internal/sim/netsim"
)

// carried is a move order on the host that executes it. Package livemigrate makes the decisions, and the waits between them are
// simulated with events instead of a goroutine.
type carried struct {
	a     *agent
	o     ft.Order
	guest ft.Guest
	over  bool // libvirt has answered, or the existing job has ended
	// The remaining fields are used only by the checks.
	begun   time.Duration
	asked   time.Duration // when the primary's host answered
	primary *host         // where the primary really ran at that moment
	judged  [2]ft.Labels  // labels of the primary's host and of the destination, as the source knew them then
	granted time.Duration
	inPlace bool // the destination was over capacity at the grant, but had an old process of the guest that will be replaced
}

const (
	checkTimeout   = 5 * time.Second
	lookAgain      = 2 * time.Second
	progressEvery  = 500 * time.Millisecond
	migrateTimeout = time.Minute
)

func refusal(code, detail string) *ft.Refusal { return &ft.Refusal{Code: code, Detail: detail} }

// take accepts an order from the leader, like livemigrate's Executor.Take.
func (a *agent) take(o ft.Order) (ft.OrderStatus, error) {
	s := a.s
	a.sees(o.Term)
	if err := a.terms.Admit(o.Term); err != nil {
		return ft.OrderStatus{}, err
	}
	st, isNew, err := s.o.Mutants.enter(a, o)
	if err != nil || !isNew {
		return st, err
	}
	a.keep()
	s.checkTaken(a, o)
	c := &carried{a: a, o: o}
	a.after(s.between(0, 5*time.Millisecond), "carry out", c.begin)
	return st, nil
}

// keep persists the agent's orders on the host's simulated disk.
func (a *agent) keep() { a.kept = a.orders.Records() }

// abortOrder corresponds to Executor.Abort.
func (a *agent) abortOrder(o wire.OrderAbort) (ft.OrderStatus, error) {
	a.sees(o.Term)
	if err := a.terms.Admit(o.Term); err != nil {
		return ft.OrderStatus{}, err
	}
	r, ok := a.orders.Get(o.ID)
	if !ok {
		return ft.OrderStatus{}, refusal(ft.RefusedUnknownOrder, string(a.name)+" knows no such order")
	}
	a.stopOrder(o.ID, refusal(ft.RefusedAborted, string(o.Leader)+" has asked for it"))
	return r.Status, nil
}

func (a *agent) stopOrder(id string, why *ft.Refusal) {
	a.orders.Change(id, func(r *livemigrate.StoredOrder) { r.RequestAbort(why) })
	a.keep()
}

func (c *carried) begin() {
	a := c.a
	uuid := c.o.GuestUUID()
	c.begun = a.s.now
	if other, ok := a.orders.Claim(uuid, c.o.ID); !ok {
		c.fail(refusal(ft.RefusedBusy, c.o.Move.Domain+" is being moved already, by order "+other))
		return
	}
	if a.frozen {
		a.after(checkTimeout, "libvirt does not answer", func() {
			c.refused(refusal(ft.RefusedHypervisor, string(a.name)+": libvirt does not answer"))
		})
		return
	}
	d := a.domain(uuid)
	if d != nil {
		c.guest = d.guest()
	}
	judge := a.s.o.Mutants.judge()
	if c.o.Pair.Mechanism.IsMirroredOrCOLO() {
		c.beginReplace(d != nil)
		return
	}
	if err := judge.guest(a.name, c.o, c.guest, d != nil); err != nil {
		c.refused(err)
		return
	}
	if err := judge.destination(a.name, c.o, a.host); err != nil {
		c.refused(err)
		return
	}
	c.askPrimary(judge)
}

// beginReplace starts the order of a COLO pair or mirrored guest, which the primary's host executes.
func (c *carried) beginReplace(found bool) {
	a := c.a
	err := livemigrate.JudgeProtectedGuest(a.name, c.o, c.guest, found)
	if err == nil && c.o.Move.Destination() != "" {
		err = livemigrate.JudgeDestinationAtSource(a.name, c.o, a.host)
	}
	if err != nil {
		c.refused(err)
		return
	}
	c.asked, c.primary = a.s.now, a.host
	c.reserve()
}

func (c *carried) askPrimary(judge judges) {
	a, s := c.a, c.a.s
	p := *c.o.Pair.Primary
	at := s.host(p.Host)
	pm, _ := a.member(at)
	dm, _ := a.member(s.host(c.o.Move.To))
	c.judged = [2]ft.Labels{pm.Labels, dm.Labels}
	type answer struct {
		guest   ft.Guest
		at      time.Duration
		primary *host
	}
	call(a, at, "where is the primary", checkTimeout, func(b *agent) (answer, error) {
		g, err := b.lookFor(p.UUID)
		return answer{g, s.now, s.primaryOf(c.o.Move.Pair)}, err
	}, func(resp answer, err error) {
		g := resp.guest
		c.asked, c.primary = resp.at, resp.primary // taken from this answer, because the request may be delivered twice
		if err != nil {
			err = judge.unknownPrimary(refusal(ft.RefusedPrimary, "the primary on "+string(p.Host)+": "+err.Error()))
		} else {
			err = judge.primary(c.o, g)
		}
		if err != nil {
			c.refused(err)
			return
		}
		c.reserve()
	})
}

// lookFor answers a request for one of the agent's guests.
func (a *agent) lookFor(uuid string) (ft.Guest, error) {
	if a.frozen {
		return ft.Guest{}, netsim.ErrTimeout
	}
	d := a.domain(uuid)
	if d == nil {
		return ft.Guest{}, refusal(ft.RefusedNotHere, "no such guest")
	}
	return a.withHealth([]ft.Guest{d.guest()})[0], nil
}

func (c *carried) reserve() {
	a, s := c.a, c.a.s
	uuid := c.o.GuestUUID()
	if d := a.domain(uuid); d != nil && d.job != nil && !a.frozen {
		c.found()
		return
	}
	if c.o.Move.Destination() == "" {
		c.reserved(nil)
		return
	}
	dst := s.host(c.o.Move.To)
	call(a, dst, "reserve", checkTimeout, func(b *agent) (struct{}, error) {
		old := b.instance(uuid)
		c.granted, c.inPlace = s.now, old != nil && old.qemu() != nil && b.used().Short(b.capacity) != ""
		return struct{}{}, b.grant(wire.ReservationRequest{Order: c.o, Source: a.name, Guest: c.guest})
	}, func(_ struct{}, err error) {
		var no *ft.Refusal
		switch {
		case errors.As(err, &no):
			c.refused(no)
			return
		case err != nil:
			c.refused(refusal(ft.RefusedUnreachable, string(dst.name)+": "+err.Error()))
			return
		}
		c.reserved(dst)
	})
}

// reserved starts an order whose capacity has been reserved on dst. dst is nil if the order needs no capacity.
func (c *carried) reserved(dst *host) {
	a, s, uuid := c.a, c.a.s, c.o.GuestUUID()
	err := a.terms.Admit(c.o.Term)
	if err == nil {
		a.orders.Change(c.o.ID, func(r *livemigrate.StoredOrder) { err = r.Begin() })
		a.keep()
	}
	if err != nil {
		c.release()
		c.refused(err)
		return
	}
	if c.o.Pair.Mechanism.IsMirroredOrCOLO() {
		s.checkCarries(c)
		c.carry(false)
		return
	}
	c.watch()
	a.migrate(uuid, dst, c, func(err error) {
		c.over = true
		c.conclude(err)
	})
}

// grant corresponds to Destination.Reserve.
func (a *agent) grant(r wire.ReservationRequest) error {
	s := a.s
	a.sees(r.Order.Term)
	if err := a.terms.Admit(r.Order.Term); err != nil {
		return err
	}
	if err := s.o.Mutants.judge().arrival(a.name, r, a.host, a.isCordoned()); err != nil {
		return err
	}
	if a.frozen {
		return refusal(ft.RefusedHypervisor, string(a.name)+": libvirt does not answer")
	}
	err := s.o.Mutants.grant(a, r)
	if err == nil {
		s.truth.granted(a.host, r.Order.ID, livemigrate.DemandOf(r))
	}
	return err
}

// found adopts a migration job that is already running, and waits until it has ended.
func (c *carried) found() {
	uuid := c.o.Pair.FirstSecondary().UUID
	// Ignore the error, because the job must be watched even if the order was told to stop.
	c.a.orders.Change(c.o.ID, func(r *livemigrate.StoredOrder) { _ = r.Begin() })
	c.a.keep()
	c.watch()
	var look func()
	look = func() {
		if d := c.a.domain(uuid); !c.a.frozen && (d == nil || d.job == nil) {
			c.over = true
			c.conclude(errors.New("the migration that was under way has ended"))
			return
		}
		c.a.after(progressEvery, "watch", look)
	}
	c.a.after(progressEvery, "watch", look)
}

// watch aborts a migration that has exceeded its time limit or was told to stop, as soon as libvirt accepts the abort.
func (c *carried) watch() {
	a := c.a
	a.kick()
	a.after(migrateTimeout, "migration takes too long", func() {
		if !c.over {
			a.stopOrder(c.o.ID, refusal(ft.RefusedTimeout, "it took too long"))
		}
	})
	var tick func()
	tick = func() {
		if c.over {
			return
		}
		if r, ok := a.orders.Get(c.o.ID); ok && r.Stop != nil && a.abort(c.o.Pair.FirstSecondary().UUID) {
			return
		}
		a.after(2*progressEvery, "watch", tick)
	}
	a.after(2*progressEvery, "watch", tick)
}

// conclude finds out where the guest runs, and only then reports how the order ended.
func (c *carried) conclude(cause error) {
	a, s := c.a, c.a.s
	search := livemigrate.Locator{Order: c.o, Cause: cause}
	uuid := c.o.Pair.FirstSecondary().UUID
	var look func()
	look = func() {
		here := a.lookHere(uuid)
		call(a, s.host(c.o.Move.To), "where is the guest", checkTimeout, func(b *agent) (ft.Guest, error) { return b.lookFor(uuid) },
			func(g ft.Guest, err error) {
				var there livemigrate.Sighting
				var no *ft.Refusal
				if err == nil {
					there = livemigrate.Sighting{Answered: true, State: g.State}
				} else {
					there.Answered = errors.As(err, &no) && no.Code == ft.RefusedNotHere
				}
				if r, ok := a.orders.Get(c.o.ID); ok && r.Stop != nil {
					search.Cause = refusal(r.Stop.Code, "aborted: "+r.Stop.Detail)
				}
				found := search.Found(livemigrate.Locate(here, there, cause == nil))
				c.update(func(st *ft.OrderStatus) {
					st.Phase = found.Phase
					st.Code = found.Code
					st.Detail = found.Detail
					st.Stayed = found.Stayed
				})
				if found.Phase.Ended() {
					a.orders.Unclaim(uuid)
					c.release()
					return
				}
				a.after(lookAgain, "look again", look)
			})
	}
	look()
}

func (a *agent) lookHere(uuid string) (here livemigrate.Sighting) {
	if a.frozen {
		return here
	}
	here.Answered = true
	if d := a.domain(uuid); d != nil {
		here.State, here.Leaving = d.state, d.job != nil
	}
	return here
}

// resumeAll continues the orders that an earlier agent left open.
func (a *agent) resumeAll() {
	for _, r := range a.orders.Open() {
		c := &carried{a: a, o: r.Order, begun: a.s.now}
		if other, ok := a.orders.Claim(r.Order.GuestUUID(), r.Order.ID); !ok {
			c.fail(refusal(ft.RefusedBusy, "it is being moved already, by order "+other))
			continue
		}
		a.after(a.s.between(0, 20*time.Millisecond), "resume", func() { c.resume(r) })
	}
}

func (c *carried) resume(r livemigrate.StoredOrder) {
	if c.o.Pair.Mechanism.IsMirroredOrCOLO() {
		c.resumeReplace(r)
		return
	}
	here := c.a.lookHere(c.o.Pair.FirstSecondary().UUID)
	st, ended := r.ResultAfterRestart(here)
	switch {
	case ended:
		c.release()
		c.a.orders.Unclaim(c.o.Pair.FirstSecondary().UUID)
		c.update(func(now *ft.OrderStatus) {
			now.Phase = st.Phase
			now.Code = st.Code
			now.Detail = st.Detail
		})
	case here.Leaving:
		c.found()
	case here.Answered:
		c.conclude(errors.New("the migration ended while the agent was away"))
	default:
		c.a.after(lookAgain, "look again", func() { c.resume(r) })
	}
}

func (c *carried) release() {
	if c.o.Move.To == "" {
		return
	}
	call(c.a, c.a.s.host(c.o.Move.To), "release", checkTimeout, func(b *agent) (struct{}, error) {
		b.reservations.Release(c.a.name, c.o.ID)
		b.s.truth.released(b.host, c.o.ID)
		return struct{}{}, nil
	}, func(struct{}, error) {})
}

func (c *carried) refused(err error) {
	c.a.orders.Unclaim(c.o.GuestUUID())
	c.fail(err)
}

func (c *carried) fail(err error) {
	code := ft.RefusedMigration
	var no *ft.Refusal
	if errors.As(err, &no) {
		code = no.Code
	}
	c.update(func(st *ft.OrderStatus) { st.Phase, st.Code, st.Detail = ft.OrderFailed, code, err.Error() })
}

func (c *carried) update(change func(*ft.OrderStatus)) {
	c.a.orders.Update(c.o.ID, func(st *ft.OrderStatus) {
		change(st)
		c.a.s.trace.add("%s: order %s %v %s", c.a.name, c.o.ID, st.Phase, st.Code)
		if st.Phase == ft.OrderFailed {
			c.a.s.fig.refusal(st.Code)
		}
	})
	c.a.keep()
	c.a.kick()
}
