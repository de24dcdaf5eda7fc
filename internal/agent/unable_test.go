package agent_test

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// protect and its dry run name the host that cannot, and change nothing.
func TestProtectOnHostsThatCannot(t *testing.T) {
	rhel, noCOLO := ft.Unable{Mirror: "no quorum"}, ft.Unable{COLO: "no replication"}
	for _, tt := range []struct {
		name   string
		kind   ft.Mechanism
		unable ft.Unable
		on     string // the guest runs on f
		to     ft.HostID
		want   string // in the refusal; empty: there is none
	}{
		{name: "its own host", kind: ft.MechanismMirror, unable: rhel, on: "f", want: "host-f cannot run mirrored guests or COLO pairs: no quorum"},
		{name: "all others", kind: ft.MechanismMirror, unable: rhel, on: "abcde", want: " cannot run mirrored guests or COLO pairs: no quorum"},
		{name: "the one that is wanted", kind: ft.MechanismMirror, unable: rhel, on: "c", to: "host-c", want: "host-c cannot run mirrored guests"},
		{name: "one can", kind: ft.MechanismMirror, unable: rhel, on: "abce"},
		{name: "no COLO", kind: ft.MechanismCOLO, unable: noCOLO, on: "abcde", want: " cannot run COLO pairs: no replication. It can mirror guests: use --kind mirror"},
		{name: "no COLO, and none is needed", kind: ft.MechanismMirror, unable: noCOLO, on: "abcdef"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				g := guest("shop", ft.RolePrimary)
				g.Name, g.UUID, g.Pair = "shop", uuidOf("shop"), nil
				c.nodes["f"].Start(g)
				for at := range strings.SplitSeq(tt.on, "") {
					c.nodes[at].SetUnable(tt.unable)
				}
				c.start(everyone)
				c.settled("a", 6)
				for _, check := range []bool{true, false} {
					_, err := c.nodes["a"].client.Protect(t.Context(), wire.ProtectRequest{Guest: "shop", Kind: tt.kind, To: tt.to, Check: check})
					if (err != nil) != (tt.want != "") || err != nil && !strings.Contains(err.Error(), tt.want) {
						t.Fatalf("check %v: %v, want %q", check, err, tt.want)
					}
				}
				if is, err := c.nodes["f"].Guest(t.Context(), g.UUID); err != nil || (is.Pair != nil) != (tt.want == "") {
					t.Errorf("the guest's metadata: %+v, %v", is.Pair, err)
				}
			})
		})
	}
}

// Replicated pairs and groups need neither those drivers nor a new libvirt.
func TestPairsAndGroupsOnHostsThatCannotMirror(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, n := range c.nodes {
			n.SetUnable(ft.Unable{Mirror: "its libvirt is 8.0.0"})
			n.SetOffer(ft.HostOffer{Versions: ft.Versions{Libvirt: 8000000, QEMU: 7002000}})
		}
		members := []string{"pg-1", "pg-2", "pg-3"}
		for _, name := range members {
			c.single("c", name)
		}
		if s := c.up(); s.Summary.NonCompliant == 0 {
			t.Fatal("no pair needs a move")
		}
		at := c.nodes["b"].client
		if err := at.SetGroup(t.Context(), ft.GroupSet{Name: "db", Members: members}); err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", func(s overview.Status) bool { return len(s.Groups) == 1 && s.Groups[0].Status == ft.PairNonCompliant })
		c.awaitLedgerVersion(c.voters, ft.LedgerNewest)
		plan, err := at.Propose(t.Context(), wire.PlanRequest{})
		if err == nil {
			err = at.Apply(t.Context(), plan.ID, wire.ApplyRequest{By: "test"})
		}
		if err != nil {
			t.Fatal(err)
		}
		c.settledWith("b", func(s overview.Status) bool {
			return s.Groups[0].Status == ft.PairCompliant && s.Summary.Compliant == s.Summary.Pairs && s.Run.Outcome == ft.RunDone
		})
	})
}
