package ctl

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/workflow"
)

// assumedSpeed is how fast a move copies, in MiB/s, if it was never measured. Drills assume the same.
const assumedSpeed = 1024

// copying says how much a plan copies and how long that takes; empty if it is not known.
func (a *app) copying(ctx context.Context, plan ft.Plan) string {
	if len(plan.Moves) == 0 {
		return ""
	}
	s, err := a.now(ctx)
	if err != nil {
		return ""
	}
	return copies(plan, s.Movable(), a.lastRun(ctx), s.Policy.BandwidthMiB)
}

// lastRun returns the run by which speeds are estimated; the zero Run if there is none.
func (a *app) lastRun(ctx context.Context) ft.Run {
	if c := a.optional(); c != nil {
		if v, err := c.Run(ctx, workflow.CurrentRun); err == nil {
			return v.Run
		}
	}
	return ft.Run{}
}

// copies estimates this from the waves of a plan, whose moves run at the same time, and from the speed of the
// last run or the limit of a migration in MiB/s; 0: there is none.
func copies(plan ft.Plan, pairs []ft.Pair, last ft.Run, limit int64) string {
	data := dataOf(pairs)
	total, longest := int64(0), map[int]int64{}
	for _, m := range plan.Moves {
		if m.To != "" { // otherwise a pair is ended
			total += data[m.Pair]
			longest[m.Wave] = max(longest[m.Wave], data[m.Pair])
		}
	}
	serial := int64(0)
	for _, n := range longest {
		serial += n
	}
	return estimate(total, serial, last, limit, "migration.bandwidth")
}

// estimate says how long it takes to copy total MiB, of which serial are copied one after the other; empty if there are none.
func estimate(total, serial int64, last ft.Run, limit int64, key string) string {
	if total == 0 {
		return ""
	}
	speed, from := speedAfter(last, limit, key)
	return fmt.Sprintf("%s to copy: about %s %s", much(total), seconds(float64(serial)/float64(speed)), from)
}

// speedAfter returns how fast a move copies, in MiB/s, and where that figure comes from: the last run, or the limit
// that a key of the configuration sets; 0: none.
func speedAfter(last ft.Run, limit int64, key string) (speed int64, from string) {
	speed = measuredSpeed(last)
	switch {
	case limit > 0 && (speed == 0 || speed > limit):
		return limit, fmt.Sprintf("at %v/s a move, the limit of %s", ft.MiB(limit), key)
	case speed > 0:
		return speed, fmt.Sprintf("at %v/s a move, as the last plan", ft.MiB(speed))
	}
	return assumedSpeed, "if a move copies 1 GiB/s"
}

// dataOf returns how much is copied when each pair's secondary moves, in MiB.
func dataOf(pairs []ft.Pair) map[string]int64 {
	out := make(map[string]int64, len(pairs))
	for i := range pairs {
		out[pairs[i].Name] = pairs[i].MoveMiB()
	}
	return out
}

// measuredSpeed returns the speed of the median move of a run, in MiB/s; 0 if no move was made.
func measuredSpeed(r ft.Run) int64 {
	data := dataOf(r.Pairs)
	var all []int64
	for i, m := range r.Moves {
		if took := m.Ended.Sub(m.Started); m.Phase == ft.MoveDone && took > 0 && i < len(r.Plan.Moves) {
			if n := data[r.Plan.Moves[i].Pair] * int64(time.Second) / int64(took); n > 0 {
				all = append(all, n)
			}
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}
