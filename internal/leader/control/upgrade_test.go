package control

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/leader/voters"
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
		set := voters.Set{Want: []ft.HostID{"comes", "stays"}, Servers: []ft.RaftServer{{Host: "stays", Votes: true}, {Host: "goes"}}, Hosts: tt.hosts}
		if got := fmt.Sprint(MayFinishUpgrade(set, version)); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
