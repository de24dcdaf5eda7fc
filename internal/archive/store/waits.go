package store

import (
	"slices"

	"ftagent/internal/ft"
)

// WaitsBefore returns the value of ft.RecentPoints.WaitsS for the restore point with a number. points must be sorted, oldest first.
// The result ends where a restore point has expired, has no known time, or was taken before the clock was set back.
func WaitsBefore(points []Point, number int) (waitsS []int64) {
	newest := slices.IndexFunc(points, func(p Point) bool { return p.Number == number })
	for i := newest; i > 0 && len(waitsS) < ft.RecentWaitsMax; i-- {
		earlier, later := points[i-1], points[i]
		if earlier.Number != later.Number-1 || earlier.Taken.IsZero() || earlier.Taken.After(later.Taken) {
			break
		}
		waitsS = append(waitsS, later.Taken.Unix()-earlier.Taken.Unix())
	}
	return waitsS
}
