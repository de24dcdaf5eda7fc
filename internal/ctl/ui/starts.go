package ui

import (
	"cmp"
	"strconv"
	"strings"

	"ftagent/internal/ft/overview"
)

// starts lists the order in which guests would be restarted after a failure.
func (p *Page) starts(all []overview.GuestStart) {
	if len(all) == 0 {
		return
	}
	p.Linef("")
	g := p.grid("ROUND", "GUEST", "STARTS ON", "PRIORITY", "AFTER")
	g.alignRight("ROUND", "PRIORITY")
	all, more := firstRows(p, all, pairsMax)
	for _, s := range all {
		g.row(strconv.Itoa(s.Round), p.displayName(s.Pair), string(s.Host), strconv.Itoa(s.Order.Priority), cmp.Or(strings.Join(s.Order.Awaited(p.displayName), ", "), "-"))
	}
	g.print()
	p.omittedRows(more, "guest")
	p.Linef("")
}
