package operationtest

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file implements engine.Leader.

// Term implements engine.Leader.
func (l *Leader) Term() ft.Term {
	l.Lock()
	defer l.Unlock()
	return l.term
}

// NextTerm ends the leader's term, and begins the next one. Call it without the lock.
func (l *Leader) NextTerm() {
	l.Lock()
	defer l.Unlock()
	l.term++
}

// Tasks implements engine.Leader.
func (l *Leader) Tasks() ([]ledger.Task, error) {
	l.Lock()
	defer l.Unlock()
	return l.tasks, nil
}

// StoreTasks implements engine.Leader.
func (l *Leader) StoreTasks(_ context.Context, updates ...ledger.Task) error {
	l.Lock()
	defer l.Unlock()
	for _, task := range updates {
		l.tasks, _ = ledger.WithTask(l.tasks, task, l.term)
	}
	return nil
}

// StatusOf implements engine.Leader. It leaves out every guest that the real leader may leave out.
func (l *Leader) StatusOf(ctx context.Context, claims ledger.Claims) (overview.Status, error) {
	s, err := l.outer.Status(ctx)
	var names []string
	for _, g := range s.Guests {
		if isClaimed(s, g, claims) {
			names = append(names, g.Name)
		}
	}
	s.Guests = slices.DeleteFunc(slices.Clone(s.Guests), func(g overview.GuestStatus) bool { return !slices.Contains(names, g.Name) })
	s.Pairs = slices.DeleteFunc(slices.Clone(s.Pairs), func(p overview.PairStatus) bool { return operation.GuestOf(s, p.Name).Pair == "" })
	return s, err
}

// isClaimed reports whether a guest is claimed, or has a copy on a claimed host.
func isClaimed(s overview.Status, g overview.GuestStatus, claims ledger.Claims) bool {
	hosts := []ft.HostID{g.Host}
	if p := operation.PairOf(s, g.Pair); p != nil {
		hosts = append(hosts, p.SecondaryHosts()...)
	}
	isOnClaimedHost := slices.ContainsFunc(hosts, func(h ft.HostID) bool { return slices.Contains(claims.Hosts, h) })
	isNamed := slices.ContainsFunc([]string{g.UUID, g.Name, g.Pair}, func(key string) bool { return slices.Contains(claims.Guests, key) })
	return isOnClaimedHost || isNamed
}

// WatchGuests implements engine.Leader.
func (l *Leader) WatchGuests(_ ledger.Claims, changed chan struct{}) (stop func()) {
	l.Lock()
	defer l.Unlock()
	if l.watchers == nil {
		l.watchers = map[chan struct{}]bool{}
	}
	l.watchers[changed] = true
	return func() {
		l.Lock()
		defer l.Unlock()
		delete(l.watchers, changed)
	}
}

// IsProtected implements engine.Leader. A leader without guests of its own takes the answer from the scripted status.
func (l *Leader) IsProtected(uuid string) bool {
	l.Lock()
	if l.Guests != nil {
		defer l.Unlock()
		g := l.Guest(uuid)
		return g != nil && g.IsProtected
	}
	l.Unlock()
	s, _ := l.outer.Status(context.Background()) // Without a status, no guest is protected.
	p := operation.PairOf(s, operation.GuestWithUUID(s, uuid).Pair)
	return p != nil && p.Protection != nil
}

// EndAutomaticFailbacks implements engine.Leader. The fake begins none.
func (*Leader) EndAutomaticFailbacks(context.Context, []string, string) error { return nil }

// StopWork implements engine.Leader.
func (l *Leader) StopWork(_ context.Context, o wire.Operation, isMeant func(name string) bool) error {
	l.Lock()
	defer l.Unlock()
	for _, g := range l.Guests {
		if isMeant(g.Name) {
			l.cancelSwitchover(g)
		}
	}
	if run := l.plans.run; run != nil && slices.ContainsFunc(run.Plan.Moves, func(m ft.Move) bool { return isMeant(m.Pair) }) {
		l.CancelPlan(o.Abort)
	}
	return nil
}
