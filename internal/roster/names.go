package roster

import (
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/text"
)

// ByPair returns the names in libvirt of the mirrored and COLO guests that are not called like their pairs. A name that several guests
// have is left out, because only the pair's tells them apart.
func ByPair(s *ft.Status) map[string]string {
	pairs, named, all := pairsOf(s), make(map[string]int, len(s.Guests)), map[string]string{}
	for i := range s.Guests {
		named[s.Guests[i].Name]++
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if p := pairs[g.Pair]; p != nil && p.Mechanism.OneGuest() && g.Name != g.Pair && named[g.Name] == 1 {
			all[g.Pair] = g.Name
		}
	}
	return all
}

// EventText returns the text of an event with the name of its guest in place of its pair's. The ledger, which writes the text, knows only
// that: it names the pair once, and again in a command. A move has the guest's name already.
func EventText(e ft.Event, guest string) string {
	words := strings.Split(e.Text, " ")
	first := slices.Index(words, e.Pair)
	if e.Pair == "" || e.Kind == ft.EventMove || first < 0 {
		return e.Text
	}
	for i := 2; i < len(words); i++ {
		if i > first && words[i] == e.Pair && words[i-2] == "ftctl" {
			words[i] = text.Shell(guest)
		}
	}
	words[first] = guest
	return strings.Join(words, " ")
}
