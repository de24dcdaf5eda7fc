package cluster

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// excuseRecord says how many runs of a reference sample needed each excuse. The ceilings for any number of runs follow from it.
type excuseRecord struct {
	runs    int
	excused map[*limit]int
}

var hardRuns = Options{Mutants: Mutants{Nothing: true, Mirrored: true}}

// excuseRecords has the record for each kind of run. To renew one, copy the counts that make sim prints. Raise a count only after
// reading the traces of the seeds that needed the excuse.
var excuseRecords = map[Options]excuseRecord{
	{}: {runs: 1000, excused: map[*limit]int{
		limitDeadAgent:   1,
		limitCOLOMove:    4,
		limitByHand:      11,
		limitWrongClocks: 1,
		limitNoConsent:   2,
		limitUnflushed:   5,
		limitDiskless:    1,
		limitStopUnheard: 2,
		limitLabels:      9,
		limitNoCapacity:  1,
		limitEarly:       1,
	}},
	hardRuns: {runs: 1000, excused: map[*limit]int{
		limitDeadAgent:      12,
		limitDeafQEMU:       1,
		limitByHand:         101,
		limitNoConsent:      11,
		limitChanged:        1,
		limitChangedReplica: 2,
		limitUnflushed:      63,
		limitEarly:          2,
		limitRedefined:      2,
		limitDiskless:       17,
		limitSuspendUndone:  6,
		limitStopUnheard:    12,
	}},
	{Sets: true}: {runs: 1000, excused: map[*limit]int{
		limitDeadAgent:     6,
		limitByHand:        42,
		limitWrongClocks:   5,
		limitChanged:       1,
		limitUnflushed:     18,
		limitDiskless:      2,
		limitSuspendUndone: 4,
		limitStopUnheard:   3,
		limitLabels:        1,
	}},
	{WrongClocks: true}: {runs: 75, excused: map[*limit]int{
		limitDeadAgent:   1,
		limitWrongClocks: 1,
		limitUnflushed:   2,
	}},
}

// falseAlarm is the highest probability with which fresh seeds exceed one ceiling although nothing has changed.
const falseAlarm = 1e-5

// ceiling returns how many of n runs may need an excuse. Both the record and the runs are samples, so their count has a
// beta-binomial distribution.
func (r excuseRecord) ceiling(l *limit, n int) int {
	with, without := r.excused[l]+1, r.runs-r.excused[l]+1
	tail := 0.0
	for k := n; k > 0; k-- {
		logChoices := -math.Log(float64(n+1)) - logBeta(k+1, n-k+1)
		tail += math.Exp(logChoices + logBeta(k+with, n-k+without) - logBeta(with, without))
		if tail > falseAlarm {
			return k
		}
	}
	return 1 // any single seed can be replayed
}

func logBeta(a, b int) float64 { return logGamma(a) + logGamma(b) - logGamma(a+b) }

func logGamma(n int) float64 {
	v, _ := math.Lgamma(float64(n))
	return v
}

// exceeded returns the limits that more runs have needed than their ceilings allow.
func (r excuseRecord) exceeded(all Figures) []*limit {
	return slices.DeleteFunc(slices.Clone(limits), func(l *limit) bool { return len(all.excused[l]) <= r.ceiling(l, all.Seeds) })
}

// checkExcuses logs how many runs with the options o have needed each excuse, and fails if that is above its ceiling. Combinations of
// options have no record, and so no ceilings.
func checkExcuses(t *testing.T, o Options, all Figures) {
	t.Helper()
	record := excuseRecords[o]
	var text strings.Builder
	for _, l := range limits {
		fmt.Fprintf(&text, "%7d %7d  %-11s  %s\n", len(all.excused[l]), record.ceiling(l, all.Seeds), l.ground, l.quote)
	}
	t.Logf("excuses in %d runs, with ceilings from a record of %d runs\n   runs ceiling  ground       limit\n%s", all.Seeds, record.runs, &text)
	for _, l := range record.exceeded(all) {
		t.Errorf("more than %d of %d runs need the excuse %q: seeds %v", record.ceiling(l, all.Seeds), all.Seeds, l.quote, slices.Sorted(slices.Values(all.excused[l])))
	}
}

// The expected ceilings were computed with exact fractions.
func TestCeilings(t *testing.T) {
	for _, tt := range []struct{ recorded, of, runs, want int }{
		{recorded: 0, of: 1000, runs: 1, want: 1},
		{recorded: 0, of: 1000, runs: 20, want: 2},
		{recorded: 0, of: 1000, runs: 1000, want: 16},
		{recorded: 150, of: 1000, runs: 20, want: 11},
		{recorded: 150, of: 1000, runs: 1000, want: 225},
		{recorded: 0, of: 0, runs: 60, want: 60},
	} {
		record := excuseRecord{runs: tt.of, excused: map[*limit]int{limitByHand: tt.recorded}}
		all := Figures{Seeds: tt.runs}
		all.addExcused(limitByHand, make([]uint64, tt.want)...)
		if got := record.exceeded(all); len(got) > 0 {
			t.Errorf("%+v: the ceiling is only %d", tt, record.ceiling(limitByHand, tt.runs))
		}
		all.addExcused(limitByHand, 0)
		if got := record.exceeded(all); !slices.Equal(got, []*limit{limitByHand}) {
			t.Errorf("%+v: one more run exceeds %d ceilings, want 1", tt, len(got))
		}
	}
}

func TestEachKindOfRunHasCeilings(t *testing.T) {
	for _, o := range []Options{{}, hardRuns, {Sets: true}, {WrongClocks: true}} {
		if excuseRecords[o].runs == 0 {
			t.Errorf("%+v has no record of excuses", o)
		}
	}
}
