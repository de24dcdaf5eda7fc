package webui

import (
	"time"

	"ftagent/internal/monitor/summary"
)

// trouble is the template data for the cluster's problems, with the severities and remedies that ftctl status prints.
type trouble struct {
	summary.Overview
	More int // More is the number of entries that are not shown.
}

// conditionsShown is the maximum number of incidents that are shown, and also of remedies and of other problems.
const conditionsShown = 8

// reasonsShown is the maximum number of guests of one remedy whose reasons are listed.
const reasonsShown = 5

// Trouble returns the first entries of each kind of problem, the most severe first.
func (v *view) Trouble() trouble {
	t := trouble{Overview: summary.OverviewOf(&v.S, time.Now())}
	t.More = keepFirst(&t.Incidents) + keepFirst(&t.Remedies) + keepFirst(&t.Others)
	return t
}

// keepFirst shortens a list to conditionsShown entries, and returns how many it has removed.
func keepFirst[T any](list *[]T) (removed int) {
	removed = max(0, len(*list)-conditionsShown)
	*list = (*list)[:len(*list)-removed]
	return removed
}

// reasonList lists the first guests of a remedy, each with its reason. More is the number of the other guests.
type reasonList struct {
	Shown []reason
	More  int
}

type reason struct {
	link
	Text string
}

// Reasons returns why the guests of a remedy need it.
func (v *view) Reasons(r summary.Remedy) (all reasonList) {
	for _, g := range r.Guests[:min(len(r.Guests), reasonsShown)] {
		all.Shown = append(all.Shown, reason{v.Link(g), summary.Why(g)})
	}
	all.More = len(r.Guests) - len(all.Shown)
	return all
}
