package ft

import (
	"fmt"
	"slices"
	"strings"
)

// RelayWait says what a mirrored guest that a released version has protected waits for, before it gets its relay.
type RelayWait struct {
	// The hosts whose ftagent must be upgraded first: the guest's, its replica's and the voters. Empty: it is about to get it.
	Hosts []HostID `json:"hosts"`
}

// String says what a guest waits for, in words that follow "waits".
func (w RelayWait) String() string {
	if len(w.Hosts) == 0 {
		return "for the relay, which comes by itself"
	}
	return "for the relay until ftagent is upgraded on " + someOf(w.Hosts)
}

// AwaitingRelay says which guests still wait for their relay, and for which hosts; empty: none does.
func (s *Status) AwaitingRelay() string {
	var guests []string
	var all RelayWait
	for i := range s.Pairs {
		if p := s.Pairs[i].Protection; p != nil && p.AwaitsRelay != nil {
			guests, all.Hosts = append(guests, s.Pairs[i].Name), append(all.Hosts, p.AwaitsRelay.Hosts...)
		}
	}
	slices.Sort(all.Hosts)
	all.Hosts = slices.Compact(all.Hosts)
	switch len(guests) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("%s waits %v; until then it is protected as before, and is neither moved nor switched", guests[0], all)
	}
	return fmt.Sprintf("%s wait %v; until then they are protected as before, and are neither moved nor switched", someOf(guests), all)
}

// namesMax is how many guests or hosts a sentence names.
const namesMax = 8

// someOf lists the first names, and how many more there are.
func someOf[T ~string](all []T) string {
	var names []string
	for _, name := range all[:min(len(all), namesMax)] {
		names = append(names, string(name))
	}
	if more := len(all) - namesMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}
