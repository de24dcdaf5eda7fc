package plans

import (
	"slices"
	"strings"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/leader/retry"
)

// A group is a set of guests that back each other up, such as the members of a database cluster, and should be spread over
// fault domains. This file finds the groups that the leader's own plans should include.

// unrepairedGroups lists the groups that a run should have repaired and did not, if another plan may
// succeed.
func (pl *Planner) unrepairedGroups(run *ft.Run) []string {
	out, table := []string{}, pl.PlacementTable()
	for i, m := range run.Plan.Moves {
		if m.Group == "" || slices.Contains(out, m.Group) {
			continue
		}
		if run.Moves[i].Phase == ft.MoveDone || !retry.OptionsOf(run.Moves[i].Code).CanReplan {
			continue
		}
		for g := range table.Snapshot.Groups {
			if group := &table.Snapshot.Groups[g]; group.Name == m.Group && (pl.PlacementHarm(group) > 0 || hasMemberToDrain(table, group)) {
				out = append(out, m.Group)
			}
		}
	}
	return out
}

// hasMemberToDrain reports whether a movable member is on a host that is being drained.
func hasMemberToDrain(table *fdmatrix.Table, g *ft.Group) bool {
	return slices.ContainsFunc(g.Members, func(m ft.GroupMember) bool {
		movable := !m.Pinned && m.Pair == "" && m.Down == "" // running, and in no pair
		return movable && slices.ContainsFunc(table.Snapshot.Hosts, func(h ft.Host) bool { return h.Name == m.Host && h.Draining })
	})
}

// groupsToDrain lists the groups with members on hosts that are being drained, except those with a
// recent failed move.
func (pl *Planner) groupsToDrain() []string {
	out := []string{}
	table, last := pl.PlacementTable(), pl.State.Ledger.Run
	endedRecently := last != nil && last.Cancel == nil && pl.Ago(last.Ended) < drainCooldown
	for i := range table.Snapshot.Groups {
		g := &table.Snapshot.Groups[i]
		failed := endedRecently && slices.ContainsFunc(last.Plan.Moves, func(m ft.Move) bool {
			return m.Group == g.Name && last.Moves[m.ID-1].Phase == ft.MoveFailed
		})
		if !failed && hasMemberToDrain(table, g) {
			out = append(out, g.Name)
		}
	}
	return out
}

// groupsDueForRepair lists the groups that the automatic mode should repair: those whose violation has lasted
// long enough, and those with members on hosts that are being drained. Groups with a recent move are
// left out.
func (pl *Planner) groupsDueForRepair(inCooldown map[string]bool) []string {
	out := pl.groupsToDrain()
	for _, x := range pl.State.Ledger.Compliance.Groups {
		if x.Status == ft.PairNonCompliant && pl.Ago(x.Since) >= pl.State.Settings.Auto.After && !slices.Contains(out, x.Pair) { // x.Pair is the group's name
			out = append(out, x.Pair)
		}
	}
	for moved := range inCooldown {
		if group, _, member := strings.Cut(moved, "/"); member { // see ft.Group.Key
			out = slices.DeleteFunc(out, func(name string) bool { return name == group })
		}
	}
	return out
}
