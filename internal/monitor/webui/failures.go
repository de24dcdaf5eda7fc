package webui

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
)

// failure is the template data for an incident in the event log. It is the loss of hosts with the recovery from it, or the
// failover or restart of a guest that had another cause. Unlike a summary.Incident, it remains when the problem is over.
type failure struct {
	ID        uint64 // ID is the number of the incident's first event.
	Title     string
	Began     time.Time
	Open      bool            // Open is true while a host is lost or a guest has not recovered.
	Timeline  []incident.Step // Timeline is empty if the incident consists of one event.
	Remaining []string        // Remaining says what an open incident is waiting for.
	events    []uint64        // events has the numbers of the events that the incident summarises, in ascending order.
}

// failuresShown is the maximum number of incidents in the overview.
const failuresShown = 3

// failuresPerPage is the number of incidents in one page of the full list.
const failuresPerPage = 20

// covers reports whether the incident summarises an event. The receiver may be nil.
func (f *failure) covers(e ft.Event) bool {
	if f == nil {
		return false
	}
	_, found := slices.BinarySearch(f.events, e.Seq)
	return found
}

// failuresOf returns the incidents in the event log, and the numbers of all events that they summarise.
func failuresOf(events []ft.Event) (all []failure, covered map[uint64]bool) {
	covered = map[uint64]bool{}
	for _, in := range incident.Of(events) {
		all = append(all, failure{ID: in.ID, Title: in.Title, Began: in.Began, Open: in.Open(), Timeline: in.Timeline, Remaining: in.Remaining(), events: in.Events})
		for _, seq := range in.Events {
			covered[seq] = true
		}
	}
	for _, e := range events {
		if e.IsRescue() && !covered[e.Seq] {
			all = append(all, failure{ID: e.Seq, Title: e.Text, Began: e.At, events: []uint64{e.Seq}})
			covered[e.Seq] = true
		}
	}
	return all, covered
}

// findFailure returns the incident with an ID, or nil if the event log does not have it.
func findFailure(events []ft.Event, id string) *failure {
	all, _ := failuresOf(events)
	i := slices.IndexFunc(all, func(f failure) bool { return strconv.FormatUint(f.ID, 10) == id })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// matchingFailures returns the incidents that have an event which a query finds and which is not older than the given time, the newest
// first.
func matchingFailures(events []ft.Event, q query, oldest time.Time) []failure {
	isFound := map[uint64]bool{}
	for _, e := range events {
		isFound[e.Seq] = !e.At.Before(oldest) && q.findsEvent(e)
	}
	all, _ := failuresOf(events)
	slices.SortFunc(all, func(a, b failure) int { return cmp.Compare(b.ID, a.ID) })
	return slices.DeleteFunc(all, func(f failure) bool {
		return !slices.ContainsFunc(f.events, func(seq uint64) bool { return isFound[seq] })
	})
}

// recentHistory returns what the overview shows of the event log. These are the latest incidents, with open ones first, and
// the latest events that belong to no incident and to no plan.
func recentHistory(events []ft.Event) (failures []failure, others []ft.Event) {
	failures, covered := failuresOf(events)
	slices.SortFunc(failures, func(a, b failure) int { return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.ID, a.ID)) })
	others = newest(events, recentShown, func(e ft.Event) bool {
		return !covered[e.Seq] && e.Kind != ft.EventMove && e.Kind != ft.EventPlan
	})
	return failures[:min(len(failures), failuresShown)], others
}

// rank sorts open incidents before those that have ended.
func (f *failure) rank() int {
	if f.Open {
		return 0
	}
	return 1
}
