package ctl

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/roster"
)

// libvirtNames are the guests' names in libvirt, for answers that have only those of their pairs.
type libvirtNames struct {
	byPair map[string]string
	at     time.Time // when they were asked for; zero: never
}

// namesFor is how long they are used. Guests come and are renamed while ftctl follows the events.
const namesFor = 5 * time.Second

// called returns what people call a pair. If the cluster does not answer, or the pair has ended, that is its own name.
func (a *app) called(pair string) string {
	if pair != "" && (a.names.at.IsZero() || a.snapshot == "" && time.Since(a.names.at) > namesFor) {
		_, _ = a.status(a.command.Context()) // it learns the names
		a.names.at = time.Now()
	}
	return cmp.Or(a.names.byPair[pair], pair)
}

func (n *libvirtNames) learn(s *ft.Status) { n.byPair, n.at = roster.ByPair(s), time.Now() }
