package ctl

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// settlesWithin is how long a command waits for hosts that have just come or gone.
const settlesWithin = 30 * time.Second

// unsettled reports whether the leader refused a request because it has not heard every host yet.
func unsettled(err error) bool { return ft.CauseOf(err) == ft.CauseUnsettled }

// proposeSettled asks the leader for a plan. If hosts have just come or gone, it waits until the leader has heard them.
func proposeSettled(ctx context.Context, c Cluster, r wire.PlanRequest) (ft.Plan, error) {
	for began := time.Now(); ; {
		plan, err := c.Propose(ctx, r)
		if !unsettled(err) || time.Since(began) > settlesWithin {
			return plan, err
		}
		if err := sleep(ctx, lookEvery); err != nil {
			return ft.Plan{}, err
		}
	}
}
