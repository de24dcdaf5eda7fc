package power

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file has the steps that send power requests. A request is sent even if the status already shows its result, because the report
// of the guest's host may be out of date.

// startsAtOnce and stopsAtOnce limit the number of concurrent requests. Fewer starts are allowed because a start puts load on
// its host, whereas a stop mostly waits for the guest.
const startsAtOnce, stopsAtOnce = 4, 16

// nextSteps returns the next steps of a start or a stop.
func (g *Power) nextSteps(l Leader, s *operation.State) (steps []operation.Step) {
	turns := g.remainingTurns(s)
	if len(turns) == 0 {
		return nil
	}
	inherited := slices.DeleteFunc(slices.Concat(turns...), func(m *member) bool { return !m.wasBegun || m.isSent })
	if len(inherited) > 0 && s.Cancel != nil { // Without a cancellation, their requests are simply sent again.
		steps = append(steps, g.watchStep(inherited))
	}
	if g.isStart() && g.Several {
		return append(steps, g.startStep(l, s, turns))
	}
	return append(steps, g.turnStep(l, turns[0]))
}

// step returns a step for some guests that does nothing yet. Only the request for a single guest makes a step fail.
func (g *Power) step(kind operation.Kind, members []*member) operation.Step {
	scope, noun := scopeOf(members), string(g.Do)
	if g.Do == wire.PowerDestroy {
		noun = "power-off"
	}
	return operation.Step{Name: fmt.Sprintf("the %s of %s", noun, scope.Names()), Kind: kind, Guests: scope.Guests, OnFailure: operation.FailsFor(g.Guests[0])}
}

// watchStep returns the step that waits for the results of requests that an earlier leader may have sent.
func (g *Power) watchStep(members []*member) operation.Step {
	step := g.step(operation.Closing, members)
	step.Do = func(ctx context.Context, r *operation.Run) error {
		for _, m := range members {
			m.response = wire.PowerResponse{Pair: m.pair.Name, Host: operation.GuestOf(r.Status, m.pair.Name).Host, Changed: true}
		}
		return g.awaitResults(ctx, r, members)
	}
	return step
}

// turnStep returns the step that starts or stops some guests together.
func (g *Power) turnStep(l Leader, turn []*member) operation.Step {
	step := g.step(operation.Final, turn)
	step.Do = func(ctx context.Context, r *operation.Run) error {
		guests := operation.IndexGuests(r.Status)
		var due []*member
		for _, m := range turn {
			switch {
			case m.pair.Name == "":
				g.end(r, m, m.err)
			case g.isShuttingDown(guests.Of(m.pair.Name)):
				g.end(r, m, stillShuttingDown(m.name))
			default:
				due = append(due, m)
			}
		}
		if len(due) > 0 && !due[0].isSent {
			_ = r.MarkBegun(ctx, scopeOf(due).Guests...) // The mark only lets a cancelled operation outlast a change of the leader.
		}
		if g.Several {
			g.sendPersistently(ctx, l, r, due)
		} else if err := g.sendOne(ctx, l, r, due); err != nil || g.failover != nil {
			return err
		}
		return g.awaitResults(ctx, r, slices.DeleteFunc(due, func(m *member) bool { return !m.isSent }))
	}
	return step
}

// sendOne sends the request for a single guest, and has the step repeated if the leader's refusal ends without help.
func (g *Power) sendOne(ctx context.Context, l Leader, r *operation.Run, only []*member) error {
	g.send(ctx, l, r, only)
	if err := only[0].err; !g.becomesFailover(err) {
		return retryRefusal(err)
	}
	return nil
}

// retryRefusal has a step repeated while the leader needs further reports from the hosts.
func retryRefusal(err error) error {
	if operation.IsUnsettled(err) {
		return operation.Again(err, operation.SettleTimeout)
	}
	return operation.AgainIf(operation.IsWaitedFor, err, operation.PairChangeTimeout)
}

// sendPersistently sends the requests for a turn. It repeats those that fail temporarily, for example after an election, within one time
// limit for the whole turn.
func (g *Power) sendPersistently(ctx context.Context, l Leader, r *operation.Run, due []*member) {
	began, limit := time.Now(), min(g.Wait, operation.PairChangeTimeout)
	_ = r.Try(ctx, func() error { // Each guest keeps its own error.
		g.send(ctx, l, r, due)
		due = slices.DeleteFunc(slices.Clone(due), func(m *member) bool { return m.err == nil || !operation.IsTemporary(m.err) })
		if len(due) == 0 || time.Since(began) > limit {
			return nil
		}
		return operation.Again(due[0].err, limit)
	})
}

// send sends the requests for some guests concurrently. It leaves out those whose turn comes after a cancellation.
func (g *Power) send(ctx context.Context, l Leader, r *operation.Run, due []*member) {
	atOnce := stopsAtOnce
	if g.isStart() {
		atOnce = startsAtOnce
	}
	slots := make(chan struct{}, atOnce)
	var requests sync.WaitGroup
	defer requests.Wait()
	for _, m := range due {
		slots <- struct{}{}
		if ctx.Err() != nil || !r.MayBegin(m.Guest) {
			<-slots
			continue
		}
		m.isSent = true
		request := g.request(&r.State, m)
		requests.Go(func() {
			defer func() { <-slots }()
			m.response, m.err = l.Power(ctx, request)
			if ft.CauseOf(m.err) == ft.CauseCannotStart { // The guest's host cannot start it, but a replica may take over.
				m.response, m.err = wire.PowerResponse{Pair: request.Pair, Changed: true}, nil
			}
		})
	}
}

// rebootSteps returns the step that asks a guest to reboot, unless that is done. No host can see when a reboot has finished, so the
// step does not wait, and it never repeats a request that may have had an effect.
func (g *Power) rebootSteps(l Leader, s *operation.State) []operation.Step {
	m := g.turns[0][0]
	if m.hasEnded {
		return nil
	}
	step := g.step(operation.Final, g.turns[0])
	step.Do = func(ctx context.Context, r *operation.Run) error {
		m.err = r.SendMarked(ctx, m.Guest, func() (err error) {
			m.response, err = l.Power(ctx, g.request(&r.State, m))
			return err
		})
		if operation.IsWaitedFor(m.err) {
			return retryRefusal(m.err)
		}
		g.end(r, m, m.err)
		return nil
	}
	if m.wasBegun {
		step.Kind = operation.Closing
		step.Do = func(context.Context, *operation.Run) error {
			return exit.New(exit.Failed, m.name+": the leader has changed, and it is not known whether it was asked to reboot", statusHint(m.name))
		}
	}
	return []operation.Step{step}
}
