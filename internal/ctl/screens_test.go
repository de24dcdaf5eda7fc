package ctl

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

var rewrite = flag.Bool("rewrite", false, "renew the expected screens in testdata/screens")

// screenLines is how many lines of each output are kept in a file.
const screenLines = 60

// The output for clusters of three sizes, on terminals of two widths. After a change, read the files and the diff of
// -rewrite. Only names may be too wide.
func TestScreens(t *testing.T) {
	for _, size := range []struct{ hosts, racks, pairs int }{{6, 3, 6}, {60, 12, 150}, {1000, 40, 4000}} {
		c := inWork(t, size.hosts, size.racks, size.pairs)
		for _, columns := range []int{80, 120} {
			name := fmt.Sprintf("%d-hosts-%d-columns.txt", size.hosts, columns)
			t.Run(name, func(t *testing.T) {
				var got strings.Builder
				for _, command := range []string{"status", "hosts", "matrix", "plan show", "plan show " + c.Ledger.Plans[0].Plan.ID, "drill rack=r1", "protect --all --dry-run"} {
					shot(t, &got, c, columns, command)
				}
				file := filepath.Join("testdata", "screens", name)
				if *rewrite {
					if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
						t.Fatal(err)
					}
				}
				want, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				if d := cmp.Diff(string(want), got.String()); d != "" {
					t.Errorf("(-want +got; -rewrite renews it):\n%s", d)
				}
			})
		}
	}
}

// shot adds a command and its output, and checks that each line fits.
func shot(t *testing.T, to *strings.Builder, c Cluster, columns int, command string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := runWithLeader(t.Context(), Options{
		Args: strings.Fields(command), Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr,
		Getenv:  func(name string) string { return map[string]string{"COLUMNS": fmt.Sprint(columns)}[name] },
		Connect: func(Target) (Cluster, error) { return c, nil },
	})
	if code != 0 {
		t.Fatalf("%s: exit %d: %s", command, code, &stderr)
	}
	lines := strings.SplitAfter(strings.TrimSuffix(stdout.String(), "\n"), "\n")
	for _, line := range lines {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > columns {
			t.Errorf("%s: %d columns: %s", command, n, line)
		}
	}
	fmt.Fprintf(to, "$ ftctl %s\n", command)
	if n := len(lines) - screenLines; n > 1 {
		lines = append(lines[:screenLines:screenLines], fmt.Sprintf("[%d more lines]", n))
	}
	fmt.Fprintf(to, "%s\n\n", strings.Join(lines, ""))
}

// inWork returns a cluster that has a host of each kind, and a running plan.
func inWork(t *testing.T, hosts, racks, pairs int) *fake {
	t.Helper()
	s := numbered(hosts, racks, pairs)
	s.Hosts[2].Draining = true
	if hosts > 6 {
		s.Hosts[10].State, s.Hosts[11].Cordoned = ft.StateDead, true
	}
	plan, err := planner.Plan(s, planner.Options{Approach: ft.ApproachAuto})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 1, 5, 14, 30, 0, 0, time.Local)
	run := ft.Run{Plan: plan, By: "ann@host-1", Started: now, Outcome: ft.RunRunning}
	for i, m := range plan.Moves {
		r := ft.MoveRun{Move: m.ID}
		switch {
		case i < len(plan.Moves)/3:
			r.Phase, r.Attempt = ft.MoveDone, 1
		case i == len(plan.Moves)/3:
			r.Phase, r.Attempt, r.Code, r.Detail = ft.MoveFailed, 3, "no-room", string(m.To)+" lacks 12 GiB of memory: a guest that is in no pair was started there"
		case i < len(plan.Moves)/3+3:
			r.Phase, r.Attempt = ft.MoveIntent, 1
		}
		run.Moves = append(run.Moves, r)
	}
	leader := ft.HostID("host-1")
	c := &fake{Reported: fdmatrix.Status(s), Protecting: wire.Protecting{Kind: ft.MechanismMirror}, Current: wire.RunView{Run: run}}
	c.Reported.Leader, c.Reported.Term, c.Reported.ViewAgeS = &leader, 4, 1.2
	c.Reported.CountInstances()
	sum := run.Summary()
	c.Reported.Run = &sum
	drained := ft.AuditInfo{By: "ann@host-1", At: now, Reason: "new power supply"}
	c.Reported.Controls = &ft.Controls{Drains: []ft.Control{{Target: "host-3", AuditInfo: drained}}}
	c.Ledger.Plans = []ft.StoredPlan{{Plan: plan, Stored: drained}}
	c.Ledger.Plans[0].Plan.ID = "p-1"
	c.Layout, c.OnProtectAll = s, func(wire.ProtectAllRequest) wire.ProtectAll { return unpaired(c.Reported.Hosts) }
	c.Reported.Failover = &overview.FailoverTerms{Mode: "confirm", LostAfterS: 4.9, PromoteAfterS: 20, Voters: []ft.HostID{"host-1", "host-2", "host-3"}}
	for i := range c.Reported.Hosts {
		c.Reported.Hosts[i].Others = new(2)
	}
	c.Reported = agenttest.WithGuestList(c.Reported) // once, rather than for each request
	return c
}

