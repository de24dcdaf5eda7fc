package movecapacity

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// Account checks whether moves fit on their destinations, in addition to other moves that the view does not show yet.
type Account struct {
	view  *ft.View
	taken map[ft.HostID]ft.Resources // by destination, the part of ft.Host.Free that the other moves need
	// reserves decides about memory and vCPUs with ft.ReserveOneFailure. It is nil with ft.ReserveEachReplica, because
	// ft.Host.Free then covers them too.
	reserves *reserve.Cluster
}

// NewAccount returns an account of a view's capacity in which no move has taken anything.
func NewAccount(v *ft.View) *Account {
	c := &Account{view: v, taken: map[ft.HostID]ft.Resources{}}
	if v.Snapshot.Policy.Reserve == ft.ReserveOneFailure {
		c.reserves = reserve.Of(v.Snapshot)
	}
	return c
}

// countedInFull returns the part of a pair's demand that must fit into ft.Host.Free.
func (c *Account) countedInFull(p *ft.Pair) ft.Resources {
	if c.reserves == nil {
		return p.Demand
	}
	return p.Demand.WithoutCompute()
}

// Missing describes what a host is missing to take a secondary of the pair, or returns an empty string if the secondary fits.
func (c *Account) Missing(p *ft.Pair, to ft.HostID) string {
	short := c.countedInFull(p).Short(reported.HostByName(c.view, to).Free.Sub(c.taken[to]))
	if short != "" || c.reserves == nil {
		return short
	}
	return c.reserves.Host(to).ShortFor(p, c.reserves.HostOf(p.Primary))
}

// Take counts a move of the pair's secondary whose destination does not report that secondary yet.
func (c *Account) Take(p *ft.Pair, to ft.HostID) {
	c.taken[to] = c.taken[to].Add(c.countedInFull(p))
	if c.reserves != nil && p.Off == nil {
		c.reserves.Host(to).Add(p, c.reserves.HostOf(p.Primary))
	}
}

// takeOpen counts a move that has begun. Once the destination reports the secondary, the view includes what it occupies, but
// not yet what a replica needs to take over.
func (c *Account) takeOpen(p *ft.Pair, to ft.HostID) {
	if !reported.UsesMemoryOn(c.view.Host(to), reported.UUIDOfPair(p)) {
		c.Take(p, to)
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

// Missing describes the resources that a move's destination is missing, or returns an empty string if the move fits.
// The open moves to that host count too.
func Missing(r *round.Round, m ft.Move) string {
	if m.Destination() == "" {
		return ""
	}
	capacity := NewAccount(r.View)
	for _, o := range r.OpenMoves {
		if p := r.PairOfRun(o.Pair); o.To == m.To && p != nil && reported.UUIDOfPair(p) != "" {
			capacity.takeOpen(p, o.To)
		}
	}
	return capacity.Missing(r.PairOfRun(m.Pair), m.To)
}

// Left returns a copy of the snapshot in which the capacity that the running plan will use is not free.
func Left(r *round.Round) ft.Snapshot {
	snapshot := r.View.Snapshot
	snapshot.Hosts = slices.Clone(snapshot.Hosts)
	snapshot.Pairs = slices.Clone(snapshot.Pairs)
	after := &ft.View{Snapshot: snapshot, Hosts: r.View.Hosts}
	for i := 0; r.Run != nil && i < len(r.Run.Moves); i++ {
		m := r.Run.Plan.Moves[i]
		p, to := r.PairOfRun(m.Pair), reported.HostByName(after, m.To)
		if r.Run.Moves[i].Phase.Ended() || p == nil || to == nil {
			continue
		}
		hasArrived := reported.UsesMemoryOn(r.View.Host(m.To), reported.UUIDOfPair(p))
		if !hasArrived {
			to.Free = to.Free.Sub(p.Demand).Clamp(to.Capacity)
		}
		switch {
		case snapshot.Policy.Reserve == ft.ReserveEachReplica:
		case p.Mechanism.Has(ft.DiskReplica):
			PlaceReplica(ft.PairByName(snapshot.Pairs, m.Pair), m, to, hasArrived)
		case !hasArrived:
			to.Used = to.Used.Add(p.Demand.Compute())
		}
	}
	return snapshot
}

// PlaceReplica changes a pair as if its replica had finished moving to the host to, so that the host reserves for it. If the
// replica has arrived, to.Used stops counting it, because the pair does. p may be nil.
func PlaceReplica(p *ft.Pair, m ft.Move, to *ft.Host, hasArrived bool) {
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
