package status

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/rules"
)

func TestAWaitingRuleSaysWhenItWillProtect(t *testing.T) {
	v := &ft.View{Hosts: []ft.HostView{{Host: "host-a", State: ft.StateAlive, Known: true, Fresh: true}}}
	b := publisher{cluster: &assess.Cluster{View: v}}
	for host, want := range map[ft.HostID]string{
		"host-a": "the rule w* will protect it when its turn comes",
		"host-b": "the rule w* will protect it when host-b responds",
	} {
		var guest overview.GuestStatus
		b.recordMatch(&guest, rules.Match{Rule: ft.StandingRule{Pattern: "w*"}, Host: host, Guest: ft.Guest{State: ft.GuestRunning}})
		if guest.Reason != want {
			t.Errorf("on %s: got %q, want %q", host, guest.Reason, want)
		}
	}
}
