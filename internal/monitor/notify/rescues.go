package notify

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// OfRescues returns the notification for one or more failovers and restarts. It has one condition for each host on which guests
// have failed. These are events and not lasting problems, so each is in both Began and Over, and a program that tracks problems
// keeps none open.
func OfRescues(events []ft.Event, now time.Time) Message {
	byHost := map[ft.HostID][]ft.Event{}
	for _, e := range events {
		byHost[e.From] = append(byHost[e.From], e)
	}
	m := Message{Version: 1, At: now.UTC().Truncate(time.Second)}
	for _, host := range phrase.InOrder(slices.Collect(maps.Keys(byHost))) {
		first := byHost[host][0].At
		condition := ft.Condition{
			Key: fmt.Sprintf("%s/%s/%d", ft.ConditionFailover, host, first.UnixMilli()), Kind: ft.ConditionFailover, Host: host,
			Text: fmt.Sprintf("%s (%s)", summary(host, byHost[host]), ft.ZonedTime(first.Local())),
		}
		m.Began = append(m.Began, condition)
		m.Over = append(m.Over, condition.Key)
	}
	m.Title = Title(m.Began, nil)
	return m
}

// summary describes what has happened to the guests of one host, the worst outcome first.
func summary(host ft.HostID, events []ft.Event) string {
	if len(events) == 1 {
		return events[0].Text
	}
	var givenUp, failed, moved, restarted, parts []string
	for _, e := range events {
		switch {
		case e.Remedy == ft.RemedyRestart:
			restarted = append(restarted, e.Guest)
		case e.Remedy == ft.RemedyGivenUp:
			givenUp = append(givenUp, e.Guest)
		case e.Outcome == ft.OutcomeFailed:
			failed = append(failed, fmt.Sprintf("%s to %s", e.Guest, e.Host))
		default:
			moved = append(moved, fmt.Sprintf("%s to %s", e.Guest, e.Host))
		}
	}
	add := func(guests []string, what, where string) {
		if len(guests) > 0 {
			names := phrase.SomeOf(slices.Compact(phrase.InOrder(guests)))
			parts = append(parts, fmt.Sprintf("%s %s %s: %s", phrase.Count(len(guests), what), where, cmp.Or(host, "an unknown host"), names))
		}
	}
	add(givenUp, "guest", "no longer restarted on")
	add(failed, "failed failover", "from")
	add(moved, "failover", "from")
	add(restarted, "restart", "after a crash on")
	return strings.Join(parts, "; ")
}

// resolvedKeys returns the keys of the ended conditions that an earlier message had reported. It omits failovers, which begin
// and end in the same message.
func (m Message) resolvedKeys() []string {
	return slices.DeleteFunc(slices.Clone(m.Over), func(key string) bool { return strings.HasPrefix(key, ft.ConditionFailover+"/") })
}
