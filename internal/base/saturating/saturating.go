// Package saturating does arithmetic that stops at the largest number instead of overflowing, so that a large value never looks small.
package saturating

import "math"

// Add returns a+b, or the largest uint64.
func Add(a, b uint64) uint64 {
	if a > math.MaxUint64-b {
		return math.MaxUint64
	}
	return a + b
}

// Mul returns a*b, or the largest uint64.
func Mul(a, b uint64) uint64 {
	if a != 0 && b > math.MaxUint64/a {
		return math.MaxUint64
	}
	return a * b
}

// CeilDiv returns a/b, rounded up.
func CeilDiv(a, b uint64) uint64 {
	if a == 0 {
		return 0
	}
	return (a-1)/b + 1
}

// Int64 converts v to int64, and limits it to the largest int64.
func Int64(v uint64) int64 { return int64(min(v, math.MaxInt64)) }
