package extent

import (
	"math/bits"
	"slices"
	"testing"
)

// setOf returns the set that has a byte for each bit.
func setOf(mask uint8) (s Set) {
	for at := range uint64(8) {
		if mask&(1<<at) != 0 {
			s = s.Append(at, at+1)
		}
	}
	return s
}

func TestSetsBehaveLikeBits(t *testing.T) {
	for n := range 1 << 16 {
		a, b := uint8(n), uint8(n>>8)
		want := func(what string, got Set, mask uint8) {
			if !slices.Equal(got, setOf(mask)) {
				t.Fatalf("%s of %08b and %08b: got %v, want %v", what, a, b, got, setOf(mask))
			}
		}
		s, size := setOf(a), uint64(b%8+1)
		want("union", s.Union(setOf(b)), a|b)
		want("difference", s.Without(setOf(b)), a&^b)
		want("beginning", s.Before(size), a&(1<<size-1))
		want("bridging", s.Bridged(1), a|a<<1&(a>>1))
		want("blocks", Set(nil).Union(slices.Collect(s.Blocks(size))), a)
		var joined Set
		for part := range s.Chunks(size) {
			if part.Bytes() != min(size, uint64(bits.OnesCount8(a))-joined.Bytes()) {
				t.Fatalf("%08b has the chunk %v, want %d bytes", a, part, size)
			}
			joined = joined.Union(part)
		}
		want("chunks", joined, a)
	}
}
