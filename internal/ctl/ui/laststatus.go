package ui

import (
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// lastGuestsMax is the number of guests that LastStatus lists without -o wide.
const lastGuestsMax = 30

// LastStatus prints what an agent remembers of the guests while no leader answers.
func (p *Page) LastStatus(last wire.LastStatus) {
	p.Parf(4, "%s  %s", p.paint(styleLoud, "NO LEADER"), summary.LastStatusOrigin(last))
	if len(last.Guests) == 0 {
		return
	}
	p.Linef("")
	table := p.grid("GUEST", "LAST STATE", "PROTECTION", "HOST", "NOW")
	table.setOptional("PROTECTION")
	shown, more := firstRows(p, last.Guests, lastGuestsMax)
	for _, g := range shown {
		table.row(g.Name, string(g.State), string(g.Protection), string(g.Host), g.Doubt)
	}
	table.print()
	p.omittedRows(more, "guest")
}
