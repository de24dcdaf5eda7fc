package server

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/relay"
)

// This file tracks which writes a replica is missing when the guest shuts down, and reports them as a relay.Ending, so that the
// next resync copies only those. QEMU's dirty bitmaps are lost when its process exits, but the relay has seen every write and
// can supply the same information. The state is kept only in memory, so after a restart of the relay the disks must be compared
// instead.
//
// A required replica is one that is in sync and that writes wait for. It can be missing only the writes that it has not
// flushed. Once it is dropped, it also misses every later write. A generation is the number that identifies a replica.

// backlog is a set of disk blocks that a replica may be missing. The zero value is empty.
type backlog struct {
	spans   []span
	unknown bool // any block may be missing
}

const (
	blockBytes = 64 << 10
	// maxSpans limits the memory of a backlog, and the time that the agent needs to pass one to QEMU.
	maxSpans = 4096
	// maxExtraBytes limits the cost of reporting several replicas in one Ending. They all get the same ranges, so including a
	// replica that was dropped earlier may add at most this many bytes to the resync of the others.
	maxExtraBytes = 1 << 30
)

// add adds spans, rounded outwards to complete blocks.
func (b *backlog) add(spans ...span) {
	for _, s := range spans {
		if b.unknown {
			return
		}
		b.spans = append(b.spans, span{s.from / blockBytes * blockBytes, (s.to + blockBytes - 1) / blockBytes * blockBytes})
		if len(b.spans) >= 2*maxSpans {
			b.compact()
		}
	}
}

func (b *backlog) merge(other backlog) {
	if other.unknown {
		*b = other
	}
	b.add(other.spans...)
}

// addEntry adds the blocks that a replica may be missing if it never confirms the entry.
func (b *backlog) addEntry(e *entry) {
	b.merge(e.coveredWrites)
	if e.writes() {
		b.add(e.parts...)
	}
}

// compact sorts the spans and joins those that touch or overlap. If more than maxSpans remain, the backlog becomes unknown.
func (b *backlog) compact() {
	slices.SortFunc(b.spans, func(x, y span) int { return cmp.Compare(x.from, y.from) })
	joined := b.spans[:0]
	for _, s := range b.spans {
		if last := len(joined) - 1; last >= 0 && s.from <= joined[last].to {
			joined[last].to = max(joined[last].to, s.to)
		} else {
			joined = append(joined, s)
		}
	}
	b.spans = joined
	if len(joined) > maxSpans {
		*b = backlog{unknown: true}
	}
}

// blocksAtRisk returns the blocks that the link's replica could be missing after a power failure: all writes that no confirmed flush
// covers.
func (l *link) blocksAtRisk() *backlog {
	b := new(backlog)
	b.merge(l.unflushed)
	for _, e := range l.queue {
		b.addEntry(e)
	}
	return b
}

// trackDropped starts recording the writes that a required replica misses after it was dropped. links are the links that its
// disks had.
func (g *guest) trackDropped(r relay.Replica, links []*link) {
	if !r.Required {
		return
	}
	g.trackedDrops = append(g.trackedDrops, r.Generation)
	for _, l := range links {
		if e := g.exports[l.disk]; r.IsRequiredFor(l.disk) {
			if e.missed == nil {
				e.missed = map[int]*backlog{}
			}
			e.missed[r.Generation] = l.blocksAtRisk()
		}
	}
}

// forgetDropped stops recording the writes that dropped replicas miss, except for the generations in keep.
func (g *guest) forgetDropped(keep ...int) {
	gone := func(generation int) bool { return !slices.Contains(keep, generation) }
	g.trackedDrops = slices.DeleteFunc(g.trackedDrops, gone)
	for _, e := range g.exports {
		maps.DeleteFunc(e.missed, func(generation int, _ *backlog) bool { return gone(generation) })
	}
}

