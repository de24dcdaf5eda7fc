package leader

import (
	"cmp"
	"math/bits"
	"slices"

	"ftagent/internal/ft"
)

// A rebuild copies all disks of a guest to a new replica. After a host has died, the rebuilds can take days, limited by the
// disks of the other hosts. Two rebuilds that share a host each run at half speed, so their order determines when the guests
// are protected again.

// rebuild is a waiting move that gives a guest a secondary.
type rebuild struct {
	index    int // the move's index in the run
	from, to ft.HostID
	replicas int // the number of replicas that the guest still has
	priority int
	mib      int64
}

func (d *decision) rebuildOf(i int) rebuild {
	m := d.run.Plan.Moves[i]
	r := rebuild{index: i, from: d.executingHost(m), to: m.To}
	if p := d.pairNow(m.Pair); p != nil {
		r.replicas = len(p.Secondaries)
		r.priority = p.Priority
		r.mib = p.MoveMiB()
	}
	return r
}

// startRebuilds starts as many of the given waiting moves as the limits allow. It sorts the remaining moves again after each
// start, because the start changes which hosts are busy.
func (d *decision) startRebuilds(indexes []int) {
	waiting := make([]rebuild, len(indexes))
	for n, i := range indexes {
		waiting[n] = d.rebuildOf(i)
	}
	for openWhenSorted := -1; len(waiting) > 0; waiting = waiting[1:] {
		if openWhenSorted != len(d.openMoves) && len(d.openMoves) < d.view.Snapshot.Policy.Limits.Cluster {
			sortRebuilds(waiting, d.busyHosts())
			openWhenSorted = len(d.openMoves)
		}
		d.startEach(waiting[0].index)
	}
}

// busyHosts counts the moves in which each host takes part now.
func (d *decision) busyHosts() map[ft.HostID]int {
	busy := map[ft.HostID]int{}
	for _, m := range d.openMoves {
		busy[d.executingHost(m)]++
		busy[m.To]++
	}
	return busy
}

// sortRebuilds puts the most urgent rebuilds first: guests with the fewest replicas, and then those with the highest priority.
// Ties go to idle hosts, and then to small guests. Among guests of similar size, those whose hosts have the largest backlog go
// first, so that no host has to work alone at the end.
func sortRebuilds(all []rebuild, busy map[ft.HostID]int) {
	backlog := map[ft.HostID]int64{}
	for _, r := range all {
		backlog[r.from] += r.mib
		backlog[r.to] += r.mib
	}
	slices.SortFunc(all, func(a, b rebuild) int {
		return cmp.Or(
			cmp.Compare(a.replicas, b.replicas),
			cmp.Compare(b.priority, a.priority),
			cmp.Compare(busy[a.from]+busy[a.to], busy[b.from]+busy[b.to]),
			cmp.Compare(bits.Len64(uint64(a.mib)), bits.Len64(uint64(b.mib))),
			cmp.Compare(backlog[b.from]+backlog[b.to], backlog[a.from]+backlog[a.to]),
			cmp.Compare(a.index, b.index),
		)
	})
}

// rebuilding returns the value for ft.Status.Rebuilding, or nil if no replica is being rebuilt. The estimated remaining time is
// the longer of two: all data at the cluster's current throughput, and the busiest host's data at the fastest host's
// throughput.
func (b *publisher) rebuilding() *ft.Rebuilding {
	run := b.decision.state.Ledger.Run
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	var all copyProgress
	guests, hosts := 0, map[ft.HostID]copyProgress{}
	for i, m := range run.Plan.Moves {
		p := b.decision.pairNow(m.Pair)
		if m.Kind != ft.KindProtect || run.Moves[i].Phase.Ended() {
			continue
		}
		if p == nil || !p.Mechanism.Has(ft.DiskReplica) {
			continue
		}
		part, from := b.copyingOf(m, p), run.ExecutingHost(m)
		guests++
		fromTotal, toTotal := hosts[from].plus(part), hosts[m.To].plus(part)
		all = all.plus(part)
		hosts[from] = fromTotal
		hosts[m.To] = toTotal
	}
	if guests == 0 {
		return nil
	}
	var busiest copyProgress
	for _, h := range hosts {
		busiest = copyProgress{max(busiest.bytes, h.bytes), max(busiest.rate, h.rate)}
	}
	return &ft.Rebuilding{Guests: guests, LeftGiB: float64(all.bytes) / (1 << 30), LeftS: max(all.seconds(), busiest.seconds())}
}

// copyProgress is the number of bytes that remain to be copied, and the current throughput in bytes per second.
type copyProgress struct{ bytes, rate uint64 }

func (c copyProgress) plus(o copyProgress) copyProgress {
	return copyProgress{c.bytes + o.bytes, c.rate + o.rate}
}

func (c copyProgress) seconds() float64 {
	return ft.Progress{RemainingBytes: c.bytes, BytesPerSecond: c.rate}.Left().Seconds()
}

func (b *publisher) copyingOf(m ft.Move, p *ft.Pair) copyProgress {
	if o := b.orders[m.Pair]; o != nil && o.Progress.TotalBytes > 0 {
		return copyProgress{o.Progress.RemainingBytes, o.Progress.BytesPerSecond}
	}
	if p.Primary == nil || b.decision.isCatchUp(m) {
		return copyProgress{}
	}
	return copyProgress{bytes: uint64(findInstance(b.decision.instances(m.Pair), *p.Primary).dataGiB() * (1 << 30))}
}
