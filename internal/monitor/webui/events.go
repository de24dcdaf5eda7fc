package webui

import (
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

const (
	// eventsShown is the number of events in one page of the full list.
	eventsShown = 100
	// historyShown is the maximum number of events in the view of a guest or a host.
	historyShown = 12
	// recentShown is the maximum number of events in the overview.
	recentShown = 6
)

// eventTable is the template data for the full list of events with its filters.
type eventTable struct {
	list[ft.Event]
	Kinds   []string
	Ages    []eventAge
	Failure *failure // Failure is the incident whose events are listed, or nil.
	// Incidents is set instead of the events if the query selects the kind incidentKind.
	Incidents *list[failure]
}

// incidentKind is the choice among the kinds of events that lists whole incidents.
const incidentKind = "incident"

// eventKinds are the results of eventKind.
var eventKinds = []string{"failover", "switch", "status", "operator", "plan", "move", "leader"}

// eventKind returns the kind under which an event is shown, as in ftctl events.
func eventKind(e ft.Event) string {
	switch {
	case e.Switch:
		return "switch"
	case e.Kind == ft.EventPair:
		return "status"
	}
	return e.Kind.String()
}

// eventAge is a choice of the maximum age of events. Key is its value in a URL.
type eventAge struct {
	Key, Text string
	limit     time.Duration
}

var eventAges = []eventAge{{"1h", "the last hour", time.Hour}, {"24h", "the last day", 24 * time.Hour}, {"7d", "the last week", 7 * 24 * time.Hour}}

// newEventTable filters the event log as a query says, and returns the requested page, the newest first.
func newEventTable(all []ft.Event, q query, now time.Time) *eventTable {
	t := &eventTable{Kinds: append([]string{incidentKind}, eventKinds...), Ages: eventAges}
	var oldest time.Time
	if i := slices.IndexFunc(eventAges, func(a eventAge) bool { return a.Key == q.Since }); i >= 0 {
		oldest = now.Add(-eventAges[i].limit)
	}
	if q.Kind == incidentKind {
		t.Incidents = new(pageOf(matchingFailures(all, q, oldest), q, failuresPerPage))
		return t
	}
	if q.Incident != "" {
		t.Failure = findFailure(all, q.Incident)
	}
	t.list = pageOf(newest(all, len(all), func(e ft.Event) bool {
		if q.Incident != "" && !t.Failure.covers(e) {
			return false
		}
		if q.Kind != "" && q.Kind != eventKind(e) {
			return false
		}
		return !e.At.Before(oldest) && q.findsEvent(e)
	}), q, eventsShown)
	return t
}

// findsEvent reports whether an event matches the search text. That includes the affected guests that its text has no space for.
func (q query) findsEvent(e ft.Event) bool {
	isFound := func(g ft.AffectedGuest) bool { return q.finds(g.Guest, g.Pair) }
	return q.finds(e.Text, e.Pair, e.Guest, e.Group, string(e.Host), e.Plan, e.By, e.Reason) || slices.ContainsFunc(e.Affected, isFound)
}

// isAboutGuest reports whether an event belongs to the history of a guest. pair is the pair that the guest has or had.
func isAboutGuest(e ft.Event, g *overview.GuestStatus, pair string) bool {
	aboutPair := pair != "" && e.Pair == pair
	aboutGroup := g.Group != "" && e.Group == g.Group
	affects := slices.ContainsFunc(e.Affected, func(a ft.AffectedGuest) bool { return a.Guest == g.Name || a.Pair != "" && a.Pair == pair })
	if aboutPair || aboutGroup {
		return true
	}
	return affects || e.Guest == g.Name
}

// mentions reports whether the text of an event has one of the names as a word. An event has a field for only one host, although a move
// has two, and the target of a drain can be a whole fault domain.
func mentions(e ft.Event, names []string) bool {
	for word := range strings.FieldsSeq(e.Text) {
		if slices.Contains(names, strings.Trim(word, ",;:.()")) {
			return true
		}
	}
	return false
}
