package leader

import (
	"slices"
	"time"

	"ftagent/internal/ft"
)

const (
	// copyPerGiB is a guess at the time of a copy, for hosts that can spare 200 MiB/s.
	copyPerGiB = 5 * time.Second
	// shortCopy is the time of a copy that is not worth saving. The planner then chooses the host by its load.
	shortCopy = 10 * time.Second
)

func copyTime(p *ft.Pair) time.Duration { return time.Duration(p.CopyGiB) * copyPerGiB }

// former returns the host that may have old images of a guest without a replica, or "": that of its last replica, or the one that it
// has left in a failover. After a start from an outdated replica, the images there have writes that somebody may want.
func (c pairMaker) former(p *ft.Pair, primary *reportedHalf) ft.HostID {
	f, last := c.record.Failover, primary.metadata().Peer.Host
	if last != "" || f == nil || f.Phase != ft.FailoverDone || f.To != primary.host.Host || f.Outdated > 0 || copyTime(p) <= shortCopy {
		return last
	}
	if slices.ContainsFunc(c.hosts, func(h ft.HostView) bool { return h.Host == f.From && tells(&h) && h.Guest(f.UUID) == nil }) {
		return ""
	}
	return f.From
}

// worthWaiting reports whether a copy of a guest takes longer than the wait for the host of its old images. If that wait is in
// vain, it has at most doubled the time without a replica.
func (d *decision) worthWaiting(p *ft.Pair) bool {
	return copyTime(p) > d.state.Settings.Reprotect.RebuildAfter
}

// awaited returns the host for which a guest without a replica waits, or "".
func (d *decision) awaited(pair string) ft.HostID {
	p := d.pairNow(pair)
	if failedOver := find(d.halves(pair), *p.Primary).metadata().Peer.Host == ""; failedOver && !d.worthWaiting(p) {
		return ""
	}
	return d.formerAway(pair)
}
