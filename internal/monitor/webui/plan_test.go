package webui

import (
	"context"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

// storing is a cluster that has stored one plan.
type storing struct {
	Source
	plan ft.Plan
}

func (s storing) Plans(context.Context) (wire.PlanList, error) {
	return wire.PlanList{Stored: []ft.StoredPlan{{Plan: s.plan}}}, nil
}

func TestThePlanOfADryRunCallsNoHostDraining(t *testing.T) {
	for _, draining := range []bool{false, true} {
		c := cluster(12, 4, 60)
		host := &c.s.Hosts[1]
		host.Draining = draining
		plan, err := planner.Plan(c.s, planner.Options{Drain: []string{string(host.Name)}, DrainOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		_, _, page := get(t, Options{Source: storing{c, plan}}, placement, "")
		wantAll(t, page, "It is proposed", "<td>proposed</td>")
		if got := strings.Contains(page, "is draining"); got != draining {
			t.Errorf("the page says that a host is draining: %v, want %v", got, draining)
		}
	}
}

func TestACancelledPlanShowsTheComplianceThatItReached(t *testing.T) {
	plan, err := planner.Plan(cluster(12, 4, 60).s, planner.Options{})
	if err != nil {
		t.Fatal(err)
	}
	reached := ft.Compliance{Pairs: 60, Compliant: 55, NonCompliant: 5}
	shown := planOf(&wire.RunView{Run: ft.Run{Plan: plan, Outcome: ft.RunCancelled, Reached: &reached}})
	if shown.Compliance.After != reached || shown.After != nil {
		t.Errorf("the page has %+v and the matrix %v, want %+v without the planned matrix", shown.Compliance.After, shown.After, reached)
	}
}
