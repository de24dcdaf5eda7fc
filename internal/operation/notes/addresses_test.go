package notes

import (
	"testing"

	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

func TestAGuestBehindNATIsNamedInTheQuestionAndIsNotBalanced(t *testing.T) {
	s := overview.Status{Guests: []overview.GuestStatus{
		{Name: "web", Pair: "web", Host: "host-a", Replica: "host-b", LocalNetworks: []string{"the network default"}},
		{Name: "db", Pair: "db", Host: "host-a", Replica: "host-b"},
	}}
	got := AddressesThatStay(operation.Discard, s, planner.Route{Pair: "web"}, planner.Route{Pair: "db", To: "host-b"}).Ask("Continue?")
	if want := "Clients will lose web. Continue?"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if AddressFollowsToReplicas(&s.Guests[0]) || !AddressFollowsToReplicas(&s.Guests[1]) {
		t.Error("only db may be moved to balance the hosts")
	}
}
