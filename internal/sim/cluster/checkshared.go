package cluster

import (
	"reflect"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// sharingCheckedEvery is the number of reports for each check of sharing, which builds several views.
const sharingCheckedEvery = 64

// status implements control.CoreOptions.Status.
func (l *lead) status(v ft.View, committed ledger.Ledger) ft.Status {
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
	var view ft.View
	if view, in.Now = l.SharedView(); !reflect.DeepEqual(view, leader.BuildView(in)) {
		l.a.s.fail(checkShared, "the shared view of %s differs", l.a.name)
	}
	var status ft.Status
	status, in.Now = l.SharedStatus()
	if !reflect.DeepEqual(status, statusAt(in.Now, leader.State{Ledger: l.a.voter.Ledger}, new(leader.BuildView(in)))) {
		l.a.s.fail(checkShared, "the shared status of %s differs", l.a.name)
	}
}
