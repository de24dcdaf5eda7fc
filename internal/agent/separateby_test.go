package agent_test

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// The hosts c and d are in one rack. A pair and a group that ask only for different hosts are well there.
func TestOwnSeparation(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("c", "db-p")
		c.single("d", "db-s")
		c.single("c", "pg-1")
		c.single("d", "pg-2")
		c.single("e", "pg-3")
		c.up()
		at := c.other(c.leader("b")).client
		pair := wire.PairSet{Name: "db", Primary: ft.Instance{Host: "host-c", Domain: "db-p"}, Secondary: ft.Instance{Host: "host-d", Domain: "db-s"}}
		group := ft.GroupSet{Name: "pg", Members: []string{"pg-1", "pg-2", "pg-3"}}
		for _, tt := range []struct {
			by   ft.SeparateBy
			want ft.PairCompliance
		}{
			{nil, ft.PairNonCompliant},
			{ft.SeparateBy{"host"}, ft.PairCompliant},
			{ft.SeparateBy{"rack"}, ft.PairNonCompliant},
		} {
			pair.SeparateBy, group.SeparateBy = tt.by, tt.by
			if err := at.SetPair(t.Context(), pair); err != nil {
				t.Fatal(err)
			}
			if err := at.SetGroup(t.Context(), group); err != nil {
				t.Fatal(err)
			}
			c.settledWith("b", func(s overview.Status) bool {
				i := slices.IndexFunc(s.Pairs, func(p overview.PairStatus) bool { return p.Name == "db" })
				return i >= 0 && s.Pairs[i].Status == tt.want && len(s.Groups) == 1 && s.Groups[0].Status == tt.want && slices.Equal(s.Groups[0].SeparateBy, tt.by)
			})
		}
		pair.SeparateBy, group.SeparateBy = ft.SeparateBy{"rack", "pod"}, ft.SeparateBy{"rack", "pod"}
		wantFault(t, "pair", at.SetPair(t.Context(), pair), ft.FaultInput, "one level contains the other")
		wantFault(t, "group", at.SetGroup(t.Context(), group), ft.FaultInput, "one level contains the other")
	})
}
