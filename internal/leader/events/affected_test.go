package events

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
)

func TestADeletedGuestIsNotAffectedByALoss(t *testing.T) {
	now := time.Unix(1000, 0)
	failover := &ft.Failover{From: "a"}
	l := &ledger.Ledger{FailoverRecords: []ft.FailoverRecord{{Pair: "db", Failover: failover}, {Pair: "web", Failover: failover}}}
	l.FailoverRecords[0].LastKnown.Deleted = now
	var host ft.HostView
	host.Host = "a"
	if got := guestsAffectedBy(now, l, &ft.View{}, &host); !slices.Equal(got, []ft.AffectedGuest{{Guest: "web", Pair: "web", Ran: true}}) {
		t.Errorf("got %+v, want only web", got)
	}
}

func TestAGuestThatIsShutOffIsNotCalledProtected(t *testing.T) {
	s := &overview.Status{Guests: []overview.GuestStatus{{Name: "db", Pair: "db", State: overview.ServiceOff, Copies: []ft.HostID{"a", "b"}}}}
	got := OfRecovery(map[string]string{"db": "db"}, &ledger.Ledger{}, s)
	if len(got) != 1 || !got[0].Caveat || got[0].Text != "db is shut off, with all replicas complete again" {
		t.Errorf("got %+v", got)
	}
}