const (
	// exitTimeout is how long QEMU may take to exit after it has disconnected. A QEMU that runs for longer might be writing
	// without the relay, so its exit does not count as clean.
	exitTimeout = 5 * time.Second
	// exitPollInterval is how often the relay polls the process while it waits for the exit. QEMU may write to an image's header
	// when it closes the image, and the image must be no newer than the last poll that found the process running.
	exitPollInterval = time.Millisecond
)

// recordDisconnect records that QEMU has disconnected cleanly from a disk. After the last disk, it polls the process until it
// exits.
func (g *guest) recordDisconnect(e *export) {
	began := time.Now()
	e.disconnectedAt = began
	g.journal.GiveUp("a disk was closed")
	for _, other := range g.exports {
		if other.disconnectedAt.IsZero() {
			return
		}
	}
	g.server.work.Go(func() {
		tick := time.NewTicker(exitPollInterval)
		defer tick.Stop()
		for finished := false; !finished && time.Since(began) < exitTimeout; <-tick.C {
			g.checkProcess()
			g.mu.Lock()
			finished = g.processExited || g.isRemoved
			g.mu.Unlock()
		}
	})
}

// crashed reports whether QEMU has exited after using at least one export, without disconnecting cleanly from any of them.
func (g *guest) crashed() (anyExportUsed bool) {
	for _, e := range g.exports {
		if !g.processExited || e.session != nil || !e.disconnectedAt.IsZero() {
			return false
		}
		anyExportUsed = anyExportUsed || e.newestSerial > 0
	}
	return anyExportUsed
}

// ending returns the guest's Ending, or nil if QEMU has not exited cleanly or the missing writes are unknown.
//
// The result covers the required replicas or, if there are none, the replica that was dropped last. It also covers replicas
// that were dropped earlier if that adds at most maxExtraBytes, as when all hosts shut down together.
func (g *guest) ending() *relay.Ending {
	if !g.exitedCleanly() {
		return nil
	}
	var covered []int
	for _, r := range slices.Backward(g.Replicas) {
		if r.Sole { // It is the guest's own disk that has missed writes, not the replica.
			return nil
		}
		if r.Required {
			covered = append(covered, r.Generation)
		}
	}
	earlier := g.trackedDrops
	if last := len(earlier) - 1; covered == nil && last >= 0 {
		covered, earlier = []int{earlier[last]}, earlier[:last]
	}
	missing, needed := g.missingFrom(covered)
	if covered == nil || missing == nil {
		return nil
	}
	for _, generation := range slices.Backward(earlier) {
		if more, bytes := g.missingFrom(append(covered, generation)); more != nil && bytes <= needed+maxExtraBytes {
			covered, missing = append(covered, generation), more
		}
	}
	return &relay.Ending{AliveAt: g.lastAliveAt, Generation: covered[0], Missing: missing, Others: covered[1:]}
}

// exitedCleanly reports whether QEMU disconnected cleanly from every disk and then exited within exitTimeout.
func (g *guest) exitedCleanly() bool {
	for _, e := range g.exports {
		if e.disconnectedAt.IsZero() || g.lastAliveAt.Sub(e.disconnectedAt) >= exitTimeout {
			return false
		}
	}
	return g.processExited && len(g.exports) > 0
}

// missingFrom returns, by disk, the ranges that any of the given replicas may be missing, and their total size. It returns nil
// if the ranges are unknown.
func (g *guest) missingFrom(generations []int) (all map[string][]relay.Span, bytes uint64) {
	all = map[string][]relay.Span{}
	for disk, e := range g.exports {
		var union backlog
		for _, generation := range generations {
			missing := e.missed[generation]
			if r, _ := g.replica(generation); r.IsRequiredFor(disk) {
				missing = g.link(generation, disk).blocksAtRisk()
			}
			union.merge(*cmp.Or(missing, &backlog{unknown: true}))
		}
		union.compact()
		if union.unknown {
			return nil, 0
		}
		all[disk] = []relay.Span{}
		for _, s := range union.spans {
			all[disk] = append(all[disk], relay.Span{Offset: s.from, Length: min(s.to, g.Disks[disk]) - s.from})
			bytes += s.to - s.from
		}
	}
	return all, bytes
}
