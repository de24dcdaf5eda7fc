package ui

import (
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// hardware prints the processors, memory, disks and addresses of a guest, if they are known.
func (p *Page) hardware(indent int, h *wire.GuestHardware) {
	for _, d := range summary.Hardware(h) {
		p.Parf(indent, "%-*s%s", indent, d.Label, d.Text)
	}
}
