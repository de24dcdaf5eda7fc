package fdmatrix_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// groupTable returns the table of a cluster. Hosts are given as "a rack=r1 power=A" or "c dead
// rack=r2".
func groupTable(t *testing.T, keys []string, hosts ...string) *fdmatrix.Table {
	t.Helper()
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	s.Policy.Keys = keys
	for _, text := range hosts {
		words := strings.Fields(text)
		h := ft.Host{Name: ft.HostID(words[0])}
		for _, w := range words[1:] {
			if w == "dead" {
				h.State = ft.StateDead
				continue
			}
			key, values, _ := strings.Cut(w, "=")
			var err error
			if h.Labels, err = h.Labels.With(key, strings.Split(values, ",")...); err != nil {
				t.Fatal(err)
			}
		}
		s.Hosts = append(s.Hosts, h)
	}
	return fdmatrix.Build(s)
}

// groupOf returns a group with a member on each host. "-" means seen on no host, and "a!" shut off on
// a.
func groupOf(keep int, hosts ...string) *ft.Group {
	g := &ft.Group{Name: "db", Keep: keep}
	for i, h := range hosts {
		m := ft.GroupMember{Instance: ft.Instance{Domain: fmt.Sprintf("pg-%d", i+1), Host: ft.HostID(strings.Trim(h, "!-"))}}
		if strings.HasSuffix(h, "!") {
			m.Down = "shut-off"
		}
		g.Members = append(g.Members, m)
	}
	return g
}

func TestJudge(t *testing.T) {
	racks := []string{"a rack=r1", "b rack=r1", "c rack=r2", "d rack=r3", "e rack=r3", "f dead rack=r3", "x"}
	power := []string{"a rack=r1 power=A", "b rack=r2 power=A", "c rack=r3 power=B", "d rack=r4 power=A,B", "e rack=r5"}
	for _, tt := range []struct {
		name   string
		keys   []string
		hosts  []string
		group  *ft.Group
		status ft.PairCompliance
		reason string
	}{
		{"apart", nil, racks, groupOf(2, "a", "c", "d"), ft.PairCompliant, ""},
		{"two in one rack", nil, racks, groupOf(2, "a", "b", "d"), ft.PairNonCompliant, "2 of 3 in rack r1: losing it loses the majority"},
		{"that may be", nil, racks, groupOf(1, "a", "b", "d"), ft.PairCompliant, ""},
		{"not the majority", nil, racks, groupOf(1, "a", "b", "a"), ft.PairNonCompliant, "3 of 3 in rack r1: losing it leaves 0, and 1 must run"},
		{"five", nil, racks, groupOf(3, "a", "b", "c", "d", "e"), ft.PairCompliant, ""},
		{"five with three in one", nil, racks, groupOf(3, "a", "b", "b", "c", "e"), ft.PairNonCompliant, "3 of 5 in rack r1: losing it loses the majority"},
		{"on a dead host", nil, racks, groupOf(2, "a", "c", "f"), ft.PairNonCompliant, "1 of 3 in rack r1: losing it loses the majority; pg-3 is on f, which is dead"},
		{"seen nowhere", nil, racks, groupOf(2, "a", "c", "-"), ft.PairNonCompliant, "1 of 3 in rack r1: losing it loses the majority; pg-3 is seen on no host"},
		{"shut off, and one to spare", nil, racks, groupOf(3, "a", "b", "c", "d!", "e"), ft.PairNonCompliant, "2 of 5 in rack r1: losing it loses the majority; pg-4 is shut-off on d"},
		{"fewer than are to be kept", nil, racks, groupOf(2, "a", "f", "f"), ft.PairUnprotected, "1 of 3 run, and 2 must; pg-2 is on f, which is dead, pg-3 is on f, which is dead"},
		{"none runs", nil, racks, groupOf(2, "f", "f", "-"), ft.PairUnprotected, "0 of 3 run, and 2 must; pg-1 is on f, which is dead, pg-2 is on f, which is dead, pg-3 is seen on no host"},
		{"no label", nil, racks, groupOf(2, "a", "c", "x"), ft.PairUnknown, "host x has no rack label"},
		{"no label, on one host", nil, racks, groupOf(2, "a", "x", "x"), ft.PairNonCompliant, "2 of 3 on host x: losing it loses the majority"},
		{"no label, and it does not matter", nil, racks, groupOf(1, "a", "c", "x"), ft.PairCompliant, ""},
		{"one feed", []string{"power"}, power, groupOf(2, "a", "b", "c"), ft.PairNonCompliant, "2 of 3 in power A: losing it loses the majority"},
		{"lost with both feeds alone", []string{"power"}, power, groupOf(2, "a", "c", "d"), ft.PairCompliant, ""},
		{"no feed is known", []string{"power"}, power, groupOf(2, "a", "c", "e"), ft.PairUnknown, "host e has no power label"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			x := fdmatrix.NewGroups(groupTable(t, tt.keys, tt.hosts...))
			got := x.Judge(tt.group)
			if got.Status != tt.status || got.Reason != tt.reason {
				t.Errorf("got %v: %q\nwant %v: %q", got.Status, got.Reason, tt.status, tt.reason)
			}
			var at []int
			for _, h := range x.MemberHosts(tt.group) {
				if h >= 0 {
					at = append(at, h)
				}
			}
			bad := tt.status == ft.PairNonCompliant || tt.status == ft.PairUnprotected && len(at) > 0
			if harm := x.Harm(tt.group, at); (harm > 0) != bad {
				t.Errorf("harm %d of a group that is %v", harm, tt.status)
			}
		})
	}
}

func TestLossesOfAGroup(t *testing.T) {
	x := fdmatrix.NewGroups(groupTable(t, []string{"power"}, "a rack=r1 power=A", "b rack=r1 power=B", "c rack=r2 power=A,B"))
	got := x.Judge(groupOf(2, "a", "b", "c")).Losses
	want := []overview.GroupLoss{{Domain: "host=c", Takes: 1, Leaves: 2}, {Domain: "power=A", Takes: 1, Leaves: 2}, {Domain: "power=B", Takes: 1, Leaves: 2}, {Domain: "rack=r1", Takes: 2, Leaves: 1}, {Domain: "rack=r2", Takes: 1, Leaves: 2}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
