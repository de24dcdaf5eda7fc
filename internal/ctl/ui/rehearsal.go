package ui

import (
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// rehearsal prints a reminder of a rehearsal, whose guests the status does not list otherwise.
func (p *Page) rehearsal(guests []overview.RehearsedGuest) {
	if len(guests) > 0 {
		p.Parf(11, "%s  %s", p.paint(styleHead, "REHEARSAL"), phrase.Rehearsal(guests))
	}
}
