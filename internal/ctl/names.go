package ctl

import (
	"cmp"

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
