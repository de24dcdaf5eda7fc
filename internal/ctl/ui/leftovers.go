package ui

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// leftovers prints what takes room on the hosts and protects no guest, each with the command that removes it.
func (p *Page) leftovers(s *ft.Status) {
	deleted, more := first(p, s.Deleted, causesMax)
	for _, g := range deleted {
		p.Linef("")
		p.Deleted(g)
	}
	p.more(more, "deleted guest")
	stale, more := first(p, s.Leftovers, causesMax)
	for _, leftover := range stale {
		p.Linef("")
		p.Parf(9, "STALE    %s is left over; %s. To remove it now:", phrase.Leftover(leftover), leftover.Reason)
		p.command(9, leftover.Help)
	}
	p.more(more, "leftover")
}
