package leader

import "time"

// PairsPerEntryMax is the maximum number of pairs in an entry, so that the first entries of a large cluster
// are small enough for the log: 4,000 pairs are 250 KB.
const PairsPerEntryMax = 4000

// NamesInMessageMax is the maximum number of pairs to name in the reason.
const NamesInMessageMax = 3

// IsSameSlice reports whether two slices are the same memory.
func IsSameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// LaterOf returns the later of two times.
func LaterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// OneIf returns 1 for true and 0 for false, for counting and ranking.
func OneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
