// Package incident groups the cluster's events by the host failures that caused them.
package incident

import (
	"time"

	"ftagent/internal/ft"
)

// Incident is one failure and the recovery from it. Hosts that are lost at about the same time, such as those of a rack, share
// one incident.
type Incident struct {
	ID    uint64      `json:"id"`    // the `seq` of the event that reports the first lost host
	Title string      `json:"title"` // what has failed, in a few words
	Hosts []ft.HostID `json:"hosts"` // the hosts that were lost
	Began time.Time   `json:"began"` // when the leader noticed the loss, by its clock
	// Bounded is true if no leader saw the loss, so that `began` is the earliest time at which it can have happened.
	Bounded bool `json:"bounded,omitempty"`
	// When the last host was online again or forgotten, and the last guest was protected again. Omitted while the incident is open.
	Ended    time.Time `json:"ended,omitzero"`
	Timeline []Step    `json:"timeline"` // what has happened so far, oldest first
	// The hosts that are still lost. Omitted if there are none.
	Offline []ft.HostID `json:"offline,omitempty"`
	// The guests that ran on a host that is still lost, and have not been restarted elsewhere. Omitted if there are none.
	NotRestarted []string `json:"not_restarted,omitempty"`
	// The other guests that do not have all of their replicas again. Omitted if there are none.
	Degraded []string `json:"degraded,omitempty"`
	// The `seq` of each event that the timeline summarises, in ascending order.
	Events []uint64 `json:"events"`
}

// Open reports whether a host is still lost, or a guest is not protected again.
func (in *Incident) Open() bool { return in.Ended.IsZero() }

// Step is one line of an incident's timeline. It covers all hosts or guests to which the same thing has happened. Hosts that
// return more than 30 s apart have separate steps.
type Step struct {
	// `lost`, `fenced`, `restarted`, `protected`, `unprotected` (an operator has ended the protection or deleted the guest), `back`
	// or `forgotten`.
	Kind   StepKind    `json:"kind"`
	At     time.Time   `json:"at"`               // when it happened to the last of the hosts or guests; for `lost`, to the first
	Hosts  []ft.HostID `json:"hosts,omitempty"`  // The hosts concerned; for `restarted`, those that took over. Omitted if there are none.
	Guests []string    `json:"guests,omitempty"` // The guests concerned. Omitted if there are none.
	Text   string      `json:"text"`             // what happened, in one line
}

// StepKind says what has happened in a Step.
type StepKind string

// The kinds of steps.
const (
	Lost        StepKind = "lost"
	Fenced      StepKind = "fenced"
	Restarted   StepKind = "restarted"
	Protected   StepKind = "protected"
	Unprotected StepKind = "unprotected"
	Back        StepKind = "back"
	Forgotten   StepKind = "forgotten"
)

// Of returns the incidents in an event log, oldest first. The events must be unfiltered, and in the order of their numbers.
func Of(events []ft.Event) []Incident {
	all := []Incident{}
	for _, t := range follow(events) {
		t.coverPlans(events)
		all = append(all, t.result())
	}
	return all
}

// Awaited returns the pairs that an incident has affected, and whose recovery is not in the event log yet, with the names of their
// guests.
func Awaited(events []ft.Event) map[string]string {
	guests := map[string]string{}
	for _, t := range follow(events) {
		for pair, g := range t.awaited {
			guests[pair] = g.Guest
		}
	}
	return guests
}
