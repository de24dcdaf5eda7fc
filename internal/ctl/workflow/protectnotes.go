package workflow

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// sharedNotes collects the notes about several guests, so that each distinct note is shown once.
type sharedNotes struct {
	distinct []string
	guests   map[string][]string // by note
}

func (s *sharedNotes) add(guest string, notes []string) {
	if s.guests == nil {
		s.guests = map[string][]string{}
	}
	for _, note := range notes {
		if s.guests[note] == nil {
			s.distinct = append(s.distinct, note)
		}
		s.guests[note] = append(s.guests[note], guest)
	}
}

// show passes each note to say, together with all guests that it applies to.
func (s *sharedNotes) show(say func(who string, notes ...string)) {
	for _, note := range s.distinct {
		who := strings.Join(s.guests[note], ", ")
		if len(s.guests[note]) > 1 {
			who = "each of " + who
		}
		say(who, note)
	}
}

// TooFewHosts returns a note about a guest that is to have more replicas than the cluster has hosts for. It returns an empty string
// if there are enough hosts. The leader accepts such a request, because more hosts may join.
func TooFewHosts(s ft.Status, replicas int) string {
	hosts := len(slices.DeleteFunc(hostsOf(s), func(h ft.Host) bool { return h.Witness }))
	if replicas < hosts || replicas == 0 {
		return ""
	}
	return fmt.Sprintf("it cannot get %s with only %s for guests, because each replica needs a host of its own", phrase.Count(replicas, "replica"), phrase.Count(hosts, "host"))
}
