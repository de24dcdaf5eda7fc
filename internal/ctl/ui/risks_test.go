package ui

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestAShortageOfMemoryIsARiskOfItsOwn(t *testing.T) {
	guests := []ft.GuestStatus{
		{Name: "db", State: ft.ServiceRunning, Protection: ft.ProtectionLevelDegraded, IfLost: ft.IfLost{Impact: ft.ImpactNoMemory}},
		{Name: "web", State: ft.ServiceRunning, Protection: ft.ProtectionLevelNone, IfLost: ft.IfLost{Impact: ft.ImpactLost}},
	}
	var out strings.Builder
	c := &Console{Stdout: &out, Format: formatTable, Getenv: func(string) string { return "" }}
	if err := c.Print(nil, func(p *Page) { p.risks(&ft.Status{}, guests) }); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"1 guest would stay down if its host died now: web ftctl protect --all", "1 guest may stay down for lack of memory"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
