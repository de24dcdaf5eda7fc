package leader

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// failuresMax is how many promotions must have failed before a failover may be given up for that.
const failuresMax = 5

// givesUp reports whether no promotion may be requested, because the failover is being given up, or another host reports the
// guest as active.
//
// The target may still hold a lease to start the guest, which expires after fence_after. So it gets no other one (Abandons), and
// the failover ends with the first report from after that time, if the guest does not run there.
func (d *decision) givesUp(f ft.Failover, a *Attempt) bool {
	runsOn := rival(d.view, d.state.Ledger.ServeRecord(f.Pair), f)
	switch why := d.whyGiveUp(f, a, runsOn); {
	case why == "":
		a.Abandoned = time.Time{}
		return runsOn != ""
	case a.Abandoned.IsZero():
		a.Abandoned = d.now
	case d.now.Add(-d.view.Host(f.To).Age).Sub(a.Abandoned) >= d.state.Settings.Failover.fenceAfter()+ft.FenceMargin:
		d.fail(f, a, why)
	}
	return true
}

// whyGiveUp returns why the guest is better off elsewhere than on the target, or "". As long as the old host is lost, the leader
// goes on trying, because nothing else could serve. If it is back, it is also preferred to a target that was lost, and is back
// with a replica that it has not started: that lacks what the guest had not flushed.
func (d *decision) whyGiveUp(f ft.Failover, a *Attempt, runsOn ft.HostID) string {
	to, replies := d.view.Host(f.To), d.state.Replies.to(f)
	switch {
	case runsOn != "" && hasNotStarted(to, f.UUID):
		return fmt.Sprintf("the guest runs on %s", runsOn)
	case f.Kind().Planned() || !isBack(d.view.Host(f.From), f.UUID):
	case a.TargetLost && isUnused(to, f.UUID):
		return fmt.Sprintf("%s was lost before it had started the guest", f.To)
	case a.TargetLost: // the guest may have run there, and written
	case replies.failures >= failuresMax && isDown(to, f.UUID):
		return fmt.Sprintf("%s could not start it (%s), and %s is back", f.To, replies.lastError, f.From)
	}
	return ""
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
	return isDown(hv, uuid) || hasTold(hv) && hv.Guest(uuid).IsReplica()
}

// isBack reports whether a host says that it has the guest of a primary.
func isBack(hv *ft.HostView, uuid string) bool {
	return hasTold(hv) && isPrimary(hv.Guest(uuid))
}
