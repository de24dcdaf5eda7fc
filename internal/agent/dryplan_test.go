package agent_test

import (
	"reflect"
	"testing"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft/wire"
)

func TestTheDryRunOfAPlanStoresNothing(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		ctx, at := t.Context(), c.nodes["b"].client
		request := wire.PlanRequest{Drain: []string{"host-c"}}
		dry, err := at.Propose(api.DryRun(ctx), request)
		if err != nil || len(dry.Moves) == 0 {
			t.Fatalf("got %d moves and %v, want a plan", len(dry.Moves), err)
		}
		if list, err := at.Plans(ctx); err != nil || len(list.Stored) > 0 {
			t.Errorf("%d plans are stored after a dry run (%v)", len(list.Stored), err)
		}
		if stored, err := at.Propose(ctx, request); err != nil || !reflect.DeepEqual(stored.Moves, dry.Moves) {
			t.Errorf("the real plan has %v (%v), and the dry run had %v", stored.Moves, err, dry.Moves)
		}
	})
}
