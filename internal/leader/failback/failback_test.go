package failback

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/round"
)

// webOnHostB returns a driver for a cluster in which the mirrored guest web runs on host-b, and the guest's record.
func webOnHostB() (*Driver, ft.FailoverRecord) {
	v := &ft.View{Majority: true, Protected: []ft.PairView{{Pair: "web", UUID: "uuid-web"}}}
	v.Snapshot.Hosts = []ft.Host{{Name: "host-b"}, {Name: "host-d"}}
	v.Hosts = []ft.HostView{{Host: "host-b", Known: true, Fresh: true}, {Host: "host-d", Known: true, Fresh: true}}
	v.Snapshot.Pairs = []ft.Pair{{Name: "web", Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Domain: "web", Host: "host-b", UUID: "uuid-web"}}}
	return NewDriver(round.Begin(time.Time{}, leader.State{}, v)), ft.FailoverRecord{Pair: "web", UUID: "uuid-web", Host: "host-b"}
}

// A drain of the preferred host can move the guest away again before it is protected there.
func TestAFailbackHasNotFailedIfItsGuestIsMovedAwayAgain(t *testing.T) {
	d, record := webOnHostB()
	record.Hosts.Preferred = "host-d"
	record.Failback = ft.Failback{State: ft.FailbackOpen, To: "host-d", Revision: 5}
	for revision, wantEnded := range map[uint64]bool{4: false, 6: true} { // The first switchover is older than the request.
		record.Failover = &ft.Failover{Switch: true, Phase: ft.FailoverDone, From: "host-d", To: record.Host, RecordRevision: revision}
		if got := d.newFailbackQueue().advance(record, &leader.FailbackProgress{}); (got.end == ft.FailbackCancelled) != wantEnded {
			t.Errorf("revision %d: got %+v, want the failback to be obsolete: %v", revision, got, wantEnded)
		}
	}
}

// The request is still open if the guest fails on its preferred host before it is protected there.
func TestAnOpenAutomaticFailbackEndsWhenTheGuestHasFailedOnItsHost(t *testing.T) {
	d, record := webOnHostB()
	d.State.Settings.Auto.Failback = 1
	record.Hosts.Preferred, record.FailedOn = "host-d", "host-d"
	record.Failback = ft.Failback{State: ft.FailbackOpen, To: "host-d", Auto: true}
	got := d.newFailbackQueue().advance(record, &leader.FailbackProgress{})
	if got.end != ft.FailbackFailed || !strings.Contains(got.detail.String(), "has failed on host-d") {
		t.Errorf("got %+v, want the failback to fail", got)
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
			d, record := webOnHostB()
			d.State.Ledger.Tasks = []ledger.Task{{Action: tt.action, Claims: ledger.Claims{Guests: []string{"uuid-" + tt.guest}}, AuditInfo: bob}}
			record.Failback = ft.Failback{State: ft.FailbackOpen, To: "host-d", AuditInfo: ann}
			if got := d.failbackAuthor(record); got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}
