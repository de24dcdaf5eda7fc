package agent_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// markOf returns the metadata of a guest from the hypervisor where it runs.
func (c *cluster) markOf(at, domain string) *ft.PairMetadata {
	c.t.Helper()
	g, err := c.nodes[at].Guest(c.t.Context(), uuidOf(domain))
	if err != nil {
		c.t.Fatal(err)
	}
	return g.Pair
}

// single starts guests that are in no pair.
func (c *cluster) single(at, domain string) {
	c.nodes[at].Start(ft.Guest{UUID: uuidOf(domain), Name: domain, Demand: ft.Resources{CPU: 1, MemoryMiB: 512}})
}

func dbPair(primary, secondary ft.Instance) wire.PairSet {
	return wire.PairSet{Name: "db", Primary: primary, Secondary: secondary}
}

func TestPairSetAndUnset(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("a", "db-1")
		c.single("d", "db-2")
		c.up()
		at := c.other(c.leader("b")).client
		set := dbPair(ft.Instance{Domain: "db-1", Host: "host-a"}, ft.Instance{Domain: "db-2", Host: "host-d"})
		set.Pinned = true
		if err := at.SetPair(t.Context(), set); err != nil {
			t.Fatal(err)
		}
		for _, tt := range []struct {
			at, domain string
			role       ft.Role
		}{{"a", "db-1", ft.RolePrimary}, {"d", "db-2", ft.RoleSecondary}} {
			if diff := cmp.Diff(c.markOf(tt.at, tt.domain), &ft.PairMetadata{Name: "db", Role: tt.role, Pinned: true}); diff != "" {
				t.Errorf("metadata of %s (-got +want):\n%s", tt.domain, diff)
			}
		}
		c.settledWith("b", func(s overview.Status) bool {
			return slices.ContainsFunc(s.Pairs, func(l overview.PairStatus) bool { return l.Name == "db" && l.Status == ft.PairCompliant })
		})
		if err := at.UnsetPair(t.Context(), "db"); err != nil {
			t.Fatal(err)
		}
		if p, s := c.markOf("a", "db-1"), c.markOf("d", "db-2"); p != nil || s != nil {
			t.Errorf("metadata %+v and %+v, want none", p, s)
		}
		if s, err := at.Status(t.Context()); err != nil || len(s.Pairs) != 6 {
			t.Errorf("right afterwards the status has %d pairs (%v), want the other 6", len(s.Pairs), err)
		}
		wantFault(t, "unset again", at.UnsetPair(t.Context(), "db"), ft.FaultInput, `no protected guest "db"`)
	})
}

// The hosts report a new pair one after the other, and a pair can be unset between their reports.
func TestPairUnsetAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("a", "db-1")
		c.single("d", "db-2")
		c.up()
		at := c.other(c.leader("b")).client
		for i := range 20 {
			elapse(time.Duration(i)*17*time.Millisecond, "each round meets the reports at another moment")
			if err := at.SetPair(t.Context(), dbPair(ft.Instance{Domain: "db-1", Host: "host-a"}, ft.Instance{Domain: "db-2", Host: "host-d"})); err != nil {
				t.Fatal(err)
			}
			if err := at.UnsetPair(t.Context(), "db"); err != nil {
				t.Fatal(err)
			}
			if p, s := c.markOf("a", "db-1"), c.markOf("d", "db-2"); p != nil || s != nil {
				t.Fatalf("metadata %+v and %+v, want none", p, s)
			}
		}
	})
}

// While some host does not report its guests, a pair that no host reports counts as lost, but not one that was unset.
func TestUnsetWhileAHostIsUnheard(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		f := c.nodes["f"]
		f.cancel()
		<-f.end
		f.end = nil
		f.Freeze(true)
		c.run(f) // its guests are not known since it started
		s := c.settledWith("b", func(s overview.Status) bool { return s.Settled && len(s.Alarms) > 0 })
		i := slices.IndexFunc(s.Pairs, func(l overview.PairStatus) bool {
			return l.Primary != nil && len(l.Secondaries) > 0 && l.Primary.Host != "host-f" && l.FirstSecondary().Host != "host-f"
		})
		name := s.Pairs[i].Name
		if err := c.nodes["b"].client.UnsetPair(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		elapse(20*time.Second, "the pair has the time to come back")
		s = c.settledWith("b", func(s overview.Status) bool { return s.Settled })
		if slices.ContainsFunc(s.Pairs, func(l overview.PairStatus) bool { return l.Name == name }) || len(s.Pairs) != 5 {
			t.Errorf("%s is unset, and status has %d pairs: %+v", name, len(s.Pairs), s.Pairs)
		}
	})
}

