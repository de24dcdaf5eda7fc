package scenarios

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
)

// skipRates has, for each common reason, the number of skips that the average random scenario may have. To adjust a rate, play hundreds of
// scenarios and add a quarter to the printed average.
var skipRates = map[string]float64{
	"no guest was protected in a calm cluster before the fault":                     0.9,
	"it names a role that nothing has":                                              0.65,
	"libvirt has refused it":                                                        0.65,
	"a role does not exist, or two roles are the same host":                         0.55,
	"the status suggests nothing":                                                   0.45,
	"the guest is not on its host, or the manual forbids the command in this state": 0.45,
}

// rareSkipRate is the rate of every other reason.
const rareSkipRate = 0.2

// skipCeiling returns the number of skips that some scenarios may have for one reason. It adds a margin for chance, which is wide
// because a scenario that has lost its guest skips many steps in a row.
func skipCeiling(why string, scenarios int) int {
	expected := max(skipRates[why], rareSkipRate) * float64(scenarios)
	return int(expected + 5*math.Sqrt(expected) + 10)
}

// skipTally adds up the skips of a test's random scenarios.
type skipTally struct {
	mu               sync.Mutex
	scenarios, steps int
	skipped          map[string]int
}

// countSkips returns an empty tally, which is printed and checked when the test and its subtests have ended.
func countSkips(t *testing.T) *skipTally {
	tally := &skipTally{skipped: map[string]int{}}
	t.Cleanup(func() {
		if tally.scenarios > 0 {
			fmt.Printf("%s: %s", t.Name(), tally)
		}
		if err := tally.check(); err != nil {
			t.Error(err)
		}
	})
	return tally
}

func (s *skipTally) add(p Progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scenarios++
	s.steps += len(p.Steps)
	for why, n := range p.Skipped {
		s.skipped[why] += n
	}
}

// check returns an error for each reason that exceeds its ceiling. A single scenario passes, because it may be any scenario that is
// being replayed.
func (s *skipTally) check() (err error) {
	if s.scenarios < 2 {
		return nil
	}
	for _, why := range s.reasons() {
		if ceiling := skipCeiling(why, s.scenarios); s.skipped[why] > ceiling {
			err = errors.Join(err, fmt.Errorf("%d scenarios may skip %d steps because %s, but have skipped %d", s.scenarios, ceiling, why, s.skipped[why]))
		}
	}
	return err
}

// reasons returns the reasons that have occurred, the commonest first.
func (s *skipTally) reasons() []string {
	all := slices.Sorted(maps.Keys(s.skipped))
	slices.SortStableFunc(all, func(a, b string) int { return s.skipped[b] - s.skipped[a] })
	return all
}

func (s *skipTally) String() string {
	var rows strings.Builder
	total := 0
	for _, why := range s.reasons() {
		n := s.skipped[why]
		total += n
		fmt.Fprintf(&rows, "%7d %7d %7.2f  %s\n", n, skipCeiling(why, s.scenarios), float64(n)/float64(s.scenarios), why)
	}
	return fmt.Sprintf("%d skips in %d steps of %d random scenarios\n  skips ceiling average  reason\n%s", total, s.steps, s.scenarios, &rows)
}

func TestSkipsAboveTheCeilingFail(t *testing.T) {
	const common, rare = "no guest was protected in a calm cluster before the fault", "a new reason"
	for _, tt := range []struct {
		scenarios, each int
		why             string
		fails           bool
	}{
		{1, 100, common, false},
		{3, 4, common, false},
		{3, 10, common, true},
		{1000, 1, common, false},
		{1000, 3, common, true},
		{3, 1, rare, false},
		{100, 1, rare, true},
	} {
		tally := &skipTally{skipped: map[string]int{}}
		for range tt.scenarios {
			tally.add(Progress{Skipped: map[string]int{tt.why: tt.each}})
		}
		if err := tally.check(); (err != nil) != tt.fails {
			t.Errorf("%+v: got %v", tt, err)
		}
	}
}
