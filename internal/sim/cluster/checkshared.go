package cluster

import (
	"cmp"
	"reflect"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/view"
)

// sharingCheckedEvery is the number of reports for each check of sharing, which builds several views.
const sharingCheckedEvery = 64

// status implements loop.Options.Status.
func (l *lead) status(v ft.View, committed ledger.Ledger) overview.Status {
	return statusAt(l.a.clock(), leader.State{Ledger: committed}, &v)
}

// checkSharing makes a change to what the leader knows. Now and then, requests read the view and the status just before and just
// after it, and the later ones must get exactly what a full rebuild gives.
func (l *lead) checkSharing(change func()) {
	l.changes++
	if l.changes%sharingCheckedEvery != 0 || !l.Leading() {
		change()
		return
	}
	// Both the number of reports and the cost of a view grow with the cluster, so a large one is checked less often.
	if thinning := max(1, len(l.a.s.hosts)/12); l.changes%(sharingCheckedEvery*thinning) != 0 {
		l.Inputs() // like any request, this lets the leader notice changes of membership
		change()
		return
	}
	l.SharedView()
	l.SharedStatus()
	change()

	in := l.Inputs()
	var v ft.View
	if v, in.Now = l.SharedView(); !reflect.DeepEqual(v, view.Build(in)) {
		l.a.s.fail(checkShared, "the shared view of %s differs", l.a.name)
	}
	var status overview.Status
	status, in.Now = l.SharedStatus()
	if !reflect.DeepEqual(status, statusAt(in.Now, leader.State{Ledger: l.a.voter.Ledger}, new(view.Build(in)))) {
		l.a.s.fail(checkShared, "the shared status of %s differs", l.a.name)
	}
	l.checkPartialStatus(in)
}

// checkPartialStatus checks that a partial view gives the same status and the same verdict as the whole one. The guest or host that it
// selects changes from one check to the next.
func (l *lead) checkPartialStatus(in view.Inputs) {
	state := l.Newest()
	state.Ledger = l.a.voter.Ledger
	v := view.Build(in)
	whole := &ft.Whole{View: status.Shown(in.Now, state, v), Records: in.Records}
	wholeStatus := statusAt(in.Now, state, &whole.View)
	whole.Shortages = wholeStatus.ShortagesByPair()
	guests, turn := wholeStatus.Guests, l.changes/sharingCheckedEvery
	if len(guests) == 0 {
		return
	}
	guest := guests[turn%len(guests)]
	claims := ledger.Claims{Guests: []string{cmp.Or(guest.UUID, guest.Pair)}}
	if turn%5 == 0 && guest.Host != "" {
		claims = ledger.Claims{Hosts: []ft.HostID{guest.Host}}
	}
	selection := view.Select(in, &state.Ledger, claims)
	partial := view.BuildPartial(in, selection, whole)
	s := statusAt(in.Now, state, new(status.Shown(in.Now, state, partial)))
	status.FinishPartial(&s, selection, &wholeStatus)
	if got, want := partOf(&s, &guest), partOf(&wholeStatus, &guest); !reflect.DeepEqual(got, want) {
		l.a.s.fail(checkShared, "the partial status of %s for %v is %+v, but the whole one has %+v", l.a.name, claims, got, want)
	}
	if guest.Pair == "" {
		return
	}
	if got, want := assess.JudgeTo(in.Now, state, &partial, guest.Pair, ""), assess.JudgeTo(in.Now, state, &v, guest.Pair, ""); !reflect.DeepEqual(got, want) {
		l.a.s.fail(checkShared, "the partial view of %s gives %s the verdict %+v, but the whole one gives %+v", l.a.name, guest.Pair, got, want)
	}
}

// partOf returns everything that a status says about the hosts, and about one guest.
func partOf(s *overview.Status, guest *overview.GuestStatus) []any {
	part := []any{s.Hosts, s.Settled, s.GuestCount, s.PairsByName()[guest.Pair]}
	for _, g := range s.Guests {
		if g.Name == guest.Name {
			part = append(part, g)
		}
	}
	for _, stale := range s.StaleCopies {
		if stale.UUID == guest.UUID {
			part = append(part, stale)
		}
	}
	for _, alarm := range s.Alarms {
		if alarm.Pair == cmp.Or(guest.Pair, guest.Name) {
			part = append(part, alarm)
		}
	}
	return part
}
