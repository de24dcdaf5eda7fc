package ui

import (
	"strings"
	"testing"

	"ftagent/internal/ft/overview"
)

func TestAShortageOfMemoryIsARiskOfItsOwn(t *testing.T) {
	guests := []overview.GuestStatus{
		{Name: "db", State: overview.ServiceRunning, Protection: overview.ProtectionLevelDegraded, IfLost: overview.IfLost{Impact: overview.ImpactNoMemory}},
		{Name: "web", State: overview.ServiceRunning, Protection: overview.ProtectionLevelNone, IfLost: overview.IfLost{Impact: overview.ImpactLost}},
	}
	var out strings.Builder
	c := &Console{Stdout: &out, Format: formatTable, Getenv: func(string) string { return "" }}
	if err := c.Print(nil, func(p *Page) { p.risks(&overview.Status{}, guests) }); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"1 guest would stay down if its host died now: web ftctl protect --all", "1 guest may stay down for lack of memory"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
