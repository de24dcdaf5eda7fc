package restore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// This file has the start order of the members of a joint restore.

// bootTimeout is the largest allowed protect.after_delay. After this time, the leader considers any guest to have booted.
const bootTimeout = time.Hour

// startTurns divides the members into the groups that start together. The members of a group have the same priority, and none starts
// after another, not even indirectly through a guest that is no member.
func (w worker) startTurns() (turns [][]*member) {
	orders := ft.StartOrders{}
	for _, p := range w.Status.Pairs {
		orders[p.Name] = cmp.Or(p.Protection, &ft.PairProtection{}).Start
	}
	byPair := map[string]*member{}
	for _, m := range w.members {
		pair := cmp.Or(m.guest.Pair, m.Archived.Pair, m.guest.UUID)
		if byPair[pair] != nil { // A deleted guest may have had the name of another member's pair.
			pair = m.guest.UUID
		}
		byPair[pair], orders[pair] = m, m.startOrder(w.Status)
	}
	for _, round := range orders.Rounds() {
		round = slices.DeleteFunc(round, func(pair string) bool { return byPair[pair] == nil })
		for i, pair := range round {
			if i == 0 || orders[pair].Priority != orders[round[i-1]].Priority {
				turns = append(turns, nil)
			}
			turns[len(turns)-1] = append(turns[len(turns)-1], byPair[pair])
		}
	}
	return turns
}

// startOrder returns a member's start order. A guest that the cluster does not protect has its archived one.
func (m *member) startOrder(s overview.Status) ft.StartOrder {
	if p := operation.PairOf(s, m.guest.Pair); p != nil && p.Protection != nil {
		return p.Protection.Start
	}
	return m.Archived.Start
}

// awaitPredecessors waits while a guest is booting after which one of some members must start.
func (w worker) awaitPredecessors(ctx context.Context, members ...*member) error {
	for _, m := range members {
		if m.Request.StayOff || m.progress.Stage == ft.RestoreDone {
			continue
		}
		for _, other := range m.startOrder(w.Status).After {
			isUp := func() bool { return !operation.GuestOf(w.Status, other).Booting }
			if !isUp() {
				w.Say("%s is waiting until %s is up", m.guest.Name, w.Status.Called(other))
			}
			if _, err := w.Await(ctx, bootTimeout, isUp); err != nil {
				return err
			}
		}
	}
	return nil
}
