package ctl

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

func TestNaturalOrder(t *testing.T) {
	want := strings.Fields("a a1b2 a1b10 dc1/r2 dc1/r10 dc2/r1 fd fd-1 fd02 fd2 fd10 fd18446744073709551616 fd18446744073709551617 host vm-9a vm-10")
	got := slices.Clone(want)
	slices.Sort(got)
	if slices.Equal(want, got) {
		t.Fatal("the order of bytes would do")
	}
	if d := cmp.Diff(want, phrase.InOrder(got)); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// All lists of names for people are in natural order; JSON is sorted by bytes.
func TestTextIsInNaturalOrder(t *testing.T) {
	s := numbered(12, 12, 24)
	for _, command := range []string{"status -o wide", "hosts", "pairs", "matrix", "rebalance --dry-run", "drill --all", "drill rack=r2", "explain vm-1"} {
		t.Run(command, func(t *testing.T) {
			got := offlineOn(t, s, command)
			var seen []string // the first words of the lines whose name has a number
			for line := range strings.Lines(got) {
				word, _, _ := strings.Cut(strings.TrimPrefix(line, "rack="), " ")
				if f := strings.Fields(line); command == "explain vm-1" {
					if len(f) < 2 || f[0] != "-" {
						continue // sorted by rank
					}
					word = f[1]
				}
				for _, kind := range []string{"host-", "vm-", "r"} {
					if n, ok := strings.CutPrefix(word, kind); ok && n != "" && strings.Trim(n, "0123456789") == "" {
						seen = append(seen, word)
					}
				}
			}
			if len(seen) == 0 && command != "rebalance --dry-run" {
				t.Fatalf("nothing to look at in\n%s", got)
			}
			if d := cmp.Diff(phrase.InOrder(seen), seen); d != "" {
				t.Errorf("(-natural +got):\n%s\n%s", d, got)
			}
		})
	}
	if got := offlineOn(t, s, "hosts -o json"); strings.Index(got, `"host-10"`) > strings.Index(got, `"host-2"`) {
		t.Error("the order of JSON has changed")
	}
}

// The lists of a cluster are, too: groups, what a plan does for them, alarms and voters.
func TestClusterTextIsInNaturalOrder(t *testing.T) {
	c := &fake{VoterHosts: []ft.HostID{"it-10", "it-2"}}
	for _, n := range []string{"10", "2"} {
		c.Reported.Groups = append(c.Reported.Groups, overview.GroupStatus{Name: "it-" + n, Members: []overview.GroupMemberStatus{{InstanceStatus: overview.InstanceStatus{Instance: ft.Instance{Domain: "web-10"}}}, {InstanceStatus: overview.InstanceStatus{Instance: ft.Instance{Domain: "web-2"}}}}, Losses: []overview.GroupLoss{{Domain: "r10"}, {Domain: "r2"}}})
		c.Proposal.Groups = append(c.Proposal.Groups, ft.GroupOutcome{Name: "it-" + n, After: ft.PairNonCompliant})
		c.Reported.Alarms = append(c.Reported.Alarms, ft.Alarm{Code: "silent", Host: ft.HostID("it-" + n), Text: "it-" + n + " is away"})
	}
	for _, command := range []string{"group list", "group show it-2", "rebalance --dry-run", "status", "check", "voters"} {
		got := ftctl(t.Context(), c, strings.Fields(command)...).stdout
		for _, names := range [][2]string{{"it-2", "it-10"}, {"web-2", "web-10"}, {"r2", "r10"}} {
			if first, second := strings.Index(got, names[0]), strings.Index(got, names[1]); first > second && second >= 0 {
				t.Errorf("%s: %s after %s:\n%s", command, names[0], names[1], got)
			}
		}
		if command != "group show it-2" && !strings.Contains(got, "it-10") {
			t.Errorf("%s names nothing:\n%s", command, got)
		}
	}
}

// offlineOn runs a command on a snapshot, and returns its output.
func offlineOn(t *testing.T, s ft.Snapshot, command string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "cluster.json")
	if err := os.WriteFile(file, s.Canonical(), 0o600); err != nil {
		t.Fatal(err)
	}
	got := ftctl(t.Context(), nil, append(strings.Fields(command), "--from-dump", file)...)
	if got.code != 0 {
		t.Fatalf("exit %d: %s", got.code, got.stderr)
	}
	return got.stdout
}

// numbered returns a cluster with consecutive hosts in racks. Five of six pairs are in different racks.
func numbered(hosts, racks, pairs int) ft.Snapshot {
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	need := ft.Resources{CPU: 2, MemoryMiB: 8192, DiskGiB: 40, NICMbps: 100}
	capacity := ft.Resources{CPU: 64, MemoryMiB: 512 << 10, DiskGiB: 4000, NICMbps: 25000}
	for h := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(fmt.Sprintf("host-%d", h+1)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", h*racks/hosts+1)},
			Capacity: capacity, Free: capacity,
		})
	}
	for p := range pairs {
		primary := p * 7 % hosts
		secondary := (primary + hosts/racks + p%5) % hosts
		if p%6 == 0 {
			secondary = primary ^ 1 // the next host, in the same rack if a rack has two hosts or more
		}
		for _, h := range []int{primary, secondary} {
			f := &s.Hosts[h].Free
			*f = f.Sub(need)
		}
		name := fmt.Sprintf("vm-%d", p+1)
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Demand: need,
			Primary:     &ft.Instance{Domain: name + "p", Host: s.Hosts[primary].Name},
			Secondaries: []ft.Instance{{Domain: name + "s", Host: s.Hosts[secondary].Name}},
		})
	}
	return s
}
