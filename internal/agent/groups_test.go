package agent_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// groupMark returns the group's metadata of a guest from the host where it runs.
func (c *cluster) groupMark(at, domain string) *ft.GroupMetadata {
	c.t.Helper()
	g, err := c.nodes[at].Guest(c.t.Context(), uuidOf(domain))
	if err != nil {
		c.t.Fatal(err)
	}
	return g.Group
}

func TestGroupSetAndUnset(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("a", "pg-1")
		c.single("c", "pg-2")
		c.single("d", "pg-3")
		c.single("e", "pg-4")
		c.up()
		at := c.other(c.leader("b")).client
		set := ft.GroupSet{Name: "db", Members: []string{"pg-1", "pg-2", "pg-3"}, Pinned: []string{"pg-2"}}
		if err := at.SetGroup(t.Context(), set); err != nil {
			t.Fatal(err)
		}
		group := func(members []string, want ft.PairCompliance) func(s overview.Status) bool {
			return func(s overview.Status) bool {
				if len(s.Groups) != 1 || s.Groups[0].Status != want || s.Groups[0].Keep != 2 {
					return false
				}
				return slices.EqualFunc(s.Groups[0].Members, members, func(m overview.GroupMemberStatus, name string) bool { return m.Domain == name && m.Runs })
			}
		}
		c.settledWith("b", group(set.Members, ft.PairNonCompliant)) // c and d are in fd2
		// The group changes: a guest that is not a member any more loses its metadata.
		set.Members, set.Pinned = []string{"pg-1", "pg-2", "host-e/pg-4"}, nil
		if err := at.SetGroup(t.Context(), set); err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", group([]string{"pg-1", "pg-2", "pg-4"}, ft.PairCompliant))
		if m := c.groupMark("d", "pg-3"); m != nil {
			t.Errorf("pg-3 has the metadata %+v, want none", m)
		}
		if m := c.groupMark("e", "pg-4"); m == nil || m.Version != 2 {
			t.Errorf("pg-4 has the metadata %+v, want the second one", m)
		}
		wantFault(t, "misspelt", at.UnsetGroup(t.Context(), "dbx"), ft.FaultInput, `no group "dbx"`)
		if err := at.UnsetGroup(t.Context(), "db"); err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", func(s overview.Status) bool { return len(s.Groups) == 0 })
	})
}

func TestGroupSetRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("a", "pg-1")
		c.single("c", "pg-2")
		c.single("d", "pg-3")
		c.nodes["f"].Start(ft.Guest{UUID: "another", Name: "pg-1", Demand: ft.Resources{CPU: 1, MemoryMiB: 512}})
		c.up()
		at := c.other(c.leader("b")).client
		if err := at.SetGroup(t.Context(), ft.GroupSet{Name: "web", Members: []string{"host-a/pg-1", "pg-2", "vm-1p"}}); err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", func(s overview.Status) bool { return len(s.Groups) == 1 })
		for _, tt := range []struct {
			name string
			set  ft.GroupSet
			want string
		}{
			{"no name", ft.GroupSet{Name: "d b", Members: []string{"pg-2", "pg-3"}}, "is not a name"},
			{"unknown guest", ft.GroupSet{Name: "db", Members: []string{"pg2", "pg-3"}}, `no guest "pg2" was found on any host`},
			{"unknown there", ft.GroupSet{Name: "db", Members: []string{"host-a/pg-2", "pg-3"}}, `no guest "pg-2" on host-a`},
			{"two of one name", ft.GroupSet{Name: "db", Members: []string{"pg-1", "pg-3"}}, "there is a guest pg-1 on host-a and on host-f: specify it as host-a/pg-1"},
			{"in another group", ft.GroupSet{Name: "db", Members: []string{"pg-2", "pg-3"}}, "guest pg-2 on host-c is in group web"},
			{"one twice", ft.GroupSet{Name: "db", Members: []string{"pg-3", "host-d/pg-3"}}, "host-d/pg-3 is named twice"},
			{"all must live", ft.GroupSet{Name: "web", Members: []string{"pg-2", "pg-3"}, Keep: 2}, "keep 2 of 2"},
			{"pinned, and no member", ft.GroupSet{Name: "web", Members: []string{"pg-2", "pg-3"}, Pinned: []string{"x"}}, "x cannot be pinned"},
		} {
			wantFault(t, tt.name, at.SetGroup(t.Context(), tt.set), ft.FaultInput, tt.want)
		}
		if m := c.groupMark("d", "pg-3"); m != nil {
			t.Errorf("a refused group has left metadata: %+v", m)
		}
		lead := c.leader("b")
		to := c.other(lead)
		err := c.pretend(c.other(lead, to), to).SetGuestGroup(t.Context(), uuidOf("pg-3"), nil)
		wantFault(t, "metadata from a host that does not lead", err, ft.FaultForbidden, "only the leader writes metadata")
	})
}

