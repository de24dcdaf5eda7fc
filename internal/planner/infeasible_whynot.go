package planner

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
)

// This file words the reason and the remedy for a secondary (replica) that a plan leaves in the wrong place because no host has
// enough capacity. p is the index of its pair, and h that of a host. The other infeasible_*.go files provide the proofs.

// whyNoCapacity says why no moves free up capacity for a secondary: with a proof if there is one, otherwise that no moves were
// found. nearest is the host with the smallest shortfall.
func (w *world) whyNoCapacity(p, nearest int, domain string) string {
	need, f := amountsOf(w.need[p]), w.facts()
	for r, d := range need {
		if d > f.spare[r] {
			return fmt.Sprintf("no open host has %s free, and no moves can free that much; together they have %s to spare, in whole units of %s",
				formatAmount(r, d), formatAmount(r, f.spare[r]), formatAmount(r, f.unit[r]))
		}
	}
	empty := func(h int) ft.Resources { return f.empty[h].resources() }
	if h := nearestOf(len(f.empty), w.need[p], func(h int) bool { return w.suits(p, h) }, empty); h >= 0 && !need.fits(&f.empty[h]) {
		return fmt.Sprintf("no open host outside %s is large enough, even if guests are moved off it; nearest is %s (%s)",
			domain, w.snap.Hosts[h].Name, shortfall(w.need[p], empty(h)))
	}
	// The exhaustive search found only the current placement.
	if w.examined == 1 {
		return fmt.Sprintf("no replica can move, because none fits on any suitable host; the nearest fit for this one outside %s is %s (%s)",
			domain, w.snap.Hosts[nearest].Name, w.shortOn(p, nearest))
	}
	if x := w.infeasibilities[need]; x != nil {
		return x.why()
	}
	// The exhaustive search has completed.
	if w.examined > 0 {
		return fmt.Sprintf("no sequence of moves fixes more violations: all %d reachable placements were examined; the nearest fit for it outside %s is %s (%s)",
			w.examined, domain, w.snap.Hosts[nearest].Name, w.shortOn(p, nearest))
	}
	if why := w.whyCrowded(p); why != "" {
		return fmt.Sprintf("%s; the nearest fit for this one outside %s is %s (%s)", why, domain, w.snap.Hosts[nearest].Name, w.shortOn(p, nearest))
	}
	return fmt.Sprintf("no sequence of moves was found that frees enough capacity for it outside %s; nearest is %s (%s)",
		domain, w.snap.Hosts[nearest].Name, w.shortOn(p, nearest))
}

// shortOn says how much host h is short of for pair p after the plan. If the pair would fit there now, it also names the
// secondaries that the plan moves there.
func (w *world) shortOn(p, h int) string {
	text := shortfall(w.need[p], w.free[h])
	var takers []string
	for q, at := range w.secondaryHost {
		if at == h && w.table.Rows[q].Secondary != h {
			takers = append(takers, w.snap.Pairs[q].FirstSecondary().Domain)
		}
	}
	if len(takers) == 0 || !w.need[p].Fits(w.snap.Hosts[h].Free) {
		return text
	}
	return fmt.Sprintf("%s once %s there", text, areOf(takers))
}

// smallestRemedy returns the smallest change that lets a secondary move: more resources on the host with the smallest shortfall,
// or one other secondary that would have to leave a host.
func (w *world) smallestRemedy(p, nearest int) string {
	missing := w.need[p].Sub(w.free[nearest]).Clamp(w.need[p])
	remedy := fmt.Sprintf("%s more on %s", formatResources(missing), w.snap.Hosts[nearest].Name)
	if x := w.infeasibilities[amountsOf(w.need[p])]; x != nil {
		if less := x.remedy(w.snapshot); less != "" {
			remedy = less
		}
	}
	best := -1
	for q, h := range w.secondaryHost {
		if q == p || h < 0 {
			continue
		}
		if h != w.table.Rows[q].Secondary || w.whyImmovable(q) != ft.ProblemUnset {
			continue // q has moved in this plan, or cannot be migrated
		}
		if !w.suits(p, h) || !w.need[p].Fits(w.free[h].Add(w.need[q])) || w.rules.forbids(p, h) != "" {
			continue
		}
		if best < 0 || w.need[q].MemoryMiB < w.need[best].MemoryMiB {
			best = q
		}
	}
	if best >= 0 {
		remedy += fmt.Sprintf(", or %s moved off %s", w.snap.Pairs[best].FirstSecondary().Domain, w.snap.Hosts[w.secondaryHost[best]].Name)
	}
	return remedy
}

// facts are the inputs of the proofs in infeasible_stuck.go. They describe the cluster at the start of the plan.
type facts struct {
	unit  amounts   // per resource: the greatest common divisor of all movable demands
	spare amounts   // the free capacity of all open hosts, in whole units
	empty []amounts // per host: its free capacity if all movable secondaries left
	crowd *crowd    // nil if all secondaries can leave closed hosts; see infeasible_crowded.go
}

func (w *world) facts() *facts {
	if w.cachedFacts != nil {
		return w.cachedFacts
	}
	f := &facts{empty: make([]amounts, len(w.free))}
	free := make([]amounts, len(w.free))
	for h := range free {
		free[h] = amountsOf(w.snap.Hosts[h].Free)
		f.empty[h] = free[h]
	}
	for p, row := range w.table.Rows {
		if w.movable[p] {
			need := amountsOf(w.need[p])
			f.empty[row.Secondary].add(&need)
			for r, v := range need {
				f.unit[r] = gcd(f.unit[r], v)
			}
		}
	}
	f.spare = spareUnits(w, &f.unit, free)
	f.crowd = w.crowd(w.mustLeave(), f.spare)
	w.cachedFacts = f
	return f
}

// formatAmount formats an amount of a resource.
func formatAmount(r int, v int64) string {
	switch r {
	// CPU
	case 0:
		return fmt.Sprintf("%d cpu", v)
	case memory:
		return fmt.Sprintf("%v of memory", ft.MiB(v))
	case huge:
		return fmt.Sprintf("%v of memory in huge pages", ft.MiB(v))
	// disk
	case 2:
		return fmt.Sprintf("%d GiB of disk", v)
	}
	return fmt.Sprintf("%d Mbit/s of network", v)
}

// roundUpToTenths rounds memory in MiB up to tenths of a GiB, the precision that is displayed.
func roundUpToTenths(mib int64) int64 {
	if mib <= 1024 {
		return mib
	}
	return ((mib*10+1023)/1024*1024 + 9) / 10
}

// formatResources formats the amounts of all resources. It rounds up, because the result may tell the operator what to
// add.
func formatResources(r ft.Resources) string {
	var parts []string
	for n, v := range amountsOf(r) {
		if n == memory || n == huge {
			v = roundUpToTenths(v)
		}
		if v > 0 {
			parts = append(parts, formatAmount(n, v))
		}
	}
	if n := len(parts) - 1; n > 0 {
		return strings.Join(parts[:n], ", ") + " and " + parts[n]
	}
	return strings.Join(parts, "")
}

// shortfall formats a host's shortfall for a demand: "4 GiB of memory short".
func shortfall(need, free ft.Resources) string {
	return formatResources(need.Sub(free).Clamp(need)) + " short"
}
