package power

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// This file chooses which of several guests start next. A guest that cannot start yet is postponed, so that it delays only the guests
// that start after it.

// bootTimeout is the largest allowed protect.after_delay. After this time, the leader considers any guest to have booted.
const bootTimeout = time.Hour

const waitsUntilUp = "%s is waiting until %s is up"

// startOrder is what a run remembers about its waits.
type startOrder struct {
	began time.Time
	// bootingSince is when the next guests began to wait for others to boot. It is zero if they have not.
	bootingSince time.Time
	shown        map[string]bool // shown has the lines that sayOnce has shown.
}

// choice is the result of one pass through the turns.
type choice struct {
	*Power
	status overview.Status
	guests operation.GuestIndex
	// ready has the guests that start now. It is empty if all must wait.
	ready     []*member
	postponed map[string]bool // by pair
	// isWorthWaiting is true if a postponed guest justifies a wait. A missing host alone does not, because it may never return.
	isWorthWaiting bool
	lines          []string // lines say what the guests are waiting for.
}

// chooseStarts returns the guests of the first turn that can start now. turns must not be empty.
func (g *Power) chooseStarts(s overview.Status, turns [][]*member) *choice {
	c := &choice{Power: g, status: s, guests: operation.IndexGuests(s), postponed: map[string]bool{}}
	for i := 0; i < len(turns) && len(c.ready) == 0; i++ {
		for _, m := range turns[i] {
			if c.mustPostpone(m) {
				c.postponed[m.pair.Name] = true
			} else {
				c.ready = append(c.ready, m)
			}
		}
	}
	if len(c.ready) == 0 && !c.isWorthWaiting { // The guests' hosts are missing. Try anyway, so that the leader's refusal is reported.
		c.ready = turns[0]
	}
	if c.waitsForBoot() {
		c.ready = nil
	}
	return c
}

func (c *choice) mustPostpone(m *member) bool {
	waited, guest := time.Since(c.order.began), c.guests.Of(m.pair.Name)
	switch other := c.unstartedPredecessor(m); {
	case m.err != nil, c.isShuttingDown(guest) && waited >= c.Wait: // The guest's step reports its failure.
		return false
	case c.isShuttingDown(guest):
		c.say("%s is still shutting down, and will be started once it is off", m.name)
	case other == "":
		return c.isMissing(guest.Host)
	case waited >= time.Duration(c.status.AfterTimeoutS)*time.Second:
		c.say("%s no longer waits for %s, because protect.after_timeout has expired", m.name, c.status.Called(other))
		return c.isMissing(guest.Host)
	default:
		c.say(waitsUntilUp, m.name, c.status.Called(other))
	}
	c.isWorthWaiting = true
	return true
}

// unstartedPredecessor returns the pair of a guest that must start before m and has not started yet, or an empty string.
func (c *choice) unstartedPredecessor(m *member) string {
	if c.guests.Of(m.pair.Name).State == overview.ServiceRunning {
		return ""
	}
	for _, other := range startOrderOf(m.pair).After {
		if c.postponed[other] || c.guests.Of(other).Expected {
			return other
		}
	}
	return ""
}

func (c *choice) isMissing(host ft.HostID) bool {
	return !slices.ContainsFunc(c.status.Hosts, func(h overview.HostStatus) bool { return h.Name == host && h.State == ft.StateAlive })
}

// waitsForBoot reports whether a guest that is ready starts after one that is still booting.
func (c *choice) waitsForBoot() bool {
	for _, m := range c.ready {
		for _, other := range startOrderOf(m.pair).After {
			if !c.guests.Of(other).Booting {
				continue
			}
			if c.order.bootingSince.IsZero() {
				c.order.bootingSince = time.Now()
			}
			c.say(waitsUntilUp, m.name, c.status.Called(other))
			return time.Since(c.order.bootingSince) < bootTimeout
		}
	}
	return false
}

func (c *choice) say(format string, args ...any) {
	c.lines = append(c.lines, fmt.Sprintf(format, args...))
}

// sayOnce shows those lines that the run has not shown yet.
func (c *choice) sayOnce(log operation.Log) {
	for _, line := range c.lines {
		if !c.order.shown[line] {
			c.order.shown[line] = true
			log.Say("%s", line)
		}
	}
}

// startStep returns the step that starts the next of several guests, or that waits until some can start.
func (g *Power) startStep(l Leader, s *operation.State, turns [][]*member) operation.Step {
	next := g.chooseStarts(s.Status, turns)
	if len(next.ready) == 0 {
		return operation.Step{Name: "the wait for the guests that start first", Do: g.awaitTurn}
	}
	step := g.turnStep(l, next.ready)
	start := step.Do
	step.Do = func(ctx context.Context, r *operation.Run) error {
		g.order.bootingSince = time.Time{}
		next.sayOnce(r.Log)
		return start(ctx, r)
	}
	return step
}

func (g *Power) awaitTurn(ctx context.Context, r *operation.Run) error {
	_, err := r.Await(ctx, operation.NoLimit, func() bool {
		turns := g.remainingTurns(&r.State)
		if len(turns) == 0 {
			return true
		}
		next := g.chooseStarts(r.Status, turns)
		next.sayOnce(r.Log)
		return len(next.ready) > 0
	})
	return err
}

// isShuttingDown reports whether ftctl start --all finds a guest still running that ftctl stop --all has asked to shut down. A request
// to start that guest would succeed without any effect, and the guest would stay off when its shutdown ends.
func (g *Power) isShuttingDown(guest *overview.GuestStatus) bool {
	isStartOfAll := g.All && g.isStart()
	return isStartOfAll && guest.StoppedWithAll && guest.State == overview.ServiceRunning
}

func stillShuttingDown(name string) error {
	hint := "repeat ftctl start --all when it is off; if it has ignored the shutdown, run " + text.Command("ftctl start", name)
	return exit.New(exit.Failed, name+" has not finished the shutdown that ftctl stop --all requested", hint)
}
