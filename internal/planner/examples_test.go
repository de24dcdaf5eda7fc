package planner_test

import (
	gocmp "cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/planner"
)

func example(t *testing.T, name string) ft.Snapshot {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", "examples", name))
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

// TestWorkedExamples checks the worked examples of the patent, one iteration at a time: the list that is
// added ([0056], [0069]; [0107], [0116]), the matrix (Fig. 4, 420 to 440; Fig. 8 and 9) and the order of
// availability (Fig. 8, 830; Fig. 9, 920 and 940).
func TestWorkedExamples(t *testing.T) {
	type iteration struct {
		list   []string
		matrix [][]int
		most   string // hosts by availability, highest first, as far as the patent gives it
	}
	tests := []struct {
		file     string
		approach ft.Approach
		before   [][]int
		most     string
		want     []iteration
		fewest   int
		goal     string
	}{
		{
			file: "swap.json", approach: ft.ApproachSwap, before: [][]int{{1, 1, 0}, {0, 1, 1}, {1, 0, 1}},
			want: []iteration{
				{list: []string{"vm-1s host-b -> host-c", "vm-5s host-c -> host-b"}, matrix: [][]int{{0, 2, 0}, {1, 0, 1}, {1, 0, 1}}},
				{list: []string{"vm-6s host-e -> host-d", "vm-2s host-d -> host-e"}, matrix: [][]int{{0, 1, 1}, {1, 0, 1}, {1, 1, 0}}},
			},
			fewest: 3, goal: "goal load-keeping",
		},
		{
			file: "move.json", approach: ft.ApproachMove, before: [][]int{{1, 1, 0}, {1, 0, 1}, {1, 0, 1}}, most: "d b c e f a",
			want: []iteration{
				{list: []string{"vm-1s host-b -> host-d"}, matrix: [][]int{{0, 2, 0}, {1, 0, 1}, {1, 0, 1}}, most: "b d c e f a"},
				{list: []string{"vm-6s host-e -> host-b"}, matrix: [][]int{{0, 2, 0}, {1, 0, 1}, {2, 0, 0}}, most: "e"},
			},
			fewest: 2, goal: "goal load-levelling",
		},
	}
	for _, tt := range tests {
		t.Run(tt.file, func(t *testing.T) {
			s := example(t, tt.file)
			o := planner.Options{Approach: tt.approach}
			plan, err := planner.Plan(s, o)
			if err != nil {
				t.Fatal(err)
			}
			checkPlan(t, s, o, plan)
			if d := cmp.Diff(tt.before, plan.Matrix.Before); d != "" {
				t.Errorf("matrix at the start (-want +got):\n%s", d)
			}
			availability(t, s, tt.most)
			if len(plan.Steps) != len(tt.want) || len(plan.Unresolved) > 0 {
				t.Fatalf("got %d iterations and %v unresolved, want %d and none", len(plan.Steps), plan.Unresolved, len(tt.want))
			}
			part := plan
			part.Moves = nil
			for i, want := range tt.want {
				var list []string
				for _, id := range plan.Steps[i].Moves {
					list = append(list, plan.Moves[id-1].String())
					part.Moves = append(part.Moves, plan.Moves[id-1])
				}
				if d := cmp.Diff(want.list, list); d != "" {
					t.Errorf("list of iteration %d (-want +got):\n%s", i+1, d)
				}
				if d := cmp.Diff(want.matrix, plan.Steps[i].Matrix); d != "" {
					t.Errorf("matrix after iteration %d (-want +got):\n%s", i+1, d)
				}
				availability(t, planner.Apply(s, part), want.most)
			}
			// Fewer migrations are enough: either three secondaries rotate, or each moves once.
			for _, a := range []ft.Approach{ft.ApproachAuto, ft.ApproachOptimal} {
				o := planner.Options{Approach: a}
				best, err := planner.Plan(s, o)
				if err != nil {
					t.Fatal(err)
				}
				checkPlan(t, s, o, best)
				if len(best.Moves) != tt.fewest || len(best.Unresolved) > 0 || best.Approach != ft.ApproachOptimal {
					t.Errorf("%v: got %d moves by %v, want %d: %v", a, len(best.Moves), best.Approach, tt.fewest, best.Moves)
				}
				if goal, _, _ := strings.Cut(best.Reason, ":"); a == ft.ApproachAuto && goal != tt.goal {
					t.Errorf("auto chose %q, want %s", best.Reason, tt.goal)
				}
			}
		})
	}
}

func availability(t *testing.T, s ft.Snapshot, want string) {
	t.Helper()
	hosts := slices.Clone(s.Hosts)
	slices.SortFunc(hosts, func(a, b ft.Host) int {
		return gocmp.Or(gocmp.Compare(s.Policy.Weights.RA(b.Free), s.Policy.Weights.RA(a.Free)), gocmp.Compare(a.Name, b.Name))
	})
	var got []string
	for _, h := range hosts {
		got = append(got, strings.TrimPrefix(string(h.Name), "host-"))
	}
	if !strings.HasPrefix(strings.Join(got, " "), want) {
		t.Errorf("availability: got %v, want %s", got, want)
	}
}

func TestPlanID(t *testing.T) {
	s := example(t, "swap.json")
	plan := func(s ft.Snapshot, a ft.Approach) ft.Plan {
		p, err := planner.Plan(s, planner.Options{Approach: a})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	swap := plan(s, ft.ApproachSwap)
	if swap.Snapshot != s.Fingerprint() {
		t.Errorf("got snapshot %s, want %s", swap.Snapshot, s.Fingerprint())
	}
	if again := plan(s, ft.ApproachSwap); again.ID != swap.ID {
		t.Errorf("the same plan has the ids %s and %s", swap.ID, again.ID)
	}
	if move := plan(s, ft.ApproachMove); move.ID == swap.ID {
		t.Errorf("swap and move have the id %s", swap.ID)
	}
	other := s
	other.Policy.Limits.Cluster++
	if changed := plan(other, ft.ApproachSwap); changed.ID == swap.ID {
		t.Errorf("another snapshot has the id %s", swap.ID)
	}
}

func TestPlanRefuses(t *testing.T) {
	s := example(t, "swap.json")
	s.Hosts[0].Free.CPU = 41
	_, err := planner.Plan(s, planner.Options{})
	if fault, ok := errors.AsType[*ft.SnapshotError](err); !ok || fault.Path != "hosts[0].free.cpu" {
		t.Errorf("free above capacity: got %v, want a fault of hosts[0].free.cpu", err)
	}
}

// large returns a loose cluster in which every fifth pair is non-compliant.
func large(hosts, pairs int) ft.Snapshot {
	rnd := rand.New(rand.NewPCG(1, 2))
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for h := range hosts {
		free := ft.Resources{CPU: 15 + rnd.Int64N(5), MemoryMiB: 32768, DiskGiB: 1000, NICMbps: 4000}
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(fmt.Sprintf("h%05d", h)), Labels: ft.Labels{Rack: fmt.Sprintf("r%03d", h/10)},
			Capacity: ft.Resources{CPU: 200, MemoryMiB: 1 << 20, DiskGiB: 10000, NICMbps: 40000}, Free: free,
		})
	}
	for p := range pairs {
		name := fmt.Sprintf("vm%06d", p)
		a, b := rnd.IntN(hosts), rnd.IntN(hosts)
		if p%5 == 0 {
			b = a/10*10 + (a+1+rnd.IntN(9))%10
		}
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Demand: ft.Resources{CPU: 1 + rnd.Int64N(4), MemoryMiB: 2048, DiskGiB: 40, NICMbps: 100},
			Primary: &ft.Instance{Domain: name + "p", Host: s.Hosts[a].Name}, Secondaries: []ft.Instance{{Domain: name + "s", Host: s.Hosts[b].Name}},
		})
	}
	return s
}

