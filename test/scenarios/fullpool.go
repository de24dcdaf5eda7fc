package scenarios

import (
	"slices"

	"ftagent/internal/ft"
)

// These events last until Regain.
const (
	FillPool Event = "fill-pool" // makes every write to a replica on a host fail because the storage pool is full
	FillData Event = "fill-data" // fills the disk of the agent's data directory
)

// fullPools lists the choices that fill the pool of a replica's host, or of a host that is about to get a replica.
var fullPools = []choice{
	{2, "fill-pool @G.1; wait 2|10|40 ... regain"},
	{1, "fill-pool @G.1; wait 40; prove G ... regain"},
	{1, "fill-pool @G.free; ftctl protect G --to @G.free --move ... regain"},
}

// fullDataDisks lists the choices in which a guest must come back although an agent's disk is full.
var fullDataDisks = []choice{
	{2, "simulated fill-data @G.1; wait 25; prove G; regain ... mend @away.1"},
	{1, "simulated fill-data NEAR; wait 25; terminate G; wait 25; regain"},
}

// fill causes FillPool or FillData.
func (p *player) fill(h ft.HostID, event Event) {
	if p.isOff(h) || slices.Contains(p.missingResource, h) {
		p.skip(string(event), "the host is off, or is already missing a resource")
		return
	}
	p.cause(h, event)
	p.missingResource = append(p.missingResource, h)
}
