package resync

import "ftagent/internal/ft"

// SuitsSnapshots reports whether the decision can be executed on old images with the given snapshots, which may be nil. Images with
// snapshots are never deleted, so they cannot be replaced, and images with a backing file cannot be compared.
func (d Decision) SuitsSnapshots(points *ft.LibvirtSnapshots) bool {
	if points == nil || points.Snapshots.Count == 0 || d.Strategy.CatchesUp() {
		return true
	}
	return d.Strategy == Compare && !points.Layered
}
