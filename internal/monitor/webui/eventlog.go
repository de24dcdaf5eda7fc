package webui

import (
	"context"
	"slices"
	"sync/atomic"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// eventsKept is how many events the cluster state keeps, and so how many an eventLog needs.
const eventsKept = 2048

// eventLog is a copy of the cluster's events. It lets each refresh of a view read only the new ones. It is safe for concurrent
// use, because a stored list is never modified.
type eventLog struct{ known atomic.Pointer[[]ft.Event] }

// read returns all events, oldest first. The caller must not modify them.
func (l *eventLog) read(ctx context.Context, from Leader) ([]ft.Event, error) {
	if known := l.known.Load(); known != nil && len(*known) > 0 {
		older, last := (*known)[:len(*known)-1], (*known)[len(*known)-1]
		newer, err := eventsAfter(ctx, from, last.Seq-1)
		if err != nil {
			return nil, err
		}
		// The last known event is read again. If it is missing or differs, the cluster state was replaced or has dropped events
		// that this copy does not have.
		if len(newer) > 0 && newer[0].Seq == last.Seq && newer[0].At.Equal(last.At) {
			return l.store(slices.Concat(older, newer)), nil
		}
	}
	all, err := eventsAfter(ctx, from, 0)
	if err != nil {
		return nil, err
	}
	return l.store(all), nil
}

func (l *eventLog) store(all []ft.Event) []ft.Event {
	all = all[max(0, len(all)-eventsKept):]
	l.known.Store(&all)
	return all
}

func eventsAfter(ctx context.Context, from Leader, seq uint64) (all []ft.Event, _ error) {
	for e, err := range from.Events(ctx, wire.EventFilter{After: seq}) {
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	return all, nil
}

// newest returns the latest events that a filter wants, up to a limit, the newest first.
func newest(all []ft.Event, limit int, wants func(ft.Event) bool) (found []ft.Event) {
	for _, e := range slices.Backward(all) {
		if len(found) < limit && wants(e) {
			found = append(found, e)
		}
	}
	return found
}
