package workflow

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// proposing is a cluster that answers each request with one plan.
type proposing struct {
	Cluster
	plan ft.Plan
}

func (c proposing) Propose(context.Context, wire.PlanRequest) (ft.Plan, error) { return c.plan, nil }

func TestAGuestThatHasLeftMeanwhileDoesNotStay(t *testing.T) {
	switched, local, failed := ft.Problem{Pair: "host-b/web"}, ft.Problem{Pair: "host-b/scratch"}, ft.Problem{Pair: "host-b/shop"}
	d := Drain{staying: []ft.Problem{switched, local, failed}}
	d.Runner = &Runner{Cluster: proposing{plan: ft.Plan{Moves: []ft.Move{{Pair: failed.Pair}}, Unresolved: []ft.Problem{local}}}}
	d.confirmStaying(t.Context())
	if diff := cmp.Diff([]ft.Problem{local, failed}, d.staying); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
