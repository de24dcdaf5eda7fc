package cluster

import (
	"time"

	"ftagent/internal/ft"
)

// Each host has its own failover.tolerate_silence, which its agent reads when it starts.

const countPromised = "(promises of a longer tolerance)"

// drawTolerance gives the agent that starts on a host a new setting, in one seed of five.
func (h *host) drawTolerance() {
	s := h.s
	if s.script != nil || s.o.Mutants != (Mutants{}) || s.o.Seed%5 != 0 {
		return
	}
	all := []ft.Tolerance{ft.DefaultTolerance, ft.Tolerance(4 * time.Second), ft.Tolerance(7 * time.Second), ft.Tolerance(7 * time.Second)}
	h.tolerance, _ = pick(s, all)
}

// tolerate gives hosts a setting, and restarts their agents.
func tolerate(t ft.Tolerance, hosts []*host) {
	for _, h := range hosts {
		h.tolerance = t
		h.stopAgent(false)
		h.startAgent()
	}
}
