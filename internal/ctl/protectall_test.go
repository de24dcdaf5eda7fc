package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// many is a cluster whose guests get their copies immediately, except for those that fail.
type many struct {
	*fake
	guests  []wire.Protectable
	refuse  map[string]error    // the refusals of the guests' hosts
	notes   map[string][]string // what these say of each guest
	fail    string              // the guest whose copy fails
	batches [][]string
	started func() // called when a batch has begun
}

func newMany(guests ...wire.Protectable) *many {
	m := &many{fake: &fake{}, guests: guests, refuse: map[string]error{}}
	m.OnProtectAll = func(r wire.ProtectAllRequest) wire.ProtectAll {
		out := wire.ProtectAll{Version: 1, Limits: ft.Limits{Cluster: 3, HostOut: 2, HostIn: 2}}
		for _, g := range m.guests {
			if slices.Contains(r.Without, g.Guest) {
				g.State, g.To = wire.Ineligible, ""
			}
			out.Guests = append(out.Guests, g)
		}
		return out
	}
	m.Stream = func(_ context.Context, yield func(wire.RunView) error) error { return yield(m.Current) }
	return m
}

func (m *many) Protect(_ context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	return wire.Protecting{Pair: r.Guest, Host: r.Host, Kind: r.Kind, Notes: m.notes[r.Guest]}, m.refuse[r.Guest]
}

// WantReplicas begins one plan for the requests.
func (m *many) WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	m.Proposal = ft.Plan{ID: "p-1"}
	run := ft.Run{Outcome: ft.RunDone}
	var names []string
	for i, w := range r.Specs {
		names = append(names, w.Pair)
		m.Proposal.Moves = append(m.Proposal.Moves, ft.Move{ID: i + 1, Pair: w.Pair, Domain: w.Pair, To: w.Host, Kind: ft.KindProtect})
		is := ft.MoveRun{Move: i + 1, Phase: ft.MoveDone}
		if w.Pair == m.fail {
			is.Phase, is.Detail = ft.MoveFailed, noSpace
		}
		run.Moves = append(run.Moves, is)
	}
	run.Plan = m.Proposal
	m.Current = wire.RunView{Run: run, Orders: []ft.OrderStatus{}}
	m.batches = append(m.batches, names)
	if m.started != nil {
		m.started()
	}
	return m.fake.WantReplicas(ctx, r)
}

const noSpace = "no space left on device"

func (m *many) ReplicaProgress(ctx context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	all, err := m.fake.ReplicaProgress(ctx, q)
	for i := range all {
		if all[i].Pair == m.fail {
			all[i].State, all[i].Why = ft.RequestWithdrawn, noSpace
		}
	}
	return all, err
}

func unpairedOn(name string, on, to ft.HostID, disk int64) wire.Protectable {
	return wire.Protectable{Guest: name, Host: on, Kind: ft.MechanismMirror, To: to, MemoryMiB: 1024, DiskGiB: disk}
}

