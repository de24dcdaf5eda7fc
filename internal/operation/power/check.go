package power

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file plans a Power before it runs.

// check returns the effect for a preview or an admission. It refuses only a single guest, because one of several that is refused must
// not keep the others from starting or stopping.
//
// Only this effect has harms. A run stops the guests of its goal whatever their state is by then, because a stop must also end a start
// that it has replaced.
func (g *Power) check(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if !g.Several {
		_, err := l.Power(api.DryRun(ctx), g.request(s, g.turns[0][0]))
		if err != nil && !operation.IsWaitedFor(err) {
			g.becomesFailover(err)
			return e, err
		}
	}
	if s.Phase == operation.Previewing {
		g.predict(ctx, l, s, e.Log())
	}
	if !g.Several && g.isReached(s) {
		return e, nil
	}
	for _, turn := range g.turns {
		step := g.step(operation.Final, turn)
		if !g.isStart() {
			step.Harms = []string{words[g.Do].verb + " " + scopeOf(turn).Names()}
		}
		e.Add(step)
	}
	isAsked := g.Several || g.turns[0][0].pair.Primary != nil
	if question := words[g.Do].question; question != "" && isAsked {
		e.Question = fmt.Sprintf(question, g.Names())
	}
	return e, nil
}

// isReached reports whether the status shows a single guest in the requested state.
func (g *Power) isReached(s *operation.State) bool {
	state := operation.GuestOf(s.Status, g.turns[0][0].pair.Name).State
	isStarted := g.isStart() && state == overview.ServiceRunning
	isStopped := g.Action() == operation.ActionStop && state == overview.ServiceOff
	return isStarted || isStopped
}

// predict sets the result that the requests would have, and warns of what the starts cost. A dry run of several guests also gets a line
// for each of them.
func (g *Power) predict(ctx context.Context, l Leader, s *operation.State, log operation.Log) {
	lines := operation.Log(operation.Discard)
	if g.Several && s.IsDryRun {
		lines = log
	}
	mayLackMemory := g.isStart() && !g.Overcommit
	asksLeader := g.Several && (s.IsDryRun || mayLackMemory)
	guests := operation.IndexGuests(s.Status)
	started := map[ft.HostID][]string{} // The UUIDs of the guests that would have been started on each host.
	for _, m := range slices.Concat(g.turns...) {
		guest, isOff := guests.Of(m.pair.Name), m.pair.Primary == nil
		expected := wire.PowerResponse{Pair: m.pair.Name, Host: guest.Host, Changed: isOff == g.isStart() || g.isShuttingDown(guest)}
		if m.err == nil && asksLeader {
			request := g.request(s, m)
			request.With = started[guest.Host]
			_, m.err = l.Power(api.DryRun(ctx), request)
		}
		if m.err != nil {
			lines.ShowFailure(m.err)
			g.Result.Failed = append(g.Result.Failed, m.name)
			continue
		}
		if expected.Changed && g.isStart() {
			started[guest.Host] = append(started[guest.Host], guest.UUID)
		}
		g.Result.Guests = append(g.Result.Guests, expected)
		lines.Say("%s", g.DescribeExpected(m.name, expected))
	}
	if len(started) > 0 {
		warnOfStarts(ctx, l, log, g.Result.Guests...)
	}
}

// DescribeExpected returns the line with which a dry run reports the result for a guest.
func (g *Power) DescribeExpected(guest string, expected wire.PowerResponse) string {
	if expected.Changed {
		return fmt.Sprintf("%s would be %s on %s", guest, words[g.Do].done, expected.Host)
	}
	return g.Describe(guest, expected)
}
