package drain

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
	"ftagent/internal/planner"
)

// WhyStaying explains why each secondary and each group member is still on a drained host, for ftctl status. It looks at the
// running plan first, and then runs the planner locally to see what could be moved. The result maps the name of the pair or
// member to the reason, and omits those whose reason cannot be determined. c is nil if the status was read from a file.
// snapshot must return the same cluster that s describes.
func WhyStaying(ctx context.Context, c plans.Leader, s *overview.Status, snapshot func(context.Context) (ft.Snapshot, error)) map[string]string {
	members := UnpairedMembers(s.Groups)
	stays := map[string]string{}
	draining := map[ft.HostID]bool{}
	for _, h := range s.Hosts {
		draining[h.Name] = h.Draining && h.State == ft.StateAlive
	}
	var remaining []string
	for _, p := range slices.Concat(s.Pairs, members) {
		if !slices.ContainsFunc(p.Secondaries, func(h overview.InstanceStatus) bool { return draining[h.Host] }) {
			continue
		}
		if set := summary.SetOf(&p); set.Wanted > 1 && s.Controls != nil && set.On(s.Controls.Maintenance.Batch()...) {
			stays[p.Name] = "it stays on the host during the maintenance, and is resynced afterwards"
		} else {
			remaining = append(remaining, p.Name)
		}
	}
	if len(remaining) == 0 {
		return stays
	}
	moveErrors, run := explainMoves(ctx, c, s, stays)
	if !slices.ContainsFunc(remaining, func(pair string) bool { return stays[pair] == "" }) {
		return stays
	}
	cluster, err := snapshot(ctx)
	if err != nil {
		return stays
	}
	plan, err := planner.Plan(cluster, planner.Options{Approach: ft.ApproachAuto, DrainOnly: true})
	if err != nil {
		return stays
	}
	obstacles := map[string]string{}
	for _, u := range plan.Unresolved {
		obstacles[u.Pair] = cmp.Or(u.Obstacle, u.Reason)
	}
	for _, m := range members {
		if !slices.ContainsFunc(plan.Moves, func(o ft.Move) bool { return o.Pair == m.Name }) {
			obstacles[m.Name] = cmp.Or(m.Reason, "no host can take it ("+Details(m.Name)+")")
		}
	}
	for _, pair := range remaining {
		switch {
		case stays[pair] != "":
		case obstacles[pair] != "":
			stays[pair] = obstacles[pair]
		case moveErrors[pair] != "":
			stays[pair] = "the move failed (" + moveErrors[pair] + "), and will be retried"
		default:
			stays[pair] = whyWaiting(s, run)
		}
	}
	return stays
}

// explainMoves adds a reason to stays for each secondary that the running plan has yet to move. It returns the errors of the
// failed moves by pair, and the run, which is the running or the most recent one. Both results are nil if the run is unknown.
func explainMoves(ctx context.Context, c plans.Leader, s *overview.Status, stays map[string]string) (failed map[string]string, run *ft.Run) {
	if s.Run == nil || c == nil {
		return nil, nil
	}
	v, err := c.Run(ctx, operation.CurrentRun)
	if err != nil || len(v.Run.Moves) != len(v.Run.Plan.Moves) {
		return nil, nil
	}
	failed = map[string]string{}
	for i, m := range v.Run.Plan.Moves {
		switch r := v.Run.Moves[i]; {
		case r.Phase == ft.MoveFailed:
			failed[m.Pair] = r.Detail
		case v.Run.Outcome == ft.RunRunning && !r.Phase.Ended():
			stays[m.Pair] = fmt.Sprintf("moving now (plan %s)", v.Run.Plan.ID)
		}
	}
	return failed, &v.Run
}

// UnpairedMembers returns the running group members that are in no pair, under the names that plans use for them. Only a plan
// moves such members. Each is returned as the secondary of a PairStatus, so that callers can treat both alike.
func UnpairedMembers(groups []overview.GroupStatus) (out []overview.PairStatus) {
	for i := range groups {
		g := &groups[i]
		for j := range g.Members {
			if m := &g.Members[j]; m.Runs && m.Pair == "" {
				status := overview.PairStatus{Name: g.Key(j), Secondaries: []overview.InstanceStatus{m.InstanceStatus}}
				if m.Pinned {
					status.Reason = "it is pinned"
				}
				out = append(out, status)
			}
		}
	}
	return out
}

// Details returns the ftctl command that shows more about a pair, or about a group member if name has the form GROUP/MEMBER.
func Details(name string) string {
	if group, _, member := strings.Cut(name, "/"); member {
		return "ftctl group show " + group
	}
	return text.Command("ftctl explain", name)
}

// whyWaiting explains why a secondary that could be moved has not started to move. run is the most recent plan, or nil if that
// is unknown.
func whyWaiting(s *overview.Status, run *ft.Run) string {
	switch {
	case s.Controls == nil:
		return "another host has capacity for it"
	case s.Controls.Pause != nil:
		return "will move when the pause is over (ftctl resume)"
	case s.Unsettled != "":
		return "no plan can be created now (" + s.Unsettled + ")"
	case s.Run != nil && s.Run.Outcome == ft.RunRunning:
		return fmt.Sprintf("will move when plan %s has finished", s.Run.Plan)
	case run.HoldsDrains(*s.Controls):
		return fmt.Sprintf("plan %s was cancelled, so nothing moves until a plan is applied (ftctl rebalance)", s.Run.Plan)
	}
	return "will move within a minute"
}
