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

// placeOf returns a host with its fault domain, such as "host-b, rack fd2"; only its name if the cluster does not answer.
func (a *app) placeOf(h ft.HostID) string {
	if a.places == nil {
		a.places = map[ft.HostID]string{}
		s, _ := a.status(a.command.Context())
		for host, d := range s.DomainsByHost() {
			if d != "" && s.Level != ft.LevelHost {
				a.places[host] = fmt.Sprintf(", %v %s", s.Level, d)
			}
		}
	}
	return string(h) + a.places[h]
}
