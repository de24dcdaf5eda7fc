package round

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// A switch of a member counts, too. Moves of replicas do not: their guests go on.
func TestAMemberThatTradesPlacesIsOnTheWay(t *testing.T) {
	at := func(name, pair string, h ft.HostID) ft.GroupMember {
		return ft.GroupMember{Instance: ft.Instance{Domain: name, UUID: "u-" + name, Host: h}, Pair: pair}
	}
	s := &ft.Snapshot{Groups: []ft.Group{{Name: "db", Members: []ft.GroupMember{at("pg-1", "", "host-a"), at("pg-2", "pg-2", "host-b"), at("pg-3", "pg-3", "host-c")}}}}
	run := func(m ft.Move) *ft.Run {
		return &ft.Run{Plan: ft.Plan{Moves: []ft.Move{m}}, Moves: []ft.MoveRun{{Phase: ft.MoveIntent}}}
	}
	trades := []ft.FailoverRecord{{Pair: "pg-2", Failover: &ft.Failover{Pair: "pg-2", Phase: ft.FailoverIntent}}}
	for _, tt := range []struct {
		name   string
		ledger ledger.Ledger
		guest  string
		want   string
	}{
		{"nothing moves", ledger.Ledger{}, "pg-3", ""},
		{"another one trades places", ledger.Ledger{FailoverRecords: trades}, "pg-3", "pg-2"},
		{"the guest itself does", ledger.Ledger{FailoverRecords: trades}, "pg-2", ""},
		{"another one migrates", ledger.Ledger{Run: run(ft.Move{Domain: "pg-1", From: "host-a", To: "host-d"})}, "pg-3", "pg-1"},
		{"the replica of another one moves", ledger.Ledger{Run: run(ft.Move{Domain: "pg-2", From: "host-e", To: "host-d"})}, "pg-3", ""},
		{"a guest in no group", ledger.Ledger{FailoverRecords: trades}, "web", ""},
	} {
		if got := MemberOnTheWay(s, tt.ledger.Run, tt.ledger.FailoverRecords, "u-"+tt.guest); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
