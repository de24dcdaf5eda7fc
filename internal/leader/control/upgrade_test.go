package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

func TestWhenAnUpgradeMayBeFinished(t *testing.T) {
	type reports = map[ft.HostID]ft.LedgerOf
	const version = ft.LedgerNewest - 1
	upgraded := ft.LedgerOf{Applies: ft.LedgerNewest, Has: version}
	older := ft.LedgerOf{Applies: version, Has: version}
	ahead := ft.LedgerOf{Applies: ft.LedgerNewest, Has: ft.LedgerNewest}
	for _, tt := range []struct {
		name  string
		hosts reports
		want  string
	}{
		{"only a host without a ledger is older", reports{"stays": upgraded, "comes": upgraded, "goes": upgraded, "other": older}, "has not been upgraded: other"},
		{"all are upgraded", reports{"stays": upgraded, "comes": upgraded, "goes": upgraded, "other": {Applies: ft.LedgerNewest}}, "<nil>"},
		{"a future and a former voter are older", reports{"stays": upgraded, "comes": older, "goes": {}}, "has not been upgraded: comes, goes"},
		{"a voter is down", reports{"stays": upgraded, "goes": upgraded}, "not known: comes"},
		{"the leader's ledger is incomplete", reports{"stays": upgraded, "comes": upgraded, "goes": ahead}, "goes has a more complete cluster state"},
	} {
		voters := leader.VoterSet{Want: []ft.HostID{"comes", "stays"}, Servers: []ft.RaftServer{{Host: "stays", Votes: true}, {Host: "goes"}}, Hosts: tt.hosts}
		if got := fmt.Sprint(MayFinishUpgrade(voters, version)); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestHowTheVotersLedgersCompare(t *testing.T) {
	const version = ft.LedgerNewest
	tests := []struct {
		name  string
		voter ft.LedgerOf
		want  Ledgers
	}{
		{name: "alike", voter: ft.LedgerOf{Applies: version, Has: version}},
		{name: "incomplete", voter: ft.LedgerOf{Applies: version, Has: version - 1}, want: Ledgers{Behind: true}},
		{name: "rolled back, so that aligning would not help", voter: ft.LedgerOf{Applies: version - 1, Has: version - 1}, want: Ledgers{Unable: []ft.HostID{"host-b"}}},
		{name: "more complete", voter: ft.LedgerOf{Applies: version + 1, Has: version + 1}, want: Ledgers{Ahead: "host-b"}},
	}
	for _, tt := range tests {
		var got Ledgers
		got.compare("host-b", tt.voter, version)
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestTheLongestRecordOfTheGuestsWins(t *testing.T) {
	for began, want := range map[int64]Ledgers{0: {}, 99: {Ahead: "host-b"}, 100: {}, 101: {Behind: true}} {
		var got Ledgers
		got.compareRecord("host-b", began, 100)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("from %d (-want +got):\n%s", began, diff)
		}
	}
}
