package cluster

import (
	"slices"

	"ftagent/internal/ft"
)

// script is what a scenario decides instead of the seed. Its faults are events that the test schedules.
type script struct {
	pairs       []scriptedPair
	onPromotion func() // is called when the first secondary is about to serve
}

type scriptedPair struct {
	name               string
	kind               ft.Mechanism
	primary, secondary ft.HostID
}

// fill places the pairs.
func (sc *script) fill(s *Sim) {
	for _, p := range sc.pairs {
		s.fillProtected(p.name, 1<<40, func(h *host) bool { return h.name == p.primary }, func(_, h *host) bool { return h.name == p.secondary })
	}
}

func (sc *script) kindOf(pair string) ft.Mechanism {
	return sc.pairs[slices.IndexFunc(sc.pairs, func(p scriptedPair) bool { return p.name == pair })].kind
}

// promotes is called when a secondary is about to serve. sc may be nil.
func (sc *script) promotes() {
	if sc != nil && sc.onPromotion != nil {
		sc.onPromotion()
		sc.onPromotion = nil
	}
}
