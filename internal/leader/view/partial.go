package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// A partial view has all hosts, but only the guests of a Selection, so it is cheap to build. The code that builds a whole view and
// its status also builds the partial ones. Whatever depends on all guests, such as the reserve, comes from an earlier whole view
// (ft.Whole). A partial view is for reports to operators: never pass it to Step.

// BuildPartial is Build for the selected guests.
func BuildPartial(in Inputs, s Selection, whole *ft.Whole) ft.View {
	v, reports, overdueHosts := in.viewOfHosts()
	v.Whole = whole
	for i := range v.Hosts {
		host := &v.Hosts[i]
		host.Guests = Selected(host.Guests, s.hasDomain)
	}
	in.Records = Selected(in.Records, func(r *ft.FailoverRecord) bool { return s.Has(r.Pair) })
	in.Record.Pairs = Selected(in.Record.Pairs, func(p *ft.PairExposure) bool { return s.Has(p.Pair) })
	in.Rules = s.rulesAmong(in.Rules)
	in.addGuests(&v, reports, overdueHosts)
	for i := range v.Snapshot.Hosts {
		h := &v.Snapshot.Hosts[i]
		if earlier := reported.HostByName(&whole.View, h.Name); earlier != nil {
			h.Used, h.Free = earlier.Used, earlier.Free
		}
	}
	return v
}
