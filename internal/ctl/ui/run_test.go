package ui

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestACancelledPlanShowsTheComplianceThatItReached(t *testing.T) {
	planned := ft.BeforeAfter{Before: ft.Compliance{Pairs: 6, Compliant: 3}, After: ft.Compliance{Pairs: 6, Compliant: 6}}
	run := ft.Run{Plan: ft.Plan{ID: "p-1", Compliance: planned}, Outcome: ft.RunCancelled, Reached: &ft.Compliance{Pairs: 6, Compliant: 4}}
	for want, show := range map[string]func(*Page){
		"4 of 6 compliant when it ended; 6 planned": func(p *Page) { p.Run(wire.RunView{Run: run}, "") },
		"3 → 4 of 6": func(p *Page) { p.Plans(PlanSummaries(wire.PlanList{Run: new(run.Summary())})) },
	} {
		p := &Page{wide: true}
		show(p)
		if got := p.String(); !strings.Contains(got, want) || strings.Contains(got, "6 of 6") {
			t.Errorf("want %q instead of the planned result in:\n%s", want, got)
		}
	}
}
