// Package goals lists the goals of all families. It creates them, and gives each the part of the leader that it needs.
package goals

import (
	"context"
	"fmt"

	"ftagent/internal/operation"
	"ftagent/internal/operation/apply"
	"ftagent/internal/operation/disk"
	"ftagent/internal/operation/drain"
	"ftagent/internal/operation/failback"
	"ftagent/internal/operation/maintain"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/power"
	"ftagent/internal/operation/protect"
	"ftagent/internal/operation/rebalance"
	"ftagent/internal/operation/restore"
	"ftagent/internal/operation/shutdown"
)

var byAction = map[string]func() operation.Goal{
	operation.ActionSwitchover: empty[move.Switch],
	operation.ActionRebalance:  empty[rebalance.Rebalance],
	operation.ActionShutdown:   empty[shutdown.Leave],
	operation.ActionResize:     empty[disk.Resize],
	operation.ActionVerify:     empty[disk.Verify],
	operation.ActionDiscard:    empty[disk.Discard],
	operation.ActionStart:      empty[power.Power],
	operation.ActionStop:       empty[power.Power],
	operation.ActionReboot:     empty[power.Power],
	operation.ActionFailover:   empty[power.Failover],
	operation.ActionProtect:    empty[protect.Protect],
	operation.ActionProtectAll: empty[protect.Many],
	operation.ActionUnprotect:  empty[protect.Unprotect],
	operation.ActionApply:      empty[apply.File],
	operation.ActionDrain:      empty[drain.Hosts],
	operation.ActionFailback:   empty[failback.Guests],
	operation.ActionMaintain:   empty[maintain.Round],
	operation.ActionTakePoint:  empty[restore.TakePoint],
	operation.ActionRestore:    empty[restore.Restore],
	operation.ActionRehearse:   empty[restore.Restore],
	operation.ActionEndRestore: empty[restore.Cancel],
}

func empty[G any, P interface {
	*G
	operation.Goal
}]() operation.Goal {
	return P(new(G))
}

// New returns an empty goal for an action, which must exist.
func New(action string) operation.Goal { return byAction[action]() }

// needing is a goal whose plan needs the leader L.
type needing[L any] interface {
	Plan(ctx context.Context, leader L, s *operation.State) (operation.Effect, error)
}

// Planner returns the plan of a goal in a cluster.
func Planner(goal operation.Goal, c operation.Cluster) operation.Planner {
	return func(ctx context.Context, s *operation.State) (operation.Effect, error) {
		switch g := goal.(type) {
		case needing[apply.Leader]:
			return g.Plan(ctx, c, s)
		case needing[disk.Leader]:
			return g.Plan(ctx, c, s)
		case needing[drain.Leader]:
			return g.Plan(ctx, c, s)
		case needing[failback.Leader]:
			return g.Plan(ctx, c, s)
		case needing[maintain.Leader]:
			return g.Plan(ctx, c, s)
		case needing[move.Leader]:
			return g.Plan(ctx, c, s)
		case needing[power.Leader]:
			return g.Plan(ctx, c, s)
		case needing[protect.Leader]:
			return g.Plan(ctx, c, s)
		case needing[rebalance.Leader]:
			return g.Plan(ctx, c, s)
		case needing[restore.Leader]:
			return g.Plan(ctx, c, s)
		case needing[shutdown.Leader]:
			return g.Plan(ctx, c, s)
		}
		panic(fmt.Sprintf("goals: %T belongs to no family", goal))
	}
}
