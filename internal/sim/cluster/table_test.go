package cluster

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"
)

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
	for l, seeds := range o.excused {
		f.addExcused(l, seeds...)
	}
	f.Elected = append(f.Elected, o.Elected...)
	f.Ordered = append(f.Ordered, o.Ordered...)
	f.Settled = append(f.Settled, o.Settled...)
	f.Failovers = append(f.Failovers, o.Failovers...)
	f.HostsMost = max(f.HostsMost, o.HostsMost)
}

// Table prints the figures of the runs.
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
	for _, k := range slices.Sorted(maps.Keys(f.Faults)) {
		fmt.Fprintf(w, "  %-32s %8d\n", k, f.Faults[k])
	}
	fmt.Fprintln(w, "\norders refused or failed on their source, by code")
	for _, k := range slices.Sorted(maps.Keys(f.Refusals)) {
		fmt.Fprintf(w, "  %-32s %8d\n", k, f.Refusals[k])
	}
}