// The steps of a large plan stay small but still contain every move.
func TestStepsAreBounded(t *testing.T) {
	s := large(1000, 5000)
	plan, err := planner.Plan(s, planner.Options{Approach: ft.ApproachMove})
	if err != nil {
		t.Fatal(err)
	}
	cells, moves := 0, 0
	for _, step := range plan.Steps {
		cells += len(step.Matrix) * len(step.Matrix)
		moves += len(step.Moves)
	}
	if moves != len(plan.Moves) || moves < 900 || cells > 1<<18 {
		t.Errorf("steps hold %d of %d moves and %d cells", moves, len(plan.Moves), cells)
	}
	if d := cmp.Diff(plan.Matrix.After, plan.Steps[len(plan.Steps)-1].Matrix); d != "" {
		t.Errorf("the last step is not the end:\n%s", d)
	}
}

func BenchmarkPlan(b *testing.B) {
	for _, hosts := range []int{100, 1000} {
		s := large(hosts, 20*hosts)
		for _, a := range []ft.Approach{ft.ApproachSwap, ft.ApproachMove, ft.ApproachAuto} {
			b.Run(fmt.Sprintf("%v/hosts=%d", a, hosts), func(b *testing.B) {
				for b.Loop() {
					plan, err := planner.Plan(s, planner.Options{Approach: a})
					if err != nil {
						b.Fatal(err)
					}
					b.ReportMetric(float64(len(plan.Moves)), "moves")
					b.ReportMetric(float64(plan.Compliance.After.NonCompliant), "left")
				}
			})
		}
	}
}
