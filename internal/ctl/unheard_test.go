package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// What the hosts have not reported yet is not told as a fact.

func TestNoOtherNameIsSuggestedForAGuestThatASilentHostMayHave(t *testing.T) {
	s := overview.Status{Version: 1, Level: ft.LevelRack}
	summary.Fill(&s, []overview.GuestStatus{{Name: "web-a", Host: "host-a", State: overview.ServiceRunning}}, []overview.UnheardHost{{Host: "host-e", Guests: 1, State: overview.ServiceDown}})
	for _, line := range []string{"status web-e", "start web-e"} {
		got := ftctl(t.Context(), &fake{Reported: s}, strings.Fields(line)...).stderr
		if !strings.Contains(got, "has had no report from host-e") || strings.Contains(got, "web-a") {
			t.Errorf("%s: %s", line, got)
		}
	}
}

// A switchover leaves all replicas but one behind, and they catch up at once.
func TestASwitchingGuestIsNotSaidToLackAReplica(t *testing.T) {
	for to, want := range map[ft.HostID]int{"": int(checkWarning), "host-a": int(checkOK)} {
		s := overview.Status{Version: 1, Level: ft.LevelRack, Leader: new(ft.HostID("host-a"))}
		g := overview.GuestStatus{Name: "web", Pair: "web", Host: "host-a", State: overview.ServiceRunning, Protection: overview.ProtectionLevelProtected}
		g.SwitchingTo, g.Wanted, g.Replicas = to, 2, []ft.ReplicaStatus{{Host: "host-b", InSync: true}}
		s.Pairs = []overview.PairStatus{{Name: "web", Status: ft.PairCompliant}}
		summary.Fill(&s, []overview.GuestStatus{g}, nil)
		if got := ftctl(t.Context(), &fake{Reported: s}, "check"); got.code != want {
			t.Errorf("%q: exit code %d, want %d:\n%s", to, got.code, want, got.stdout)
		}
	}
}
