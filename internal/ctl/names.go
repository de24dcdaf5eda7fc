package ctl

import (
	"cmp"
	"fmt"

	"ftagent/internal/ft"
)

// called returns what people call a pair, for answers that have only its own name. If the cluster does not answer, or the pair has
// ended, that is its own name.
func (a *app) called(pair string) string {
	switch {
	case a.names != nil:
	case a.read != nil:
		a.names = map[string]string{}
		for i := range a.read.Pairs {
			a.names[a.read.Pairs[i].Name] = a.read.Pairs[i].Called()
		}
	default:
		a.names = map[string]string{}
		_, _ = a.status(a.command.Context()) // it learns the names
	}
	return cmp.Or(a.names[pair], pair)
}

// learn remembers what people call the pairs of a status.
func (a *app) learn(s *ft.Status) {
	a.names = make(map[string]string, len(s.Pairs))
	for i := range s.Pairs {
		a.names[s.Pairs[i].Name] = s.Pairs[i].Called()
	}
}

// firstStatus asks for the status once. It is empty if the cluster does not answer.
func (a *app) firstStatus() *ft.Status {
	if a.backdrop == nil {
		s, _ := a.status(a.command.Context())
		a.backdrop = &s
	}
	return a.backdrop
}

// placeOf returns a host with its fault domain, such as "host-b, rack fd2"; only its name if the cluster does not answer.
func (a *app) placeOf(h ft.HostID) string {
	s := a.firstStatus()
	if d := s.DomainsByHost()[h]; d != "" && s.Level != ft.LevelHost {
		return fmt.Sprintf("%s, %v %s", h, s.Level, d)
	}
	return string(h)
}

// dataOf returns how many GiB a new replica of a guest gets; 0: that is not known.
func (a *app) dataOf(pair string) float64 {
	for _, g := range a.firstStatus().Guests {
		if g.Pair == pair {
			return g.DataGiB
		}
	}
	return 0
}
