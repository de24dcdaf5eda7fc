package store

import (
	"slices"
	"time"
)

// Requested returns the numbers of the points that are still within the time for which somebody has asked to keep them.
func (r Rule) Requested(points []Point) (numbers []int) {
	points = withKnownTimes(points)
	for i, p := range points {
		if isKept, _ := r.followRequest(points[i:]); isKept {
			numbers = append(numbers, p.Number)
		}
	}
	return numbers
}

// keepRequested adds the numbers of the requested points, and of the points that are needed to compute their age.
func (r Rule) keepRequested(kept map[int]bool, points []Point) {
	for i, p := range points {
		isKept, aroundOutages := r.followRequest(points[i:])
		if !isKept {
			continue
		}
		kept[p.Number] = true
		for _, number := range aroundOutages {
			kept[number] = true
		}
	}
}

// followRequest reports whether the first of the points was requested and is still younger than the time requested for it.
//
// The age is the sum of the gaps up to the last point. A long gap between two consecutive numbers is an outage or a jump of the clock, and
// counts only in part. A gap that expired points have left counts in full, or a thinned history would never reach the requested age.
// aroundOutages has the points at both ends of each long gap. If one of them expired, a jump of the clock would count in full after all.
func (r Rule) followRequest(points []Point) (isKept bool, aroundOutages []int) {
	keep := time.Duration(points[0].KeepS) * time.Second
	longestGap := max(r.Every, keep/gapsInAll)
	age := time.Duration(0)
	for i := 1; i < len(points) && age < keep; i++ {
		earlier, later := points[i-1], points[i]
		gap := later.Taken.Sub(earlier.Taken).Abs()
		if later.Number == earlier.Number+1 && gap > longestGap {
			gap = longestGap
			aroundOutages = append(aroundOutages, earlier.Number, later.Number)
		}
		age += min(gap, keep)
	}
	return age < keep, aroundOutages
}

// withKnownTimes leaves out the points whose manifests cannot be read.
func withKnownTimes(points []Point) []Point {
	return slices.DeleteFunc(slices.Clone(points), func(p Point) bool { return p.Taken.IsZero() })
}
