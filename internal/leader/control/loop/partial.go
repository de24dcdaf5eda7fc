package loop

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/view"
)

// This file answers the reads that are about a few guests, which operations repeat whenever they wake. It builds a partial view from
// the latest reports and the latest ledger. Only what depends on all guests comes from the last whole status, which RecordUptime
// builds after the leader's steps anyway.

const (
	// wholeReusedFor is for how many times view.Pace the last whole status is reused. With 2,000 guests that is leader.LookEvery, so
	// that reads cause no further whole status.
	wholeReusedFor = 26
	// cheapPace is the view.Pace of 50 guests with one replica each. In a smaller cluster, the whole status is always current.
	cheapPace = 5 * time.Millisecond
)

// PartialStatus returns the status of the guests that view.Select finds for some claims. The caller must not modify it.
func (c *Core) PartialStatus(claims ledger.Claims) overview.Status {
	whole := c.recentWhole()
	view, selection := c.partialView(claims, whole)
	s := c.o.Status(view, c.o.Raft.Ledger())
	status.FinishPartial(&s, selection, &whole.status)
	return s
}

// ViewOf returns a partial view with some guests or pairs. It is for what operators are told, and not for decisions.
func (c *Core) ViewOf(guests ...string) ft.View {
	view, _ := c.partialView(ledger.Claims{Guests: guests}, c.recentWhole())
	return view
}

func (c *Core) partialView(claims ledger.Claims, whole *wholeStatus) (ft.View, view.Selection) {
	in := c.Inputs()
	selection := view.Select(in, new(c.o.Raft.Ledger()), claims)
	return view.BuildPartial(in, selection, &whole.Whole), selection
}

// recentWhole returns the last whole status with its view, or a new one if that is too old or the hosts have changed since.
func (c *Core) recentWhole() *wholeStatus {
	c.reusingStatus.Lock()
	defer c.reusingStatus.Unlock()
	in := c.Inputs()
	pace := view.Pace(in.Reports)
	last := c.newestStatus.Load()
	if last == nil || pace < cheapPace || in.Now.Sub(last.at).Abs() > wholeReusedFor*pace {
		return c.sharedStatus(pace)
	}
	isSameHost := func(a, b ft.HostView) bool { return a.Host == b.Host && a.State == b.State && a.Known == b.Known }
	if last.view.Leadership != in.Leadership || !slices.EqualFunc(last.view.Hosts, view.BuildHosts(in).Hosts, isSameHost) {
		return c.sharedStatus(pace)
	}
	return last
}
