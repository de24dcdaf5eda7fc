package leader

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// moveCapacity checks whether moves fit on their destinations, in addition to other moves that the view does not show yet.
type moveCapacity struct {
	view  *ft.View
	taken map[ft.HostID]ft.Resources // by destination, the part of ft.Host.Free that the other moves need
	// reserves decides about memory and vCPUs with ft.ReserveOneFailure. It is nil with ft.ReserveEachReplica, because
	// ft.Host.Free then covers them too.
	reserves *reserve.Cluster
}

func newMoveCapacity(v *ft.View) *moveCapacity {
	c := &moveCapacity{view: v, taken: map[ft.HostID]ft.Resources{}}
	if v.Snapshot.Policy.Reserve == ft.ReserveOneFailure {
		c.reserves = reserve.Of(v.Snapshot)
	}
	return c
}

// countedInFull returns the part of a pair's demand that must fit into ft.Host.Free.
func (c *moveCapacity) countedInFull(p *ft.Pair) ft.Resources {
	if c.reserves == nil {
		return p.Demand
	}
	return p.Demand.WithoutCompute()
}

// missing describes what a host is missing to take a secondary of the pair, or returns an empty string if the secondary fits.
func (c *moveCapacity) missing(p *ft.Pair, to ft.HostID) string {
	short := c.countedInFull(p).Short(hostByName(c.view, to).Free.Sub(c.taken[to]))
	if short != "" || c.reserves == nil {
		return short
	}
	return c.reserves.Host(to).ShortFor(p, c.reserves.HostOf(p.Primary))
}

// take counts a move of the pair's secondary whose destination does not report that secondary yet.
func (c *moveCapacity) take(p *ft.Pair, to ft.HostID) {
	c.taken[to] = c.taken[to].Add(c.countedInFull(p))
	if c.reserves != nil && p.Off == nil {
		c.reserves.Host(to).Add(p, c.reserves.HostOf(p.Primary))
	}
}

// takeOpen counts a move that has begun. Once the destination reports the secondary, the view includes what it occupies, but
// not yet what a replica needs to take over.
func (c *moveCapacity) takeOpen(p *ft.Pair, to ft.HostID) {
	if !usesMemoryOn(c.view.Host(to), uuidOfPair(p)) {
		c.take(p, to)
		return
	}
	current := ft.PairByName(c.view.Snapshot.Pairs, p.Name)
	if c.reserves == nil || current == nil || current.HasSecondaryOn(to) {
		return
	}
	if p.Mechanism.Has(ft.DiskReplica) {
		c.reserves.Host(to).Stop(reserve.Waiting(p))
		c.reserves.Host(to).Add(p, c.reserves.HostOf(p.Primary))
	}
}

// missingCapacity describes the resources that a move's destination is missing, or returns an empty string if the move fits.
// The open moves to that host count too.
func (d *decision) missingCapacity(m ft.Move) string {
	if m.Destination() == "" {
		return ""
	}
	capacity := newMoveCapacity(d.view)
	for _, o := range d.openMoves {
		if p := d.pairOfRun(o.Pair); o.To == m.To && p != nil && uuidOfPair(p) != "" {
			capacity.takeOpen(p, o.To)
		}
	}
	return capacity.missing(d.pairOfRun(m.Pair), m.To)
}

// capacityLeft returns a copy of the snapshot in which the capacity that the running plan will use is not free.
func (d *decision) capacityLeft() ft.Snapshot {
	snapshot := d.view.Snapshot
	snapshot.Hosts = slices.Clone(snapshot.Hosts)
	snapshot.Pairs = slices.Clone(snapshot.Pairs)
	after := &ft.View{Snapshot: snapshot, Hosts: d.view.Hosts}
	for i := 0; d.run != nil && i < len(d.run.Moves); i++ {
		m := d.run.Plan.Moves[i]
		p, to := d.pairOfRun(m.Pair), hostByName(after, m.To)
		if d.run.Moves[i].Phase.Ended() || p == nil || to == nil {
			continue
		}
		hasArrived := usesMemoryOn(d.view.Host(m.To), uuidOfPair(p))
		if !hasArrived {
			to.Free = to.Free.Sub(p.Demand).Clamp(to.Capacity)
		}
		switch {
		case snapshot.Policy.Reserve == ft.ReserveEachReplica:
		case p.Mechanism.Has(ft.DiskReplica):
			placeReplica(ft.PairByName(snapshot.Pairs, m.Pair), m, to, hasArrived)
		case !hasArrived:
			to.Used = to.Used.Add(p.Demand.Compute())
		}
	}
	return snapshot
}

// placeReplica changes a pair as if its replica had finished moving to the host to, so that the host reserves for it. If the
// replica has arrived, to.Used stops counting it, because the pair does. p may be nil.
func placeReplica(p *ft.Pair, m ft.Move, to *ft.Host, hasArrived bool) {
	if p == nil || p.Primary == nil || m.Destination() == "" {
		return
	}
	if p.Primary.Host == to.Name || p.HasSecondaryOn(to.Name) {
		return
	}
	replica := *p.Primary
	replica.Host = to.Name
	p.Secondaries = append(p.SecondariesNotOn(m.From), replica)
	p.Former, p.OtherFormers = "", nil
	if hasArrived {
		to.Used = to.Used.Sub(reserve.Waiting(p)).Max(ft.Compute{})
	}
}
