package host

import (
	"time"

	"ftagent/internal/host/address"
)

// DescribeCopy returns what decides whether this host should have the network address of a guest. It does not block. It must not
// be called on a host that does not support protected guests.
func (h *Host) DescribeCopy(now time.Time, uuid string) address.Copy {
	g := h.workers.Guest(uuid)
	if g.UUID == "" {
		return address.Copy{}
	}
	copyState := h.gate.CopyStates.Of(uuid)
	return address.Copy{
		Guest: h.WithHealth(g), Permission: h.leases.Permission(now, g),
		Retired: copyState.Bars(g.Pair), Protected: copyState.LastMetadata() != nil,
	}
}