func TestProtectAll(t *testing.T) {
	fleet := func() *many {
		return newMany(unpairedOn("a", "h1", "h3", 10), unpairedOn("b", "h1", "h4", 20), unpairedOn("c", "h1", "h3", 30),
			unpairedOn("d", "h2", "h3", 40), unpairedOn("e", "h2", "h3", 50),
			wire.Protectable{Guest: "off", Host: "h2", State: wire.EligibilityOff, Why: "it is shut-off"})
	}
	t.Run("a few at a time, within the limits of each host", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			m := fleet()
			got := ftctl(t.Context(), m, "protect", "--all", "--yes")
			if got.code != 0 || !strings.Contains(got.stdout, "a is protected, with a copy on h3 (5 of 5)\n5 guests protected\n") {
				t.Errorf("%+v", got)
			}
			if diff := cmp.Diff(m.batches, [][]string{{"e", "d", "b"}, {"c", "a"}}); diff != "" {
				t.Errorf("copied at once (-got +want):\n%s", diff)
			}
		})
	})
	t.Run("what a host refuses takes no room from others", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			m := fleet()
			m.refuse["b"] = &ft.Fault{Code: ft.FaultRefused, Text: "its disk has an I/O thread"}
			got := ftctl(t.Context(), m, "protect", "--all", "rack=r1", "--dry-run")
			if got.code != 0 || !strings.Contains(got.stdout, "its disk has an I/O thread") || len(m.batches) > 0 {
				t.Errorf("%+v, copied %q", got, m.batches)
			}
			want := []wire.ProtectAllRequest{{Target: "rack=r1"}, {Target: "rack=r1", Without: []string{"b"}}}
			if diff := cmp.Diff(agenttest.Sent[wire.ProtectAllRequest](m.fake), want); diff != "" {
				t.Errorf("asked (-got +want):\n%s", diff)
			}
		})
	})
	t.Run("one cause is one message", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			m := fleet()
			m.notes = map[string][]string{"a": {"its libvirt is old"}, "c": {"its drive will be empty", "its libvirt is old"}, "e": {"its libvirt is old"}}
			const want = "each of e, c, a: its libvirt is old\nc: its drive will be empty\nTO PROTECT 5"
			if got := ftctl(t.Context(), m, "protect", "--all", "--dry-run"); !strings.HasPrefix(got.stdout, want) {
				t.Errorf("got %+v, want %q first", got, want)
			}
		})
	})
	t.Run("one fails", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			m := fleet()
			m.fail = "d"
			got := ftctl(t.Context(), m, "protect", "--all", "--yes")
			if got.code != 1 || !strings.Contains(got.stdout, "d on h2 was not protected: no space left on device\n4 guests protected, 1 failed\n") {
				t.Errorf("%+v", got)
			}
		})
	})
	t.Run("interrupted", func(t *testing.T) {
		inTime(t, func(t *testing.T) {
			m := fleet()
			ctx, cancel := context.WithCancel(t.Context())
			m.started = cancel
			m.Stream = func(ctx context.Context, _ func(wire.RunView) error) error { <-ctx.Done(); return ctx.Err() } // a long sync
			got := ftctl(ctx, m, "protect", "--all", "--yes", "-o", "json")
			if got.code != 130 || len(m.batches) != 1 || !strings.Contains(got.stderr, "0 guests protected, 5 left; the cluster finishes the syncs already started\n") || !strings.Contains(got.stdout, `"state": "left"`) {
				t.Errorf("%+v, copied %q: want those that had begun, and no more", got, m.batches)
			}
		})
	})
	t.Run("nobody says yes", func(t *testing.T) {
		m := fleet()
		if got := ftctl(t.Context(), m, "protect", "--all"); got.code != 2 || len(m.batches) > 0 {
			t.Errorf("%+v, copied %q", got, m.batches)
		}
	})
	t.Run("nothing to do", func(t *testing.T) {
		if got := ftctl(t.Context(), newMany(), "protect", "--all"); got.code != 0 || got.stdout != "nothing to do: every running guest is protected\n" {
			t.Errorf("%+v", got)
		}
	})
}

// The dry run for one guest also says where its copy would go.
func TestDryRunSaysWhere(t *testing.T) {
	for _, tt := range []struct {
		guest wire.Protectable
		want  string
	}{
		{wire.Protectable{Guest: "web", To: "host-c", ToDomain: "r2"}, "its secondary would be placed on host-c (r2)\n"},
		{wire.Protectable{Guest: "web", Why: "no host has enough capacity"}, "but no host can take its secondary: no host has enough capacity\n"},
	} {
		c := protects()
		c.OnProtectAll = func(wire.ProtectAllRequest) wire.ProtectAll {
			return wire.ProtectAll{Guests: []wire.Protectable{tt.guest}}
		}
		got := ftctl(t.Context(), c, "protect", "web", "--dry-run")
		if want := "web on host-a can be protected as it is\n" + tt.want + "dry run: nothing was changed\n"; got.code != 0 || got.stdout != want {
			t.Errorf("%+v, want %q", got, want)
		}
		if asked := agenttest.Sent[wire.ProtectAllRequest](c); len(asked) != 1 || asked[0].Guest != "web" {
			t.Errorf("asked %+v: want one guest asked about", asked)
		}
	}
}

// Guests for which no host has enough capacity are listed together, although a different host comes closest for each of them.
func TestGuestsWithoutCapacityShareALine(t *testing.T) {
	lacking := func(name, nearest string) wire.Protectable {
		return wire.Protectable{Guest: name, Host: "h1", State: wire.Ineligible, Why: "all are full; try " + nearest, Common: "all are full", Own: "try " + nearest}
	}
	inTime(t, func(t *testing.T) {
		c := newMany()
		c.OnProtectAll = func(wire.ProtectAllRequest) wire.ProtectAll {
			return wire.ProtectAll{Guests: []wire.Protectable{lacking("a", "h2"), lacking("b", "h3")}}
		}
		got := ftctl(t.Context(), c, "protect", "--all", "--dry-run")
		if n := strings.Count(got.stdout, "all are full"); n != 1 {
			t.Errorf("the reason is given %d times, want once: %+v", n, got)
		}
	})
}
