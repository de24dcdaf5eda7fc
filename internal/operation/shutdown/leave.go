// Package shutdown moves the protected guests off a host that is shutting down.
package shutdown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
)

// Leader is the part of the leader that switches guests over.
type Leader interface{ move.Leader }

// Leave is the goal of switching the guests of a host that is shutting down over to their replicas, one at a time and in order of
// priority. If a switchover fails, the guest's other replicas are tried after the other guests have had their turn. The guests for which
// it is worth waiting are then tried again, round after round. A guest that cannot move stays.
//
// The goal does not claim the host, because a drain of its replicas or its later maintenance does not conflict with it.
type Leave struct {
	operation.Scope
	Host ft.HostID `json:"host"`
	// Within is how long after the request the host stops its guests.
	Within time.Duration `json:"within"`

	leavers map[string]*leaver // by pair
	// failures has a line for each guest that stays on the host, or has not got its protection back.
	failures []string
}

// leaver is what a run has done for one guest.
type leaver struct {
	operation.Guest
	hasLeft bool
	tried   []ft.HostID // tried has the destinations that are not tried again.
	// whyStaying is the guest's result unless it leaves. It has the error of the best destination, which explains most.
	whyStaying error
	// isPostponed is true if the guest cannot move yet, and is tried again in the next round.
	isPostponed bool
	patience
}

// roundInterval is the delay before the postponed guests are tried again.
const roundInterval = 2 * time.Second

func (g *Leave) String() string {
	return fmt.Sprintf("move %s off %s, which is shutting down", g.Names(), g.Host)
}

// Action implements operation.Goal.
func (*Leave) Action() string { return operation.ActionShutdown }

// Plan is the goal's operation.Planner.
func (g *Leave) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, _ error) {
	if g.leavers == nil {
		g.leavers = map[string]*leaver{}
		for _, guest := range g.Guests {
			g.leavers[guest.Pair] = &leaver{Guest: guest}
		}
	}
	e.Stop = func(ctx context.Context, r *operation.Run) error { return r.StopGuests(ctx, g.Guests) }
	e.Finish = func(ctx context.Context, r *operation.Run) error { return g.finish(ctx, l, r) }
	for _, step := range move.ProtectAgain(l, s) {
		e.Add(g.withoutEnding(step))
	}
	obstacle := g.checkMayContinue(s)
	if errors.Is(obstacle, errNoLeader) { // The status may not show the guests.
		return e, operation.Again(obstacle, lastMoveGrace)
	}
	remaining := g.remaining(s)
	// An earlier leader or a replaced operation may have begun a switchover, or even have completed it.
	for len(remaining) > 0 && s.Phase == operation.Running {
		host, view := move.Locate(ctx, l, s.Status, remaining[0].Name)
		if view.Record.FailoverInProgress() && view.Record.Failover.Switch {
			e.Add(watchSwitchover(l, g.leavers[remaining[0].Name].Guest, view))
		}
		if host == g.Host {
			break
		}
		g.leavers[remaining[0].Name].hasLeft = true
		remaining = remaining[1:]
	}
	if len(remaining) == 0 || obstacle != nil {
		return e, nil //nolint:nilerr // The guests shut down with their host, and their results say why.
	}
	if g.leavers[remaining[0].Name].isPostponed {
		e.Add(operation.Step{Name: "the wait until guests can move", Do: g.awaitNextRound})
	}
	for _, p := range remaining {
		e.Add(g.switchover(l, p))
	}
	return e, nil
}

