package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
)

// With the reserve "one-failure", the replicas on a host share the memory and the vCPUs that it keeps free, so their demands do
// not add up. The searches can only add demands. They therefore work on a projection of the snapshot, in which a waiting replica
// needs only what it occupies, and the type reserves tracks the shared capacity next to them. p is the index of a pair, and h
// that of a host. See "The reserve for one failure" in DESIGN.md.

// reserves is the reserve of all hosts while secondaries are placed. A nil *reserves stands for the mode "each-replica", in
// which the searches count every replica in full.
type reserves struct {
	*reserve.Cluster
	pairs       []ft.Pair // with their real demands
	primaryHost []int     // per pair: the host on which its guest runs, or -1
	countedOn   []int     // per pair: the host on which put has counted its Secondary, or -1
	// ranking orders the hosts by their load with every replica counted in full, which is how busy they could become.
	ranking *ranking
	// hasPriorities is true if the pairs do not all have the same priority.
	hasPriorities bool
}

// sharesReserve reports whether the replicas of a host share its reserve.
func sharesReserve(s *ft.Snapshot) bool { return s.Policy.Reserve == ft.ReserveOneFailure }

// freeCapacityRule says which memory and vCPUs of a host count as free in a projection.
type freeCapacityRule func(*reserve.Host) ft.Compute

// keepingReserve counts only what a host has beyond its reserve as free.
func keepingReserve(h *reserve.Host) ft.Compute { return h.Usage().Free }

// usingReserve counts a host's reserve as free.
func usingReserve(h *reserve.Host) ft.Compute { return h.Spare() }

// searchTable builds the table on which the searches work, from a snapshot in natural order. With "each-replica", that is the
// snapshot's own table, and the reserves are nil.
func searchTable(s ft.Snapshot, free freeCapacityRule) (*fdmatrix.Table, *reserves) {
	if !sharesReserve(&s) {
		return fdmatrix.Build(s), nil
	}
	cluster, pairs := reserve.Of(s), s.Pairs
	s.Hosts = slices.Clone(s.Hosts)
	for h := range s.Hosts {
		s.Hosts[h].Free = withCompute(s.Hosts[h].Free, free(&cluster.Hosts[h])).Clamp(s.Hosts[h].Capacity)
	}
	s.Pairs = slices.Clone(pairs)
	for p := range s.Pairs {
		s.Pairs[p].Demand = projectedDemand(&pairs[p])
	}
	t := fdmatrix.Build(s)
	r := newReserves(cluster, pairs, t)
	r.rankHosts(t)
	return t, r
}

// projectedDemand returns what a host must have free to take a secondary at all. That leaves out the overhead of a waiting
// replica, so that a host whose memory is full can still keep a guest's data.
func projectedDemand(p *ft.Pair) ft.Resources {
	if p.Mechanism.Has(ft.DiskReplica) && !p.Resident {
		return withCompute(p.Demand, ft.Compute{})
	}
	return withCompute(p.Demand, reserve.Waiting(p))
}

// withCompute returns r with other amounts of vCPUs and of memory outside huge pages.
func withCompute(r ft.Resources, c ft.Compute) ft.Resources {
	r.CPU = c.CPU
	r.MemoryMiB = c.MemoryMiB + r.HugeMiB
	return r
}

// newReserves returns the reserves for a table whose pairs have the real demands in pairs.
func newReserves(cluster *reserve.Cluster, pairs []ft.Pair, t *fdmatrix.Table) *reserves {
	r := &reserves{Cluster: cluster, pairs: pairs, primaryHost: make([]int, len(pairs)), countedOn: make([]int, len(pairs))}
	for p := range t.Rows {
		r.primaryHost[p] = t.Rows[p].Primary
		r.countedOn[p] = t.Rows[p].Secondary
		r.hasPriorities = r.hasPriorities || pairs[p].Priority != pairs[0].Priority
	}
	return r
}

// rankHosts builds r.ranking for the projected table.
func (r *reserves) rankHosts(t *fdmatrix.Table) {
	w := &world{snap: &t.Snapshot, evacuate: make([]bool, len(r.Hosts))}
	var left []amounts
	for h := range r.Hosts {
		free := withCompute(t.Snapshot.Hosts[h].Free, r.Hosts[h].FreeIfAllStart())
		w.free = append(w.free, free)
		w.open = append(w.open, t.Snapshot.Hosts[h].Open())
		left = append(left, amountsOf(free))
	}
	r.ranking = newRanking(newMeasure(w, levelLoad), left, w.open)
}

// source returns the host on which the guest of pair p runs, or nil.
func (r *reserves) source(p int) *reserve.Host {
	if r.primaryHost[p] < 0 {
		return nil
	}
	return &r.Hosts[r.primaryHost[p]]
}

// add counts a secondary of pair p on host h, and remove is its inverse. As in reserve.Of, a guest that is shut off reserves
// nothing.
func (r *reserves) add(p, h int) {
	if r.pairs[p].Off == nil {
		r.Hosts[h].Add(&r.pairs[p], r.source(p))
	}
	r.ranking.take(h, new(loadOf(r.pairs[p].Demand)))
}

func (r *reserves) remove(p, h int) {
	if r.pairs[p].Off == nil {
		r.Hosts[h].Remove(&r.pairs[p])
	}
	r.ranking.give(h, new(loadOf(r.pairs[p].Demand)))
}

// put counts the Secondary of pair p on host h instead of its previous host. If h is -1, it is counted nowhere.
func (r *reserves) put(p, h int) {
	from := r.countedOn[p]
	if from == h {
		return
	}
	if from >= 0 {
		r.remove(p, from)
	}
	if h >= 0 {
		r.add(p, h)
	}
	r.countedOn[p] = h
}

