package agent_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Plans know how much memory a host has in huge pages, but not their sizes. A host without the guest's size refuses it, and
// the follow-up plan chooses another one.
func TestAHostHasPagesOfAnotherSize(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = "" // with follow-up plans, as by default
		c.up()
		plan, err := c.nodes["b"].client.Propose(t.Context(), wire.PlanRequest{})
		if err != nil || len(plan.Moves) == 0 {
			t.Fatalf("%+v, %v", plan.Moves, err)
		}
		m := plan.Moves[0]
		const big, usual = 1 << 20, 2048
		// HugePages is not set. These hosts do not count huge pages, so the guest fits on every host.
		c.machineOf(m.From).SetNeeds(uuidOf(m.Domain), ft.GuestNeeds{Pages: []ft.PageNeed{{SizeKiB: big, MemoryMiB: 6144}}})
		for _, n := range c.nodes {
			size := int64(big)
			if n.name == m.To {
				size = usual
			}
			n.SetOffer(ft.HostOffer{HugePages: []ft.HugePages{{SizeKiB: size, Free: 1 << 20}}})
		}
		c.apply("b", plan)
		s := c.settledWith("b", func(s overview.Status) bool { return s.Summary.Compliant == len(s.Pairs) })
		if rv := c.ended("b", time.Minute); rv.Run.Follows == "" {
			t.Errorf("%+v: want a plan that follows a refusal", rv.Run.Moves)
		}
		if at := c.sim.Where(uuidOf(m.Domain)); len(at) != 1 || at[0] == m.To || at[0] == m.From {
			t.Errorf("%s is on %v, and %s has no pages for it: %+v", m.Domain, at, m.To, s.Summary)
		}
	})
}
