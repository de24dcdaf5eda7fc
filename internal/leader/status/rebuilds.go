package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/moves"
	"ftagent/internal/leader/reported"
)

// rebuilding returns the value for overview.Status.Rebuilding, or nil if no replica is being rebuilt. The estimated remaining time is
// the longer of two: all data at the cluster's current throughput, and the busiest host's data at the fastest host's
// throughput.
func (b *publisher) rebuilding() *overview.Rebuilding {
	run := b.cluster.State.Ledger.Run
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	var all copyProgress
	guests, hosts := 0, map[ft.HostID]copyProgress{}
	for i, m := range run.Plan.Moves {
		p := b.cluster.PairNow(m.Pair)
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
	return &overview.Rebuilding{Guests: guests, LeftGiB: float64(all.bytes) / (1 << 30), LeftS: max(all.seconds(), busiest.seconds())}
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
	if p.Primary == nil || moves.IsCatchUp(b.cluster, m) {
		return copyProgress{}
	}
	return copyProgress{bytes: uint64(reported.Find(b.cluster.Instances(m.Pair), *p.Primary).DataGiB() * (1 << 30))}
}
