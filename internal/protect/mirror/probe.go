package mirror

import "ftagent/internal/protect"

// NewProbe returns the probe of a guest or a replica.
func (e *Driver) NewProbe(h protect.Half) protect.Probe {
	return &releasedProbe{upkeep: &upkeep{Half: h, d: e}, v: releasedHealth{Health: protect.Health{Begun: h.Begun}}}
}
