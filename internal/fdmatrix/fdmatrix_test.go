package fdmatrix_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/snapshot"
)

func example(t *testing.T, name string) ft.Snapshot {
	t.Helper()
	f, err := os.Open(filepath.Join("..", "planner", "testdata", "examples", name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	s, err := snapshot.Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The matrices in Fig. 4 and Fig. 8, before the first iteration.
func TestWorkedExamples(t *testing.T) {
	tests := []struct {
		file  string
		cells [][]int
		bad   []string
	}{
		{"swap.json", [][]int{{1, 1, 0}, {0, 1, 1}, {1, 0, 1}}, []string{"vm-1", "vm-5", "vm-6"}},
		{"move.json", [][]int{{1, 1, 0}, {1, 0, 1}, {1, 0, 1}}, []string{"vm-1", "vm-6"}},
	}
	for _, tt := range tests {
		t.Run(tt.file, func(t *testing.T) {
			s := example(t, tt.file)
			table := fdmatrix.Build(s)
			if d := cmp.Diff([]ft.Domain{"fd1", "fd2", "fd3"}, table.Policy().Domains); d != "" {
				t.Errorf("domains (-want +got):\n%s", d)
			}
			if d := cmp.Diff(tt.cells, table.Cells()); d != "" {
				t.Errorf("cells (-want +got):\n%s", d)
			}
			var bad []string
			for p, row := range table.Rows {
				if row.Status == ft.PairNonCompliant {
					bad = append(bad, s.Pairs[p].Name)
				}
			}
			if d := cmp.Diff(tt.bad, bad); d != "" {
				t.Errorf("not compliant (-want +got):\n%s", d)
			}
			want := ft.Compliance{Pairs: 6, Compliant: 6 - len(bad), NonCompliant: len(bad)}
			if d := cmp.Diff(want, table.Compliance()); d != "" {
				t.Errorf("compliance (-want +got):\n%s", d)
			}
		})
	}
}

// paths returns a cluster with a rack r1 in each of two pods, and a host for each combination of
// labels.
func paths() ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for _, h := range []struct {
		name   ft.HostID
		labels ft.Labels
	}{
		{"h1", ft.Labels{Datacenter: "dc1", Pod: "p1", Rack: "r1", Chassis: "c1"}},
		{"h2", ft.Labels{Datacenter: "dc1", Pod: "p1", Rack: "r1", Chassis: "c2"}},
		{"h3", ft.Labels{Datacenter: "dc1", Pod: "p1", Rack: "r2"}},
		{"h4", ft.Labels{Datacenter: "dc1", Pod: "p2", Rack: "r1"}},
		{"h5", ft.Labels{Datacenter: "dc2"}},
		{"h6", ft.Labels{}},
	} {
		s.Hosts = append(s.Hosts, ft.Host{Name: h.name, Labels: h.labels})
	}
	return s
}

func TestStatusOfPairs(t *testing.T) {
	half := func(host ft.HostID) *ft.Instance {
		if host == "" {
			return nil
		}
		return &ft.Instance{Domain: "g", Host: host}
	}
	tests := []struct {
		name               string
		primary, secondary ft.HostID
		policy, own        ft.Level
		conflict           string
		want               ft.PairCompliance
		reason             string
	}{
		{"one rack", "h1", "h2", ft.LevelRack, 0, "", ft.PairNonCompliant, "both instances in rack dc1/p1/r1"},
		{"one host", "h1", "h1", ft.LevelRack, 0, "", ft.PairNonCompliant, "both instances on host h1"},
		{"racks", "h1", "h3", ft.LevelRack, 0, "", ft.PairCompliant, ""},
		{"racks of one name", "h1", "h4", ft.LevelRack, 0, "", ft.PairCompliant, ""},
		{"a datacenter for a path", "h1", "h5", ft.LevelRack, 0, "", ft.PairCompliant, ""},
		{"chassis", "h1", "h2", ft.LevelChassis, 0, "", ft.PairCompliant, ""},
		{"hosts", "h6", "h1", ft.LevelHost, 0, "", ft.PairCompliant, ""},
		{"one host, by host", "h6", "h6", ft.LevelHost, 0, "", ft.PairNonCompliant, "both instances on host h6"},
		{"one pod", "h1", "h3", ft.LevelPod, 0, "", ft.PairNonCompliant, "both instances in pod dc1/p1"},
		{"pods", "h1", "h4", ft.LevelPod, 0, "", ft.PairCompliant, ""},
		{"own wider level", "h1", "h3", ft.LevelRack, ft.LevelPod, "", ft.PairNonCompliant, "both instances in pod dc1/p1; the pair itself requires separation by pod"},
		{"own narrower level", "h1", "h3", ft.LevelPod, ft.LevelHost, "", ft.PairNonCompliant, "both instances in pod dc1/p1"},
		{"own level met", "h1", "h5", ft.LevelRack, ft.LevelDatacenter, "", ft.PairCompliant, ""},
		{"unlabelled secondary", "h1", "h6", ft.LevelRack, 0, "", ft.PairUnknown, "host h6 has no rack label and none above it"},
		{"unlabelled primary", "h6", "h1", ft.LevelDatacenter, 0, "", ft.PairUnknown, "host h6 has no datacenter label"},
		{"unprotected", "h1", "", ft.LevelRack, 0, "", ft.PairUnprotected, "it has no secondary"},
		{"primary nowhere", "", "h1", ft.LevelRack, 0, "", ft.PairUnknown, "its primary was not found on any host"},
		{"conflict", "h1", "h3", ft.LevelRack, 0, "two running primaries", ft.PairConflict, "two running primaries"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := paths()
			s.Policy.Separation = tt.policy
			s.Pairs = []ft.Pair{{Name: "p", Primary: half(tt.primary), Separation: tt.own, Conflict: tt.conflict}}
			if tt.secondary != "" {
				s.Pairs[0].SetFirstSecondary(*half(tt.secondary))
			}
			table := fdmatrix.Build(s)
			if got := table.Rows[0].Status; got != tt.want {
				t.Errorf("got %v, want %v", got, tt.want)
			}
			if got := table.Reason(0); got != tt.reason {
				t.Errorf("got reason %q, want %q", got, tt.reason)
			}
		})
	}
}

// The matrix is at the policy's level, even if pairs require another one.
func TestStatus(t *testing.T) {
	s := paths()
	s.Pairs = []ft.Pair{
		{Name: "z", Primary: &ft.Instance{Domain: "z", Host: "h1"}, Secondaries: []ft.Instance{{Domain: "z", Host: "h3"}}, Separation: ft.LevelPod},
		{Name: "a", Primary: &ft.Instance{Domain: "a", Host: "h5"}, Secondaries: []ft.Instance{{Domain: "a", Host: "h6"}}},
		{Name: "m", Primary: &ft.Instance{Domain: "m", Host: "h1"}},
	}
	got := fdmatrix.Status(s)
	wantMatrix := overview.StatusMatrix{
		Domains: []ft.Domain{"dc1/p1/r1", "dc1/p1/r2", "dc1/p2/r1", "dc2"},
		Cells:   [][]int{{0, 1, 0, 0}, {0, 0, 0, 0}, {0, 0, 0, 0}, {0, 0, 0, 0}},
	}
	if d := cmp.Diff(wantMatrix, got.Matrix); d != "" {
		t.Errorf("matrix (-want +got):\n%s", d)
	}
	wantPairs := []overview.PairStatus{
		{
			Name: "a", Primary: &overview.InstanceStatus{Instance: ft.Instance{Domain: "a", Host: "h5"}, FaultDomain: "dc2"},
			Secondaries: []overview.InstanceStatus{{Instance: ft.Instance{Domain: "a", Host: "h6"}}}, Status: ft.PairUnknown, Reason: "host h6 has no rack label and none above it",
			Short: &overview.ShortReason{Brief: "h6 has no rack label and none above it", Common: "a host has no rack label and none above it"},
		},
		{
			Name: "m", Primary: &overview.InstanceStatus{Instance: ft.Instance{Domain: "m", Host: "h1"}, FaultDomain: "dc1/p1/r1"},
			Status: ft.PairUnprotected, Reason: "it has no secondary",
		},
		{
			Name: "z", Primary: &overview.InstanceStatus{Instance: ft.Instance{Domain: "z", Host: "h1"}, FaultDomain: "dc1/p1/r1"},
			Secondaries: []overview.InstanceStatus{{Instance: ft.Instance{Domain: "z", Host: "h3"}, FaultDomain: "dc1/p1/r2"}},
			Status:      ft.PairNonCompliant, Reason: "both instances in pod dc1/p1; the pair itself requires separation by pod",
			Short: &overview.ShortReason{
				Brief: "both instances in pod dc1/p1; the pair itself requires separation by pod", Common: "both instances in one pod; the pair itself requires separation by pod", Shared: "dc1/p1",
			},
		},
	}
	if d := cmp.Diff(wantPairs, got.Pairs); d != "" {
		t.Errorf("pairs (-want +got):\n%s", d)
	}
	if d := cmp.Diff(ft.Compliance{Pairs: 3, NonCompliant: 1, Unknown: 1, Unprotected: 1}, got.Summary); d != "" {
		t.Errorf("summary (-want +got):\n%s", d)
	}
	if !got.Settled || got.Leader != nil || got.Version != 1 {
		t.Errorf("offline: settled %v, leader %v, version %d", got.Settled, got.Leader, got.Version)
	}
}

func TestSpread(t *testing.T) {
	host := func(free int64, change func(*ft.Host)) ft.Host {
		h := ft.Host{Capacity: ft.Resources{CPU: 10}, Free: ft.Resources{CPU: free}}
		if change != nil {
			change(&h)
		}
		return h
	}
	tests := []struct {
		name  string
		hosts []ft.Host
		want  float64
	}{
		{"none", nil, 0},
		{"one", []ft.Host{host(3, nil)}, 0},
		{"even", []ft.Host{host(5, nil), host(5, nil), host(5, nil)}, 0},
		{"two to one", []ft.Host{host(4, nil), host(2, nil)}, 1.0 / 3},
		{"all full", []ft.Host{host(0, nil), host(0, nil)}, 0},
		{"closed hosts do not count", []ft.Host{
			host(4, nil), host(2, nil),
			host(9, func(h *ft.Host) { h.Cordoned = true }), host(9, func(h *ft.Host) { h.Draining = true }), host(9, func(h *ft.Host) { h.State = ft.StateDead }),
		}, 1.0 / 3},
		{"shares, not amounts", []ft.Host{host(5, nil), host(10, func(h *ft.Host) { h.Capacity.CPU = 20 })}, 0},
		{"nothing to share", []ft.Host{host(5, nil), host(0, func(h *ft.Host) { h.Capacity.CPU = 0 })}, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for i := range tt.hosts {
				tt.hosts[i].Name = ft.HostID(fmt.Sprint("h", i))
			}
			got := fdmatrix.Spread(tt.hosts, ft.DefaultPolicy().Weights)
			if math.Abs(got-tt.want) > 1e-12 {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func BenchmarkStatus(b *testing.B) {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	const hosts, pairs = 10_000, 200_000
	for h := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("h%05d", h)), Labels: ft.Labels{Rack: fmt.Sprintf("r%03d", h/20)}})
	}
	for p := range pairs {
		s.Pairs = append(s.Pairs, ft.Pair{Name: fmt.Sprintf("vm%06d", p), Primary: &ft.Instance{Host: s.Hosts[p%hosts].Name}, Secondaries: []ft.Instance{{Host: s.Hosts[p*7%hosts].Name}}})
	}
	b.Run("build", func(b *testing.B) {
		for b.Loop() {
			fdmatrix.Build(s)
		}
	})
	b.Run("status", func(b *testing.B) {
		for b.Loop() {
			fdmatrix.Status(s)
		}
	})
}

// Plans take hosts and pairs in natural order, and ftctl status lists them by bytes. Both say the same about each pair.
func TestOrderDoesNotMatter(t *testing.T) {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for _, h := range []string{"h1", "h10", "h2"} {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(h)}) // without a label, each is a rack of its own
	}
	for i, p := range []string{"p1", "p10"} {
		s.Pairs = append(s.Pairs, ft.Pair{Name: p, Primary: &ft.Instance{Domain: p, Host: s.Hosts[1+i].Name}, Secondaries: []ft.Instance{{Domain: p, Host: "h1"}}, Separation: ft.LevelHost})
	}
	s.Policy.Separation = ft.LevelHost
	for _, name := range []string{"r10", "r2"} {
		s.Rules = append(s.Rules, ft.Rule{Name: name, Type: ft.RuleAffinity, Members: []string{"p1", "p10"}, Scope: ft.ScopePrimary, Level: ft.LevelRack})
	}
	says := func(s ft.Snapshot) map[string]string {
		table, out := fdmatrix.Build(s), map[string]string{}
		for p, row := range table.Rows {
			out[s.Pairs[p].Name] = fmt.Sprint(row.Status, " ", table.Why(p))
		}
		return out
	}
	got := says(s.Sorted())
	if d := cmp.Diff(says(s.Natural()), got); d != "" {
		t.Errorf("(-natural +bytes):\n%s", d)
	}
	if !strings.Contains(fmt.Sprint(got), "rule r2 is broken: its primary on h10") {
		t.Errorf("got %v", got)
	}
}
