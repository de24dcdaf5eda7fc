package assess

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// GroupJudge returns the evaluator for the placement of the view's groups. It is built on first use in each Step.
func (c *Cluster) GroupJudge() *fdmatrix.Groups {
	if c.groups == nil {
		c.groups = fdmatrix.NewGroups(c.PlacementTable())
	}
	return c.groups
}

// PlacementHarm returns a score for how badly a group is placed. Higher is worse.
func (c *Cluster) PlacementHarm(g *ft.Group) int {
	// A negative host index stands for a member that is not running.
	return c.GroupJudge().Harm(g, slices.DeleteFunc(c.GroupJudge().MemberHosts(g), func(h int) bool { return h < 0 }))
}

// PlacementTable returns the placement table of the view, built once per Step.
func (c *Cluster) PlacementTable() *fdmatrix.Table {
	if c.table == nil {
		c.table = fdmatrix.Build(c.View.Snapshot)
	}
	return c.table
}
