package cluster

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Figures are the statistics of one run, or of many.
type Figures struct {
	Seeds      int
	Events     uint64
	Virtual    time.Duration
	Steps      int // of the leader
	Plans      int // that were applied
	Migrations int
	Moves      [3]int          // done, failed, skipped
	Faults     map[string]int  // by kind
	Refusals   map[string]int  // by code
	Elected    []time.Duration // from a leader's death to the next settled leader
	Ordered    []time.Duration // from a leader's death during a plan to the next order
	Settled    []time.Duration // from the last fault to an empty plan
	HostsMost  int
	Failovers  []time.Duration // from their commit to their result
}

// Counts that show whether the seeds still reach an operation (TestSeeds).
const (
	countSwitch     = "operator: switch"
	countSwitchRuns = "(switchovers: attempts of the old host)"
	countSwitched   = "(switchovers done)"
	countStayed     = "(switchovers failed)"
	countBackup     = "operator: backup"
	countSuspended  = "(suspensions confirmed)"
	countResumed    = "(suspensions ended by the operator)"
	countGivenUp    = "(promotions given up)"
	countUnheard    = "(commits that their leader did not hear)"
	countByOwner    = "(excused: two serve, the owner has started one)"
	countSplitBrain = "(split brains that lasted until the alarm was heeded)"
	countVirsh      = "owner: virsh "
	twoFaultsIn     = "two faults in "
)

func (f *Figures) count(kind string) {
	if f.Faults == nil {
		f.Faults = map[string]int{}
	}
	f.Faults[kind]++
}

func (f *Figures) refusal(code string) {
	if f.Refusals == nil {
		f.Refusals = map[string]int{}
	}
	f.Refusals[code]++
}

// Add adds the figures of another run.
func (f *Figures) Add(o Figures) {
	f.Seeds += o.Seeds
	f.Events += o.Events
	f.Virtual += o.Virtual
	f.Steps += o.Steps
	f.Plans += o.Plans
	f.Migrations += o.Migrations
	for i := range f.Moves {
		f.Moves[i] += o.Moves[i]
	}
	for k, n := range o.Faults {
		f.count(k)
		f.Faults[k] += n - 1
	}
	for k, n := range o.Refusals {
		f.refusal(k)
		f.Refusals[k] += n - 1
	}
	f.Elected = append(f.Elected, o.Elected...)
	f.Ordered = append(f.Ordered, o.Ordered...)
	f.Settled = append(f.Settled, o.Settled...)
	f.Failovers = append(f.Failovers, o.Failovers...)
	f.HostsMost = max(f.HostsMost, o.HostsMost)
}

// Table prints the figures for docs/reliability.md.
func (f *Figures) Table(w io.Writer) {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	line := func(what string, format string, a ...any) {
		fmt.Fprintf(t, "%s\t%s\n", what, fmt.Sprintf(format, a...))
	}
	line("seeds", "%d", f.Seeds)
	line("largest cluster", "%d hosts", f.HostsMost)
	line("virtual time", "%.1f h", f.Virtual.Hours())
	line("events", "%d", f.Events)
	line("leader steps", "%d", f.Steps)
	line("plans applied", "%d", f.Plans)
	line("moves", "%d done, %d failed, %d skipped", f.Moves[0], f.Moves[1], f.Moves[2])
	line("migrations", "%d", f.Migrations)
	spread := func(what string, d []time.Duration) {
		if len(d) == 0 {
			return
		}
		d = slices.Sorted(slices.Values(d))
		at := func(p int) float64 { return d[min(len(d)-1, len(d)*p/100)].Seconds() }
		line(what, "%.1f s median, %.1f s 95 %%, %.1f s worst (%d)", at(50), at(95), d[len(d)-1].Seconds(), len(d))
	}
	spread("leader's death to next settled leader", f.Elected)
	spread("leader's death in mid-plan to next order", f.Ordered)
	spread("last fault to nothing left to do", f.Settled)
	spread("failover from its commit to its result", f.Failovers)
	_ = t.Flush() // the writer is a terminal or a buffer
	fmt.Fprintln(w, "\nfaults injected")
	for _, k := range sortedKeys(f.Faults) {
		fmt.Fprintf(w, "  %-32s %8d\n", k, f.Faults[k])
	}
	fmt.Fprintln(w, "\norders refused or failed on their source, by code")
	for _, k := range sortedKeys(f.Refusals) {
		fmt.Fprintf(w, "  %-32s %8d\n", k, f.Refusals[k])
	}
}

func sortedKeys(m map[string]int) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, strings.Compare)
	return keys
}