// One plan moves the secondaries of pairs, and live-migrates members of a group that are in one fault domain.
func TestRebalanceRepairsAGroup(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for i, at := range []string{"c", "c", "d"} {
			c.single(at, fmt.Sprintf("pg-%d", i+1))
		}
		if err := c.nodes["c"].SetAutostart(t.Context(), uuidOf("pg-1"), true); err != nil {
			t.Fatal(err)
		}
		c.up()
		at := c.other(c.leader("b")).client
		if err := at.SetGroup(t.Context(), ft.GroupSet{Name: "db", Members: []string{"pg-1", "pg-2", "pg-3"}}); err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", func(s overview.Status) bool { return len(s.Groups) == 1 && s.Groups[0].Status == ft.PairNonCompliant })
		c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
		plan, err := at.Propose(t.Context(), wire.PlanRequest{})
		if err != nil {
			t.Fatal(err)
		}
		members := 0
		for _, m := range plan.Moves {
			if m.Group == "db" {
				members++
				if f, err := at.Preflight(t.Context(), wire.PreflightRequest{Pair: m.Pair, To: m.To}); err != nil || f.Fails() {
					t.Errorf("preflight of %v: %v, %+v", m, err, f)
				}
			}
		}
		if members != 2 {
			t.Fatalf("the plan moves %d members, want 2: %+v", members, plan.Moves)
		}
		if err := at.Apply(t.Context(), plan.ID, wire.ApplyRequest{By: "test"}); err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", func(s overview.Status) bool {
			return s.Groups[0].Status == ft.PairCompliant && s.Groups[0].Running == 3 && s.Summary.Compliant == s.Summary.Pairs && s.Run.Outcome == ft.RunDone
		})
	})
}

func TestAnUnsetGroupDoesNotReturnWithAHost(t *testing.T) {
	for name, setAgain := range map[string][]string{"it stays unset": nil, "its name is used again": {"pg-1", "pg-2"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				c.single("a", "pg-1")
				c.single("c", "pg-2")
				c.single("d", "pg-3")
				c.up()
				at, want := c.nodes["b"].client, 0
				if err := at.SetGroup(t.Context(), ft.GroupSet{Name: "db", Members: []string{"pg-1", "pg-2", "pg-3"}}); err != nil {
					t.Fatal(err)
				}
				c.settledWith("b", func(s overview.Status) bool { return len(s.Groups) == 1 })
				c.stop(c.nodes["d"])
				c.awaitGone("b", "d")
				if err := at.UnsetGroup(t.Context(), "db"); err != nil {
					t.Fatal(err)
				}
				c.handOver("b") // the next leader has never heard of pg-3
				c.settledWith("b", func(s overview.Status) bool { return s.Settled && len(s.Groups) == 0 })
				if setAgain != nil {
					want = 1
					if err := at.SetGroup(t.Context(), ft.GroupSet{Name: "db", Members: setAgain}); err != nil {
						t.Fatal(err)
					}
				}
				c.start("d")
				for range 2 { // before and after the old metadata are removed
					if s := c.settled("b", 6); len(s.Groups) != want || want > 0 && len(s.Groups[0].Members) != 2 {
						t.Fatalf("got the groups %+v, want one of %v", s.Groups, setAgain)
					}
					elapse(45*time.Second, "the leader removes old metadata only now and then")
				}
				if m := c.groupMark("d", "pg-3"); m != nil {
					t.Errorf("pg-3 has the metadata %+v, want none", m)
				}
			})
		})
	}
}