// follow counts the Secondary of every pair on the given host. The searches do not update the reserves, so code that reads them
// calls follow first. It does nothing if r is nil.
func (r *reserves) follow(secondaryHost []int) {
	if r == nil {
		return
	}
	for p, h := range secondaryHost {
		r.put(p, h)
	}
}

// fits reports whether host h could take a secondary of pair p and keep its whole reserve. It returns true if r is nil.
func (r *reserves) fits(p, h int) bool {
	return r == nil || r.Hosts[h].MissingToAdd(&r.pairs[p], r.source(p)).IsZero()
}

// mustFit reports whether the new secondary of pair p may go only to a host that keeps its whole reserve. The replacement of a
// lost secondary may go elsewhere, because data redundancy comes first.
func (r *reserves) mustFit(p int) bool { return r != nil && r.pairs[p].FirstCopy }

// describeShortage says why host h cannot take a secondary of pair p and keep its whole reserve. The free amount is that of
// ftctl hosts. The secondary needs less than its guest's size if it shares the reserve with replicas from other fault domains.
func (r *reserves) describeShortage(p, h int) string {
	free := r.Hosts[h].Usage().Free
	trial := r.Hosts[h].Try(&r.pairs[p], r.source(p))
	more := free.Sub(trial.Free)
	describe := func(name string, more, free int64, text func(int64) string) string {
		left := text(free) + " free"
		if free < 0 {
			left = text(-free) + " short already"
		}
		return fmt.Sprintf("%s %s short: needs %s more reserve, %s", name, text(more-free), text(more), left)
	}
	if trial.Missing.MemoryMiB > 0 {
		return describe("memory", more.MemoryMiB, free.MemoryMiB, func(v int64) string { return ft.MiB(v).String() })
	}
	return describe("cpu", more.CPU, free.CPU, func(v int64) string { return fmt.Sprint(v) })
}

// leftFor returns free, the projected free capacity of host h, with the memory and vCPUs that the host could reserve for pair
// p. So the pair's real demand fits into the result exactly if the host can take it and keep its whole reserve.
func (r *reserves) leftFor(p, h int, free ft.Resources) ft.Resources {
	return r.leftForGuest(&r.pairs[p], r.source(p), h, free)
}

// leftForGuest is leftFor for a guest that need not be in the snapshot, and that runs on the host from.
func (r *reserves) leftForGuest(guest *ft.Pair, from *reserve.Host, h int, free ft.Resources) ft.Resources {
	left := r.Hosts[h].Try(guest, from).Free.Add(guest.Demand.Compute())
	return withCompute(free, left.Max(ft.Compute{}))
}

// demand returns the real demand of pair p, which differs from world.need in a projection.
func (w *world) demand(p int) ft.Resources {
	if w.reserves == nil {
		return w.need[p]
	}
	return w.reserves.pairs[p].Demand
}

// inFull returns the cluster after the hops so far with every replica counted as its running guest, which is how the load is
// evened out. Free amounts may be negative. A secondary that fits on a host there also keeps that host's reserve. inFull returns w
// itself if that is not a projection.
func (w *world) inFull(o Options) *world {
	r := w.reserves
	if r == nil {
		return w
	}
	r.follow(w.secondaryHost)
	s := w.snapshot()
	for h := range s.Hosts {
		s.Hosts[h].Free = withCompute(s.Hosts[h].Free, r.Hosts[h].FreeIfAllStart())
	}
	for p := range s.Pairs {
		s.Pairs[p].Demand = r.pairs[p].Demand
	}
	o.reserves = nil
	return newWorld(fdmatrix.Build(s), o)
}

// withUsed returns the snapshot with ft.Host.Used set on all hosts, if their replicas share a reserve. Free is then often zero,
// so that the use could not be calculated from it after a change. The caller may modify the hosts of the result.
func withUsed(s ft.Snapshot) ft.Snapshot {
	s.Hosts = slices.Clone(s.Hosts)
	if sharesReserve(&s) && slices.ContainsFunc(s.Hosts, func(h ft.Host) bool { return h.Used.IsZero() }) {
		cluster := reserve.Of(s)
		for h := range s.Hosts {
			s.Hosts[h].Used = cluster.Hosts[h].Usage().Used
		}
	}
	return s
}

// occupy updates a host of a snapshot from withUsed for an instance that arrives. runs is false for a waiting replica.
func occupy(policy *ft.Policy, h *ft.Host, demand ft.Resources, runs bool) {
	h.Free = h.Free.Sub(demand)
	if policy.Reserve == ft.ReserveOneFailure {
		h.Free = h.Free.Clamp(h.Capacity)
	}
	if runs {
		addUsed(policy, h, demand.Compute())
	}
}

// vacate is the inverse of occupy.
func vacate(policy *ft.Policy, h *ft.Host, demand ft.Resources, runs bool) {
	h.Free = h.Free.Add(demand).Clamp(h.Capacity) // a host that is down may have no capacity
	if runs {
		addUsed(policy, h, ft.Compute{}.Sub(demand.Compute()))
	}
}

// addUsed changes ft.Host.Used, unless the snapshot leaves it to be calculated from Free.
func addUsed(policy *ft.Policy, h *ft.Host, change ft.Compute) {
	if policy.Reserve == ft.ReserveOneFailure || !h.Used.IsZero() {
		h.Used = h.Used.Add(change).Max(ft.Compute{})
	}
}

// secondaryRuns reports whether the secondary of a pair is a running guest, rather than a waiting replica.
func secondaryRuns(p *ft.Pair) bool { return !p.Mechanism.Has(ft.DiskReplica) }
