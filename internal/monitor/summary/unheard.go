package summary

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// This file describes hosts that have not reported to the current leader. The cluster state normally remembers their guests.
// Otherwise the leader knows at most the number of the unprotected guests on such a host.

// Incomplete returns the reason why the list of guests may be incomplete, or an empty string if it is complete.
func Incomplete(n *overview.GuestCount) string {
	var hosts []ft.HostID
	for _, u := range n.Unheard {
		hosts = append(hosts, u.Host)
	}
	if len(hosts) == 0 {
		return n.Partial
	}
	why := fmt.Sprintf("this leader has had no report from %s", phrase.SomeHosts(phrase.InOrder(hosts)))
	if others := countUnnamed(n.Unheard); others > 0 {
		why += fmt.Sprintf(", and cannot name %s there", phrase.Count(others, "unprotected guest"))
	}
	return why
}

// countUnnamed counts the guests on unreported hosts whose names the leader does not know.
func countUnnamed(all []overview.UnheardHost) (n int) {
	for _, u := range all {
		n += u.Guests
	}
	return n
}

// addUnheard adds a part for the unprotected guests of an incident's hosts, if these hosts have not reported to this leader.
func (in *Incident) addUnheard(n *overview.GuestCount) {
	there := slices.DeleteFunc(slices.Clone(n.Unheard), func(u overview.UnheardHost) bool { return u.Remembered || !slices.Contains(in.Hosts, u.Host) })
	if len(there) == 0 {
		return
	}
	outlook := "the current leader does not know whether unprotected guests were running there"
	if others := countUnnamed(there); others > 0 {
		outlook = fmt.Sprintf("%s down, without protection", phrase.CountOf(others, "guest that this leader cannot name is", "guests that this leader cannot name are"))
	}
	in.Parts = append(in.Parts, Part{Outlook: outlook})
}
