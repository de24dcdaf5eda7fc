package planner_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/planner"
)

// guestsOfSizes is guestsOnRacks with one failure reserved for, and with the memory of the hosts and of each guest in MiB.
func guestsOfSizes(hostMiB, guestMiB []int64, placements ...string) ft.Snapshot {
	s := guestsOnRacks(ft.ReserveOneFailure, make([]int64, len(hostMiB)), placements...)
	for h := range s.Hosts {
		s.Hosts[h].Capacity.MemoryMiB = hostMiB[h]
	}
	for p := range s.Pairs {
		s.Pairs[p].Demand.MemoryMiB = guestMiB[p]
		own := &s.Hosts[placements[p][0]-'a']
		own.Used = own.Used.Add(s.Pairs[p].Demand.Compute())
	}
	return s
}

// fullRacks returns three hosts that are 60 % full, with guests of four sizes on each. replicas names the host of each replica.
func fullRacks(replicas string) ft.Snapshot {
	var placements []string
	for p, h := range replicas {
		placements = append(placements, string("abc"[p/4])+string(h))
	}
	return guestsOfSizes([]int64{3584, 3584, 3584}, slices.Repeat([]int64{768, 640, 512, 224}, 3), placements...)
}

// stuckReplicas is a placement for fullRacks in which no single move or exchange helps. The two largest replicas from host c
// leave 32 MiB on host b, which is less than any further replica occupies.
const stuckReplicas = "cccc" + "acac" + "bbaa"

func shortGuests(s ft.Snapshot) (names []string) {
	for _, x := range reserve.Of(s).Shortages() {
		names = append(names, x.Pair)
	}
	return names
}

// checkedRepair plans a rebalance, checks what every repair guarantees, and returns the plan and the guests that stay short.
func checkedRepair(t *testing.T, s ft.Snapshot) (ft.Plan, []string) {
	t.Helper()
	plan, _, _ := plannedWithReserve(t, s, planner.Options{})
	fail := func(problem string) {
		t.Helper()
		t.Fatalf("%s: %v for\n%s", problem, plan.Moves, s.Canonical())
	}
	if again, _, _ := plannedWithReserve(t, s, planner.Options{}); bytesOf(again) != bytesOf(plan) {
		fail("the same snapshot gives another plan")
	}
	now := s
	for _, m := range plan.Moves {
		pair := ft.PairByName(now.Pairs, m.Pair)
		if pair.Pinned || m.From != pair.FirstSecondary().Host {
			fail("a move takes the wrong replica")
		}
		if m.To == "" || m.To == pair.Primary.Host {
			fail("a move costs a guest its redundancy")
		}
		if now.Hosts[m.To[0]-'a'].Free.DiskGiB < pair.Demand.DiskGiB {
			fail("a move overfills a disk")
		}
		now = planner.Apply(now, ft.Plan{Moves: []ft.Move{m}})
	}
	before, after := shortGuests(s), shortGuests(now)
	if slices.ContainsFunc(after, func(name string) bool { return !slices.Contains(before, name) }) {
		fail("a protected guest stays degraded")
	}
	if next, _, _ := plannedWithReserve(t, now, planner.Options{}); len(next.Moves) > 0 {
		fail("the next plan is not empty")
	}
	return plan, after
}

// fewestRepairMoves examines every placement of the replicas, for hosts in a rack each. It returns the fewest moves after which
// all guests could start, or -1. It ignores disks, and shares no code with the planner or the package reserve.
func fewestRepairMoves(s ft.Snapshot) int {
	var spare [8]int64
	var starting [8][8]int64 // by the hosts of the replica and of the guest
	for h := range s.Hosts {
		spare[h] = s.Hosts[h].Capacity.MemoryMiB
	}
	for _, p := range s.Pairs {
		spare[p.Primary.Host[0]-'a'] -= p.Demand.MemoryMiB
	}
	fewest := -1
	var place func(i, moves int)
	place = func(i, moves int) {
		if fewest >= 0 && moves >= fewest {
			return
		}
		if i == len(s.Pairs) {
			fewest = moves
			return
		}
		p := &s.Pairs[i]
		own, current := int(p.Primary.Host[0]-'a'), int(p.FirstSecondary().Host[0]-'a')
		for h := range s.Hosts {
			if h == own || p.Pinned && h != current {
				continue
			}
			spare[h] -= 64
			starting[h][own] += p.Demand.MemoryMiB - 64
			switch {
			case slices.Max(starting[h][:]) > spare[h]:
			case h == current:
				place(i+1, moves)
			default:
				place(i+1, moves+1)
			}
			spare[h] += 64
			starting[h][own] -= p.Demand.MemoryMiB - 64
		}
	}
	place(0, 0)
	return fewest
}

// tightCluster returns a cluster whose hosts have at most slackMiB more memory than some placement of the replicas needs. The
// replicas are then placed again at random.
func tightCluster(rnd *rand.Rand, hosts, guests int, slackMiB int64) ft.Snapshot {
	var sizes []int64
	var placements []string
	otherThan := func(h int) rune { return rune('a' + (h+1+rnd.IntN(hosts-1))%hosts) }
	for p := range guests {
		sizes = append(sizes, 32*(4+rnd.Int64N(28)))
		placements = append(placements, string([]rune{rune('a' + p%hosts), otherThan(p % hosts)}))
	}
	s := guestsOfSizes(make([]int64, hosts), sizes, placements...)
	for h, host := range reserve.Of(s).Hosts {
		s.Hosts[h].Capacity.MemoryMiB = rnd.Int64N(slackMiB) - host.Usage().Free.MemoryMiB
	}
	for p := range placements {
		placements[p] = placements[p][:1] + string(otherThan(p%hosts))
	}
	var memory []int64
	for _, h := range s.Hosts {
		memory = append(memory, h.Capacity.MemoryMiB)
	}
	return guestsOfSizes(memory, sizes, placements...)
}