// remaining returns the guests that have a destination worth trying, in their order. That destination is the first secondary.
func (g *Leave) remaining(s *operation.State) (pairs []overview.PairStatus) {
	for _, p := range guestsToMove(s.Status, g.Host) {
		guest := g.leavers[p.Name]
		if guest == nil || guest.hasLeft || !s.Holds(guest.Guest) {
			continue
		}
		// WithBestDestination chooses a host that was tried only if no other replica exists.
		p = operation.WithBestDestination(s.Status, p, guest.tried...)
		if !slices.Contains(guest.tried, operation.FirstReplica(p)) {
			pairs = append(pairs, p)
		}
	}
	turns := map[string]int{}
	for _, p := range pairs {
		switch guest := g.leavers[p.Name]; {
		case guest.isPostponed:
			turns[p.Name] = math.MaxInt
		case operation.GuestOf(s.Status, p.Name).SwitchingTo == "": // A switchover that is under way comes first.
			turns[p.Name] = 1 + len(guest.tried)
		}
	}
	slices.SortStableFunc(pairs, func(a, b overview.PairStatus) int {
		return cmp.Or(cmp.Compare(turns[a.Name], turns[b.Name]), cmp.Compare(b.Protection.Start.Priority, a.Protection.Start.Priority))
	})
	return pairs
}

func (g *Leave) awaitNextRound(ctx context.Context, r *operation.Run) error {
	for _, guest := range g.leavers {
		guest.isPostponed = false
	}
	_, err := r.Await(ctx, roundInterval, func() bool { return false })
	return err
}

// timeLeft returns how long it is until the host stops its guests.
func (g *Leave) timeLeft(s *operation.State) time.Duration { return g.Within - time.Since(s.At) }

// checkMayContinue returns an error if no further guest may move.
func (g *Leave) checkMayContinue(s *operation.State) error {
	if err := checkGuestsMayLeave(s.Status, g.Host); err != nil {
		return err
	}
	// A new leader may be elected only after the host has booted again, and must then leave its guests alone.
	isShuttingDown := func(h overview.HostStatus) bool { return h.Name == g.Host && h.ShutsDown }
	if g.timeLeft(s) <= 0 || s.IsResumed && !slices.ContainsFunc(s.Status.Hosts, isShuttingDown) {
		return errors.New("the shutdown no longer waits for it")
	}
	return nil
}

// finish records where each guest is, and returns an error that names the guests that stay or are not protected again.
func (g *Leave) finish(ctx context.Context, l Leader, r *operation.Run) error {
	if obstacle := g.checkMayContinue(&r.State); obstacle != nil {
		for _, p := range g.remaining(&r.State) {
			guest := g.leavers[p.Name]
			guest.whyStaying = cmp.Or(guest.whyStaying, fmt.Errorf("%s stays on %s: %w", guest.Name, g.Host, obstacle))
		}
	}
	for _, held := range r.Held(g.Guests) {
		switch guest := g.leavers[held.Pair]; {
		case guest.whyStaying != nil && !guest.hasLeft:
			r.RecordFailure(held, guest.whyStaying)
			g.failures = append(g.failures, guest.whyStaying.Error())
		case r.Result(held) == nil:
			move.RecordPlace(ctx, l, r, held)
		}
	}
	if len(g.failures) == 0 {
		return nil
	}
	return errors.New(strings.Join(g.failures, "\n")) // The codes of the causes would make the host submit the goal again.
}

var errNoLeader = errors.New("the cluster has no leader")

// checkGuestsMayLeave returns an error if the guests of a host that is shutting down must stay there. No guest is moved during a pause,
// or once a second host shuts down. The whole cluster may then be shutting down on a UPS, whose battery is needed to stop the guests.
func checkGuestsMayLeave(s overview.Status, host ft.HostID) error {
	if s.Leader == nil {
		return errNoLeader
	}
	if pause := operation.PauseOf(s); pause != nil {
		return errors.New(pause.String())
	}
	for _, other := range s.Hosts {
		if other.ShutsDown && other.Name != host {
			return fmt.Errorf("%s is shutting down too", other.Name)
		}
	}
	return nil
}

// guestsToMove returns the mirrored and COLO guests on a host that are meant to keep running.
func guestsToMove(s overview.Status, host ft.HostID) []overview.PairStatus {
	return slices.DeleteFunc(slices.Clone(s.Pairs), func(p overview.PairStatus) bool {
		if p.Protection == nil || !operation.IsOn(p.Primary, []ft.HostID{host}) {
			return true
		}
		guest := operation.GuestOf(s, p.Name)
		return guest.State == overview.ServiceOff || guest.StoppedWithAll
	})
}
