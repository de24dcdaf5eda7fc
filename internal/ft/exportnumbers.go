package ft

// ExportNumbers are those under which a replica exports its disks, in their order. A disk keeps its number when an earlier one is
// detached, so the relay never writes to another disk than it means. Nil means that they count from 0.
type ExportNumbers []int

// Of returns the number of the nth disk. Those beyond the list count on.
func (all ExportNumbers) Of(n int) int {
	if len(all) == 0 {
		return n
	}
	last := min(n, len(all)-1)
	return all[last] + n - last
}