func TestRepairLeavesALocalMinimum(t *testing.T) {
	s := fullRacks(stuckReplicas)
	if got := shortGuests(s); len(got) != 2 {
		t.Fatalf("got the short guests %v before the plan, want two", got)
	}
	plan, short := checkedRepair(t, s)
	if want := fewestRepairMoves(s); len(short) > 0 || len(plan.Unresolved) > 0 || len(plan.Moves) != want {
		t.Errorf("got %v and the short guests %v, want a complete repair with %d moves", plan.Moves, short, want)
	}
}

// After a drain of host b and the return of its guests, the replicas of the other guests are all on hosts a and c.
func TestRepairAfterAFailback(t *testing.T) {
	for i := range 16 {
		own := strings.NewReplacer("0", "a", "1", "c").Replace(fmt.Sprintf("%04b", i))
		s := fullRacks("cccc" + own + "aaaa")
		plan, short := checkedRepair(t, s)
		if want := fewestRepairMoves(s); len(short) > 0 || len(plan.Moves) != want {
			t.Errorf("replicas of b on %s: got %v and the short guests %v, want a complete repair with %d moves", own, plan.Moves, short, want)
		}
	}
}

func TestRepairMatchesBruteForce(t *testing.T) {
	tier.Check(t)
	rnd := rand.New(rand.NewPCG(1, 1))
	var possible, complete, shortest int
	for range 600 {
		shape := [][2]int{{3, 9}, {3, 12}, {3, 15}, {4, 8}, {4, 12}, {5, 10}}[rnd.IntN(6)]
		s := tightCluster(rnd, shape[0], shape[1], 128)
		s.Pairs[0].Pinned = rnd.IntN(4) == 0
		s.Pairs[1].Priority = rnd.IntN(2)
		fewest := fewestRepairMoves(s)
		plan, short := checkedRepair(t, s)
		if fewest <= 0 {
			continue
		}
		possible++
		if len(short) == 0 {
			complete++
		}
		if len(short) == 0 && len(plan.Moves) == fewest {
			shortest++
		}
	}
	t.Logf("%d clusters can be repaired; the plan does so for %d, and with the fewest moves for %d", possible, complete, shortest)
	if possible < 500 || shortest < possible {
		t.Error("want at least 500 clusters, and the shortest repair for all of them")
	}
}

func TestRepairRespectsFullDisks(t *testing.T) {
	rnd := rand.New(rand.NewPCG(2, 1))
	for range 200 {
		s := tightCluster(rnd, 3+rnd.IntN(2), 10, 256)
		for h := range s.Hosts {
			s.Hosts[h].Free.DiskGiB = 10 * rnd.Int64N(3)
		}
		checkedRepair(t, s)
	}
}

func TestRepairSkipsAHopelessHost(t *testing.T) {
	s := fullRacks(stuckReplicas)
	other := guestsOfSizes([]int64{0, 0, 0, 8192, 1024}, []int64{8192}, "de")
	other.Pairs[0].Name = "large"
	s.Hosts = append(s.Hosts, other.Hosts[3:]...)
	s.Pairs = append(s.Pairs, other.Pairs...)
	s.Hosts[4].Cordoned = true
	plan, short := checkedRepair(t, s)
	if !slices.Equal(short, []string{"large"}) || !strings.HasPrefix(plan.Unresolved[0].Remedy, "the search found no moves") {
		t.Errorf("got the short guests %v and the problems %v, want only the large guest", short, plan.Unresolved)
	}
}

func TestExplainAgreesWithTheFreeMemoryOfHosts(t *testing.T) {
	for _, guest := range []string{"vm2", "vm3"} {
		e, err := planner.Explain(fullRacks(stuckReplicas), guest, planner.Options{})
		if err != nil {
			t.Fatal(err)
		}
		b := e.Hosts[slices.IndexFunc(e.Hosts, func(c planner.Candidate) bool { return c.Host == "b" })]
		const want = "memory 32 MiB short: needs 64 MiB more reserve, 32 MiB free"
		if b.Why != want || b.Free.MemoryMiB != 32 {
			t.Errorf("%s: got %q and %d MiB free, want %q", guest, b.Why, b.Free.MemoryMiB, want)
		}
	}
}

// BenchmarkPlanningRepair measures how often a rebalance repairs a cluster that is too large for brute force. A repair always exists.
func BenchmarkPlanningRepair(b *testing.B) {
	for _, shape := range [][2]int{{3, 30}, {5, 40}, {8, 64}} {
		b.Run(fmt.Sprintf("hosts=%d/guests=%d", shape[0], shape[1]), func(b *testing.B) {
			const clusters = 50
			for b.Loop() {
				rnd, repaired := rand.New(rand.NewPCG(3, 1)), 0
				for range clusters {
					plan, err := planner.Plan(tightCluster(rnd, shape[0], shape[1], 64), planner.Options{})
					if err != nil {
						b.Fatal(err)
					}
					if len(plan.Unresolved) == 0 {
						repaired++
					}
				}
				b.ReportMetric(float64(100*repaired)/clusters, "repaired-%")
			}
		})
	}
}
