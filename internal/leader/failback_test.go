package leader

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// The request is still open if the guest fails on its preferred host before it is protected there.
func TestAnOpenAutomaticFailbackEndsWhenTheGuestHasFailedOnItsHost(t *testing.T) {
	w := twoReplicas(t)
	d := outsideStep(&w.ledger, new(w.view()))
	d.state.Settings.Auto.Failback = 1
	record := w.ledger.FailoverRecord("web")
	record.Hosts.Preferred, record.FailedOn = "host-d", "host-d"
	record.Failback = ft.Failback{State: ft.FailbackOpen, To: "host-d", Auto: true}
	got := d.newFailbackQueue().advance(record, &FailbackProgress{})
	if got.end != ft.FailbackFailed || !strings.Contains(got.detail, "has failed on host-d") {
		t.Errorf("got %+v, want the failback to fail", got)
	}
}

// A drain of the preferred host can move the guest away again before it is protected there.
func TestAFailbackHasNotFailedIfItsGuestIsMovedAwayAgain(t *testing.T) {
	w := twoReplicas(t)
	d := outsideStep(&w.ledger, new(w.view()))
	record := w.ledger.FailoverRecord("web")
	record.Hosts.Preferred = "host-d"
	record.Failback = ft.Failback{State: ft.FailbackOpen, To: "host-d", Revision: 5}
	for revision, wantEnded := range map[uint64]bool{4: false, 6: true} { // The first switchover is older than the request.
		record.Failover = &ft.Failover{Switch: true, Phase: ft.FailoverDone, From: "host-d", To: record.Host, RecordRevision: revision}
		if got := d.newFailbackQueue().advance(record, &FailbackProgress{}); (got.end == ft.FailbackCancelled) != wantEnded {
			t.Errorf("revision %d: got %+v, want the failback to be obsolete: %v", revision, got, wantEnded)
		}
	}
}

func TestAStepOfAFailbackBelongsToTheOperationThatHasTakenItOver(t *testing.T) {
	ann, bob := ft.AuditInfo{By: "ann", Reason: "repaired"}, ft.AuditInfo{By: "bob", Reason: "tidying up"}
	for _, tt := range []struct {
		name, action, guest string
		want                ft.AuditInfo
	}{
		{name: "a newer failback", action: "failback", guest: "web", want: bob},
		{name: "the failback of another guest", action: "failback", guest: "db", want: ann},
		{name: "another action", action: "verify", guest: "web", want: ann},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := twoReplicas(t)
			w.ledger.Tasks = []ledger.Task{{Action: tt.action, Claims: ledger.Claims{Guests: []string{uuidOf(tt.guest)}}, AuditInfo: bob}}
			record := w.ledger.FailoverRecord("web")
			record.Failback = ft.Failback{State: ft.FailbackOpen, To: "host-d", AuditInfo: ann}
			if got := outsideStep(&w.ledger, new(w.view())).failbackAuthor(record); got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
