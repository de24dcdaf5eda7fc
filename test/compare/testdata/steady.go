// This file is added to Go's runtime when test/compare builds a recorder. The process has one processor, so nothing needs a lock.

package runtime

import (
	"internal/runtime/sys"
	"internal/stringslite"
	_ "unsafe" // for go:linkname
)

var steady struct {
	math, files, choices uint64 // the states of three random number generators
	timers               uint32 // the number of timers that have been set
	now                  int64  // the virtual time of the last select statement
	cases                int    // the number of select cases that have been polled at that time
}

// rand replaces the runtime's source of random numbers.
//
//go:nosplit
//go:linkname rand
func rand() uint64 {
	if getg().bubble == nil {
		return threadRand()
	}
	return steadyRand(sys.GetCallerPC())
}

// steadyRand gives math/rand and the names of temporary files a sequence each. Other callers want the seed of a hash table. They get
// a constant, so that one more map does not change the result of an election.
func steadyRand(caller uintptr) uint64 {
	switch name := funcname(findfunc(caller)); {
	case stringslite.HasPrefix(name, "math/rand"):
		return splitMix(&steady.math)
	case stringslite.HasPrefix(name, "os."):
		return splitMix(&steady.files)
	}
	return 1 // maphash rejects 0
}

// steadyCase returns the position at which a select statement polls its case number n. That is the order of the source, unless
// virtual time has stood still for so long that a loop may be starving its last case.
func steadyCase(n int) int {
	bubble := getg().bubble
	if bubble == nil {
		return int(cheaprandn(uint32(n + 1)))
	}
	if bubble.now != steady.now {
		steady.now, steady.cases = bubble.now, 0
	}
	steady.cases++
	if steady.cases < 1_000_000 {
		return n
	}
	return int(splitMix(&steady.choices) % uint64(n+1))
}

// splitMix returns the next number of a SplitMix64 generator.
func splitMix(state *uint64) uint64 {
	*state += 0x9e3779b97f4a7c15
	z := *state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