// unpaired returns two unpaired guests on each host. Some of them cannot have a copy.
func unpaired(hosts []overview.HostStatus) (all wire.ProtectAll) {
	for i, h := range hosts {
		to := hosts[(i+len(hosts)/2)%len(hosts)]
		g := wire.Protectable{Guest: "db-" + string(h.Name), Host: h.Name, Domain: h.FaultDomain, Kind: ft.MechanismMirror, To: to.Name, ToDomain: to.FaultDomain, MemoryMiB: 16 << 10, DiskGiB: 200}
		all.Guests = append(all.Guests, g)
		g.Guest, g.MemoryMiB, g.DiskGiB = "web-"+string(h.Name), 2<<10, 10
		switch i % 7 {
		case 1:
			g.State, g.To, g.Why = wire.Ineligible, "", "its disk vda has an I/O thread, which ends a guest whose disk is mirrored"
		case 3:
			g.State, g.To, g.Why = wire.EligibilityOff, "", "it is shut-off"
		}
		all.Guests = append(all.Guests, g)
	}
	return all
}

// Every output fits the terminal. Names are never broken, so that they can be copied; long ones need more than 80
// columns.
func TestAnswersFit(t *testing.T) {
	short, long := numbered(60, 12, 150), numbered(60, 12, 150)
	full := func(h *ft.Instance) { h.Host = "compute-" + h.Host + ".dc1.example.net" }
	for i := range long.Hosts {
		h := &long.Hosts[i]
		h.Name = "compute-" + h.Name + ".dc1.example.net"
		h.Labels.Datacenter, h.Labels.Pod = "dc1", fmt.Sprintf("pod-%d", i/20+1)
	}
	for i := range long.Pairs {
		full(long.Pairs[i].Primary)
		full(long.Pairs[i].FirstSecondary())
	}
	for columns, s := range map[int]ft.Snapshot{80: short, 100: long} {
		s.Hosts[10].State, s.Hosts[11].Cordoned, s.Hosts[2].Draining = ft.StateDead, true, true
		file := filepath.Join(t.TempDir(), "cluster.json")
		if err := os.WriteFile(file, s.Canonical(), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, command := range []string{
			"status", "hosts", "pairs", "matrix", "rebalance --dry-run", "rebalance --dry-run --approach move", "explain vm-1", "explain vm-11",
			"drill --all", "drill rack=r1", "drill host=" + string(s.Hosts[0].Name), "place --cpu 2 --memory 8GiB", "place --cpu 2 --memory 8TiB",
		} {
			t.Run(fmt.Sprint(columns, " columns/", command), func(t *testing.T) {
				shot(t, new(strings.Builder), nil, columns, command+" --from-dump "+file)
			})
		}
	}
}
