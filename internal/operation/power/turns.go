package power

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file divides guests into turns, which are groups that are started or stopped together.

// member is one guest of a Power, and what has been done for it.
type member struct {
	operation.Guest
	name string              // name is the guest's name when the run began.
	pair overview.PairStatus // pair is zero if the guest was not found, or is not protected. err then says so.
	// response and err are those of the last request, and the guest's result once hasEnded is true.
	response wire.PowerResponse
	err      error
	hasEnded bool
	// wasBegun is true if an earlier leader may have sent the request, and isSent if this leader has sent it.
	wasBegun, isSent bool
	// hasFailedToStart is true once the status has shown that the guest's own host cannot start it.
	hasFailedToStart bool
}

// arrange finds the guests that the operation still claims, and sets the turns. It fails only for a single guest.
func (g *Power) arrange(s *operation.State) error {
	var pairs []overview.PairStatus
	var missing []*member
	members := map[string]*member{}
	findPair, begun := s.PairFinder(), setOf(s.Saved.Begun)
	for _, guest := range s.Held(g.Guests) {
		m := &member{Guest: guest, name: guest.Name, wasBegun: begun[guest.Key()]}
		switch m.pair, m.err = findPair(guest); {
		case m.err == nil:
			m.name = m.pair.Called()
			members[m.pair.Name] = m
			pairs = append(pairs, m.pair)
		case g.Several:
			missing = append(missing, m)
		default:
			return m.err
		}
	}
	g.Result, g.failover = NoResults(), nil
	g.order = startOrder{began: time.Now(), shown: map[string]bool{}}
	g.turns = [][]*member{}
	if len(missing) > 0 {
		g.turns = append(g.turns, missing)
	}
	for _, turn := range Turns(s.Status, pairs, g.Do) {
		var together []*member
		for _, p := range turn {
			together = append(together, members[p.Name])
		}
		g.turns = append(g.turns, together)
	}
	return nil
}

// Turns divides guests into turns. The turns are in start order, or in reverse order for a stop. All guests of a turn have the same
// priority, and none of them is configured to start after another, not even indirectly through a guest that is not in pairs.
func Turns(s overview.Status, pairs []overview.PairStatus, do wire.PowerAction) (turns [][]overview.PairStatus) {
	if len(pairs) == 1 {
		return [][]overview.PairStatus{pairs}
	}
	orders := ft.StartOrders{}
	chosen := map[string]overview.PairStatus{}
	for _, p := range s.Pairs {
		orders[p.Name] = startOrderOf(p)
	}
	for _, p := range pairs {
		chosen[p.Name] = p
	}
	// Each round holds the guests whose predecessors are all in earlier rounds. Split it further by priority.
	for _, round := range orders.Rounds() {
		round = slices.DeleteFunc(round, func(name string) bool { return chosen[name].Name == "" })
		for i, name := range round {
			if i == 0 || orders[name].Priority != orders[round[i-1]].Priority {
				turns = append(turns, nil)
			}
			turns[len(turns)-1] = append(turns[len(turns)-1], chosen[name])
		}
	}
	if do != wire.PowerStart {
		slices.Reverse(turns)
	}
	return turns
}

func startOrderOf(p overview.PairStatus) ft.StartOrder {
	if p.Protection == nil {
		return ft.StartOrder{}
	}
	return p.Protection.Start
}

// remainingTurns returns the turns without the guests that have ended, or that a newer request has taken.
func (g *Power) remainingTurns(s *operation.State) (turns [][]*member) {
	released := setOf(s.Released)
	for _, turn := range g.turns {
		turn = slices.DeleteFunc(slices.Clone(turn), func(m *member) bool { return m.hasEnded || released[m.Key()] })
		if len(turn) > 0 {
			turns = append(turns, turn)
		}
	}
	return turns
}

func scopeOf(members []*member) *operation.Scope {
	scope := &operation.Scope{}
	for _, m := range members {
		scope.Guests = append(scope.Guests, m.Guest)
	}
	return scope
}

func setOf(keys []string) map[string]bool {
	set := make(map[string]bool, len(keys))
	for _, key := range keys {
		set[key] = true
	}
	return set
}
