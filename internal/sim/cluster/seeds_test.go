package cluster

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"

	"ftagent/internal/base/tier"
)

var (
	seeds  = flag.Int("seeds", 60, "how many seeds TestSeeds runs")
	from   = flag.Uint64("from", 1, "the first of them")
	hard   = flag.Bool("hard", false, "concentrate on the faults of COLO and mirrored pairs")
	wrong  = flag.Bool("wrong-clocks", false, "let all clocks run at wrong rates until the faults end")
	flawed = flag.Bool("half-broken", false, "add hosts whose ports or disks are half broken")
	sets   = flag.Bool("sets", false, "give mirrored guests one to three replicas")
	table  = flag.Bool("table", false, "print the figures of TestSeeds")
)

// runAll runs seeds on all processors, one simulator on each.
func runAll(n int, first uint64, o Options, each func(Result)) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	next := make(chan uint64)
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed := range next {
				o := o
				o.Seed = seed
				r := Run(o)
				mu.Lock()
				each(r)
				mu.Unlock()
			}
		})
	}
	for i := range n {
		next <- first + uint64(i)
	}
	close(next)
	wg.Wait()
}

// TestSeeds runs random clusters with random faults.
func TestSeeds(t *testing.T) {
	tier.Check(t)
	var all Figures
	bad := 0
	runAll(*seeds, *from, options(), func(r Result) {
		all.Add(r.Figures)
		if r.Violation != nil {
			bad++
			if bad <= 3 {
				t.Errorf("%s", explain(r.Violation))
			} else {
				t.Errorf("%v", r.Violation)
			}
		}
	})
	if *seeds >= 60 && !*hard {
		reaches(t, all, countSwitched, countBackup, countRestored, countJoined)
	}
	if *seeds >= 200 && *sets {
		reaches(t, all, countLostTwo, countCommitted, countNext, countWaitedForRepair)
	}
	if *seeds >= 1000 && !*hard && !*wrong && !*sets {
		for _, verb := range virshVerbs {
			reaches(t, all, countVirsh+verb)
		}
		reaches(t, all, countStayed, twoFaultsIn+opSwitch.name, countCrashed, countRestarted, countShutDown, countCycled, countOwnDisk)
		reaches(t, all, countPromised, countTorn, countNoted, countChanged, countFound, countEqual, countWaited, countFreed)
		reaches(t, all, countSuspended, countResumed, countGivenUp, countStartedLate, countUnheard, twoFaultsIn+opSuspend.name, twoFaultsIn+opPromote.name, twoFaultsIn+opDrill.name)
	}
	checkExcuses(t, options(), all)
	if *table {
		all.Table(os.Stdout)
		fmt.Printf("\nviolations %d\n", bad)
	}
}

// TestHardSeeds runs a few seeds of -hard.
func TestHardSeeds(t *testing.T) {
	tier.Check(t)
	var all Figures
	runAll(20, 1, hardRuns, func(r Result) {
		all.Add(r.Figures)
		if v := r.Violation; v != nil {
			t.Errorf("%v\nreplay: go test ./internal/sim/cluster -run 'TestSeeds$' -hard -seeds 1 -from %d", v, v.Seed)
		}
	})
	checkExcuses(t, hardRuns, all)
}

// TestHalfBrokenSeeds runs a few seeds of -hard -half-broken.
func TestHalfBrokenSeeds(t *testing.T) {
	tier.Long(t)
	o := Options{Mutants: Mutants{Nothing: true, Mirrored: true}, HalfBroken: true}
	runAll(10, 1, o, func(r Result) {
		if v := r.Violation; v != nil {
			t.Errorf("%v\nreplay: go test ./internal/sim/cluster -run 'TestSeeds$' -hard -half-broken -seeds 1 -from %d", v, v.Seed)
		}
	})
}

// reaches fails the test if no run has reached one of the counted situations, because passing would then prove nothing about
// it.
func reaches(t *testing.T, all Figures, counts ...string) {
	t.Helper()
	for _, what := range counts {
		if all.Faults[what] == 0 {
			t.Errorf("%d runs have never reached %q", all.Seeds, what)
		}
	}
}

// options returns the options that the flags ask for.
func options() (o Options) {
	o.Mutants.Nothing, o.Mutants.Mirrored, o.WrongClocks, o.HalfBroken, o.Sets = *hard, *hard, *wrong, *flawed, *sets
	return o
}

// explain runs a seed again with its trace.
func explain(v *Violation) string {
	o := options()
	o.Seed, o.Trace = v.Seed, true
	r := Run(o)
	return fmt.Sprintf("%v\nreplay: go test ./internal/sim/cluster -run TestSeeds -hard=%v -wrong-clocks=%v -half-broken=%v -sets=%v -seeds 1 -from %d\n%s", v, *hard, *wrong, *flawed, *sets, v.Seed, strings.Join(r.Trace, "\n"))
}

// TestKept runs the seeds that once found a bug.
func TestKept(t *testing.T) {
	tier.Long(t)
	text, err := os.ReadFile("testdata/seeds.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var seed uint64
		if n, _ := fmt.Sscan(line, &seed); n != 1 || strings.HasPrefix(line, "#") {
			continue
		}
		if r := Run(Options{Seed: seed}); r.Violation != nil {
			t.Errorf("%sshows it again, or something else: %s", line, explain(r.Violation))
		}
	}
}