// If the metadata of the second instance cannot be written, the old metadata of the first instance is restored.
func TestPairSetHalfWay(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("a", "db-1")
		c.single("d", "db-2")
		c.up()
		at := c.other(c.leader("b"), c.nodes["d"]).client
		c.nodes["d"].Freeze(true)
		err := at.SetPair(t.Context(), dbPair(ft.Instance{Domain: "db-1", Host: "host-a"}, ft.Instance{Domain: "db-2", Host: "host-d"}))
		wantFault(t, "set a pair with a frozen host", err, ft.FaultFailed, "guest db-2 on host-d: ")
		if m := c.markOf("a", "db-1"); m != nil {
			t.Errorf("db-1 has the metadata %+v, want none, as before", m)
		}
		// If it fails for an existing pair, the old metadata stay.
		old := c.markOf("b", "vm-2p")
		again := wire.PairSet{Name: "vm-2", Pinned: true, Primary: ft.Instance{Domain: "vm-2p", Host: "host-b"}, Secondary: ft.Instance{Domain: "vm-2s", Host: "host-d"}}
		if err := at.SetPair(t.Context(), again); err == nil {
			t.Error("a pair with a frozen host was set")
		}
		if diff := cmp.Diff(c.markOf("b", "vm-2p"), old); diff != "" {
			t.Errorf("metadata of vm-2p (-got +want):\n%s", diff)
		}
		c.nodes["d"].Freeze(false)
	})
}

// After an instance has moved, the report of its old host still lists it for a while. That entry must not be mistaken for
// another guest.
func TestPairSetOfAnInstanceThatHasMoved(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		old, err := c.nodes["b"].Guest(t.Context(), uuidOf("vm-1s"))
		if err != nil {
			t.Fatal(err)
		}
		old.State = ft.GuestShutOff
		c.nodes["c"].Start(old)
		at := c.other(c.leader("b")).client
		c.within(time.Minute, "host-c tells of it", func() error {
			h, err := c.nodes["c"].Guest(t.Context(), old.UUID)
			if err == nil && h.State != ft.GuestShutOff {
				err = fmt.Errorf("%+v", h)
			}
			return err
		})
		c.awaitNextReports()
		set := wire.PairSet{Name: "vm-1", Pinned: true, Primary: ft.Instance{Domain: "vm-1p", Host: "host-a"}, Secondary: ft.Instance{Domain: "vm-1s", Host: "host-b"}}
		if err := at.SetPair(t.Context(), set); err != nil {
			t.Fatal(err)
		}
		if m := c.markOf("b", "vm-1s"); m == nil || !m.Pinned {
			t.Errorf("metadata %+v", m)
		}
	})
}

func TestPairSetRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.single("a", "db-1")
		c.single("d", "db-2")
		c.up()
		p, s := ft.Instance{Domain: "db-1", Host: "host-a"}, ft.Instance{Domain: "db-2", Host: "host-d"}
		at := c.other(c.leader("b")).client
		for _, tt := range []struct {
			name string
			set  wire.PairSet
			want string
		}{
			{"primary of another pair", dbPair(ft.Instance{Domain: "vm-1p", Host: "host-a"}, s), "guest vm-1p on host-a is the primary of pair vm-1"},
			{"secondary of another pair", dbPair(p, ft.Instance{Domain: "vm-1s", Host: "host-b"}), "guest vm-1s on host-b is the secondary of pair vm-1"},
			{"unknown host", dbPair(p, ft.Instance{Domain: "db-2", Host: "host-z"}), `"host-z" is not a host`},
			{"unknown guest", dbPair(ft.Instance{Domain: "db-9", Host: "host-a"}, s), `no guest "db-9" on host-a`},
			{"both on one host", dbPair(p, ft.Instance{Domain: "vm-1p", Host: "host-a"}), "both guests are on host-a"},
			{"a name that others have", wire.PairSet{Name: "vm-1", Primary: p, Secondary: s}, "guest vm-1p on host-a is already the primary of pair vm-1: first run ftctl pair unset vm-1"},
			{"no name", wire.PairSet{Name: "d b", Primary: p, Secondary: s}, "is not a name"},
		} {
			wantFault(t, tt.name, at.SetPair(t.Context(), tt.set), ft.FaultInput, tt.want)
		}
		for _, m := range []*ft.PairMetadata{c.markOf("a", "db-1"), c.markOf("d", "db-2")} {
			if m != nil {
				t.Errorf("a refused pair has left metadata: %+v", m)
			}
		}
		// A request sent directly to a host is refused, unless it comes from the leader.
		lead := c.leader("b")
		to := c.other(lead)
		err := c.pretend(c.other(lead, to), to).SetGuestPair(t.Context(), "db-1", nil)
		wantFault(t, "metadata from a host that does not lead", err, ft.FaultForbidden, "only the leader writes metadata")
		err = c.pretend(lead, to).SetGuestPair(t.Context(), "db-9", nil)
		wantFault(t, "metadata of a guest that is not there", err, ft.FaultInput, `no guest "db-9"`)
	})
}
