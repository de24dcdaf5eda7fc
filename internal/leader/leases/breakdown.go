package leases

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// MayTerminate reports whether a host may terminate the process of its guest, which it has reported as broken down.
func MayTerminate(s leader.State, now time.Time, hosts *ft.View, view func() *ft.View, guest ft.LeaseHolder) bool {
	host := hosts.Host(guest.Host)
	if !reported.IsReporting(host) {
		return false
	}
	if g := host.Guest(guest.UUID); g == nil || g.Breakdown == ft.BreakdownNone {
		return false
	}
	a := (&assess.Cluster{Now: now, State: s, View: view()}).Assess(guest.Pair)
	return a.PrimaryActive() && a.Primary().Host.Host == guest.Host && a.CheckTermination() == nil
}
