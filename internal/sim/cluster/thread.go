package cluster

import (
	"context"
	"iter"
	"time"

	"ftagent/internal/clock"
)

// thread is code of the product that waits, running in an agent. It runs from one wait to the next, while everything
// else stands still. It ends with its agent, wherever it is. It is also the clock of that code (clock.Clock).
type thread struct {
	a      *agent
	what   string
	guest  *guest // whose operation it carries out, for the faults; nil: none
	next   func() (struct{}, bool)
	end    func()
	yield  func(struct{}) bool
	naps   int // counts its waits, so that a wake-up for an earlier one has no effect
	asleep bool
	over   bool
}

type threadKey struct{}

// threadOf returns the thread that a context belongs to, or nil.
func threadOf(ctx context.Context) *thread {
	t, _ := ctx.Value(threadKey{}).(*thread)
	return t
}

// killed is the panic that unwinds a thread whose agent has died, so that it does nothing more.
type killed struct{}

// run starts a thread, and runs it until it first waits.
func (a *agent) run(ctx context.Context, what string, work func(context.Context)) *thread {
	t := &thread{a: a, what: what}
	ctx = clock.With(context.WithValue(ctx, threadKey{}, t), t)
	t.next, t.end = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if r := recover(); r != nil && r != any(killed{}) {
				panic(r)
			}
		}()
		t.yield = yield
		work(ctx)
	})
	a.threads = append(a.threads, t)
	t.step()
	return t
}

func (t *thread) step() {
	t.asleep = false
	if _, more := t.next(); !more {
		t.over = true
		t.a.threads = remove(t.a.threads, t)
	}
}

// endThreads ends everything that an agent does.
func (a *agent) endThreads() {
	for len(a.threads) > 0 {
		t := a.threads[0]
		a.threads = a.threads[1:]
		t.over = true
		t.end()
	}
}

// sleep lets the rest of the simulation run until the given time, or until the thread is woken. 0: only until it is
// woken.
func (t *thread) sleep(until time.Duration) {
	t.naps++
	t.asleep = true
	if until > 0 {
		t.stepAt(until)
	}
	if !t.yield(struct{}{}) {
		panic(killed{})
	}
}

// wake ends a wait soon.
func (t *thread) wake() {
	if t.asleep && !t.over {
		t.naps++
		t.stepAt(t.a.s.now)
	}
}

func (t *thread) stepAt(at time.Duration) {
	n := t.naps
	t.a.after(max(0, at-t.a.s.now), t.what, func() {
		if t.naps == n && t.asleep && !t.over {
			t.step()
		}
	})
}

// Now returns the host's monotonic clock.
func (t *thread) Now() time.Time { return epoch.Add(t.a.s.now) }

// WithTimeout is context.WithTimeout.
func (t *thread) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	c := &limited{Context: ctx, s: t.a.s, until: t.Now().Add(d)}
	return c, func() {
		if !c.over {
			c.over = true
			t.wake()
		}
	}
}

// Wait sleeps until ready reports true, as clock.Clock requires.
func (t *thread) Wait(ctx context.Context, d time.Duration, ready func() bool) error {
	for until := t.a.s.now + d; ; {
		if err := ctx.Err(); err != nil || ready() || t.a.s.now >= until {
			return err
		}
		t.sleepWithin(ctx, until)
	}
}

// sleepWithin sleeps at most until ctx ends.
func (t *thread) sleepWithin(ctx context.Context, until time.Duration) {
	if end, ok := ctx.Deadline(); ok && (until == 0 || end.Sub(epoch) < until) {
		until = end.Sub(epoch)
	}
	t.sleep(until)
}

func (t *thread) pause(ctx context.Context, d time.Duration) error {
	return t.Wait(ctx, d, func() bool { return false })
}

// Go runs work in a thread of its own.
func (t *thread) Go(ctx context.Context, work func(context.Context)) (stop func()) {
	c := &limited{Context: ctx, s: t.a.s}
	beside := t.a.run(c, t.what, work)
	return func() {
		c.over = true
		for !beside.over {
			beside.step()
		}
	}
}

// limited is a context that ends in virtual time.
type limited struct {
	context.Context
	s     *Sim
	until time.Time // zero: it does not end by itself
	over  bool
}

// Deadline returns the earlier of its own deadline and that of its parent.
func (c *limited) Deadline() (time.Time, bool) {
	end, ok := c.Context.Deadline()
	if !c.until.IsZero() && (!ok || c.until.Before(end)) {
		return c.until, true
	}
	return end, ok
}

func (c *limited) Err() error {
	if err := c.Context.Err(); err != nil {
		return err
	}
	switch {
	case c.over:
		return context.Canceled
	case !c.until.IsZero() && !epoch.Add(c.s.now).Before(c.until):
		return context.DeadlineExceeded
	}
	return nil
}

// answerOf makes a thread wait for an answer that arrives as an event.
func answerOf[T any](ctx context.Context, ask func(done func(T, error))) (v T, err error) {
	t, came := threadOf(ctx), false
	ask(func(got T, e error) {
		if !came {
			v, err, came = got, e, true
			t.wake()
		}
	})
	for !came {
		if err := ctx.Err(); err != nil {
			came = true
			return v, err
		}
		t.sleepWithin(ctx, 0)
	}
	return v, err
}

// request is callLong for a thread.
func request[T any](ctx context.Context, to *host, what string, within time.Duration, handle func(*agent, func(T, error))) (T, error) {
	t := threadOf(ctx)
	return answerOf(ctx, func(done func(T, error)) {
		callLong(t.a, to, what, within, func(b *agent, reply func(T, error)) {
			handle(b, func(v T, err error) {
				if g := t.guest; g != nil && g.protected.losesAnswer && to != t.a.host {
					g.protected.losesAnswer = false
					return
				}
				reply(v, err)
			})
		}, done)
	})
}
