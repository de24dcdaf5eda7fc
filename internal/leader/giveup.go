package leader

import (
	"fmt"
	"maps"
	"time"

	"ftagent/internal/ft"
)

// failuresMax is how many promotions must have failed before a failover may be given up for that.
const failuresMax = 5

// PromotionFailed is the last error with which a secondary could not be promoted. The guest may serve all the same.
type PromotionFailed struct {
	Count  uint64 // of the failover: it says nothing about later ones
	Times  int    // how many requests have failed
	Detail string
}

// givesUp reports whether no promotion may be requested, because the failover is being given up: the guest does not
// start on its new host, and the old one is back and could continue with it. As long as the old host is lost, the leader
// goes on trying, because nothing else could serve. The old host is also preferred to a new one that was lost, and is back with a
// replica that it has not started: that lacks what the guest had not flushed.
//
// No promotion is requested either while another host reports the guest as active.
//
// The new host may still have a permission to start the guest, which ends after fence_after. So it gets no other one
// (Abandons), and the failover ends with the first report from after that time, if the guest does not run there.
func (d *decision) givesUp(to, from *ft.HostView, f ft.Failover) bool {
	failed, why := d.state.Failures[f.Pair], ""
	at := rival(d.view, d.state.Ledger.ServeRecord(f.Pair), f)
	switch {
	case at != "" && hasNotStarted(to, f.UUID):
		why = fmt.Sprintf("the guest runs on %s", at)
	case f.Planned || f.Switch:
	case d.state.Promoted[f.Pair].Lost && isUnused(to, f.UUID) && isBack(from, f.UUID):
		why = fmt.Sprintf("%s was lost before it had started the guest", f.To)
	case failed.Count == f.Count && failed.Times >= failuresMax && isDown(to, f.UUID) && isBack(from, f.UUID):
		why = fmt.Sprintf("%s could not start it (%s), and %s is back", f.To, failed.Detail, f.From)
	}
	since, began := d.state.Abandoned[f.Pair]
	if why == "" {
		if began {
			d.state.Abandoned = maps.Clone(d.state.Abandoned)
			delete(d.state.Abandoned, f.Pair)
		}
		return at != ""
	}
	if !began {
		all := maps.Clone(d.state.Abandoned)
		if all == nil {
			all = map[string]time.Time{}
		}
		all[f.Pair] = d.now
		d.state.Abandoned = all
		return true
	}
	if d.now.Add(-to.Age).Sub(since) >= d.state.Settings.Failover.fenceAfter()+ft.FenceMargin {
		d.endFailover(f, ft.FailoverFailed, why)
	}
	return true
}

// isDown reports whether a host says that a guest does not run there.
func isDown(hv *ft.HostView, uuid string) bool {
	if !hasTold(hv) {
		return false
	}
	g := hv.Guest(uuid)
	return g == nil || !g.State.Active()
}

// hasNotStarted reports whether a host says that it has at most a replica of a guest running.
func hasNotStarted(hv *ft.HostView, uuid string) bool {
	return isDown(hv, uuid) || hasTold(hv) && isReplica(hv.Guest(uuid))
}

// isBack reports whether a host says that it has the guest of a primary.
func isBack(hv *ft.HostView, uuid string) bool {
	if !hasTold(hv) {
		return false
	}
	g := hv.Guest(uuid)
	return g != nil && g.Pair != nil && g.Pair.Role == ft.RolePrimary
}

// Abandons reports whether a half may not begin to serve, because its failover is being given up.
func (s State) Abandons(w ft.ServeRecord, h ft.LeaseHolder) bool {
	_, is := s.Abandoned[h.Pair]
	return is && w.Failing() && w.Failover.To == h.Host
}
