package leader

import (
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// stop returns why the guest did not run when its host was last heard, by this leader or an earlier one, and since when if that
// is known.
func (j *evidence) stop() (ft.Stop, time.Time) {
	note := j.record.Guest
	if note.Host != j.primaryHost {
		note = ft.GuestNote{}
	}
	if j.primary == nil {
		return note.Stopped, note.Since
	}
	stop := note.StopOf(j.primary.guest)
	if !j.fromDisks() { // an older agent does not say whether the primary has crashed, after which its secondary must take over
		stop = j.primary.guest.Stopped
	}
	if stop != note.Stopped {
		return stop, time.Time{}
	}
	return stop, note.Since
}

// stopped returns what a failover would change for a guest that was stopped on purpose, or "". Only an operator may do that.
func (j *evidence) stopped() string {
	stop, since := j.stop()
	if !stop.Wanted() || j.deleted() {
		return ""
	}
	text := fmt.Sprintf("the guest was %s on %s", stop, j.primaryHost)
	if !since.IsZero() {
		text += " at " + j.date(since)
	}
	switch {
	case !j.fromDisks():
		return text + ", and a failover makes it run"
	case stop == ft.StopShutOff, stop == ft.StopDestroyed, stop == ft.StopFoundOff:
		return text + ", and a failover starts it"
	}
	return text + ", and a failover boots it without what it had in memory"
}

// date formats a time of the ledger in the leader's time zone.
func (j *evidence) date(at time.Time) string {
	return at.In(j.now.Location()).Format("15:04:05 (2 Jan)")
}
