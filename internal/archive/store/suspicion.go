package store

import (
	"math"
	"time"

	"ftagent/internal/ft"
)

// This file decides whether a backup looks like the work of ransomware, which replaces files with data that do not compress. Such
// data are called noise here. changes.go takes the measurements. See "Suspicious backups" in ../DESIGN.md.

const (
	// A backup is suspicious only if a disk's new noise exceeds 1/suspiciousShare of the disk's data. That threshold is kept between
	// suspiciousMin and suspiciousMax.
	suspiciousShare = 10
	suspiciousMin   = 16 << 20
	suspiciousMax   = 2 << 30
	// unusualFactor is how many times the usual amount of noise a suspicious backup must have.
	unusualFactor = 4
	// usualDecayTime is the time after which an earlier backup counts half, so that a monthly job stays usual.
	usualDecayTime = 45 * 24 * time.Hour
	// newDiskAge is how long an added disk may be filled with noise without suspicion.
	newDiskAge = 24 * time.Hour
	// suspicionsMax limits the restore points of a guest that are held without an end, so that they cannot fill the archive.
	suspicionsMax = 10
	// encryptedShare is the share of noise from which a disk is taken to be encrypted by its guest.
	encryptedShare = 0.9
)

// NoisePeaks holds the two largest amounts of incompressible data that recent backups of a disk have added. Older amounts count less.
type NoisePeaks struct {
	Largest uint64 `json:"largest_bytes"` // the largest amount
	// The second largest amount, which counts as usual. A single large backup therefore cannot hide a later attack.
	Usual uint64 `json:"usual_bytes"`
}

// after returns the peaks as they count once the given time has passed.
func (n NoisePeaks) after(elapsed time.Duration) NoisePeaks {
	weight := math.Exp2(-elapsed.Abs().Seconds() / usualDecayTime.Seconds())
	return NoisePeaks{Largest: uint64(float64(n.Largest) * weight), Usual: uint64(float64(n.Usual) * weight)}
}

// with returns the peaks after a backup with the given amount of noise.
func (n NoisePeaks) with(noise uint64) NoisePeaks {
	return NoisePeaks{Largest: max(n.Largest, noise), Usual: max(n.Usual, min(n.Largest, noise))}
}

// diskChange describes how a backup has changed one disk. All amounts are in bytes.
type diskChange struct {
	written    uint64 // the changed blocks, without those that have become zeroes or are known to belong to compressed files
	noise      uint64 // the part of written that does not compress
	usualNoise uint64
	// The remaining fields describe the disk before the backup.
	earlier      uint64 // all of its data
	earlierNoise uint64 // the part of earlier that does not compress
	replaced     uint64 // the part of earlier that the backup has overwritten
	isNewDisk    bool   // the guest has had the disk for less than newDiskAge
}

// isUnusual reports whether the change consists mostly of noise, and has far more of it than usual. It does not use the fields about
// the earlier data, which are expensive to measure.
func (c diskChange) isUnusual() bool {
	return c.noise >= max(suspiciousMin, c.written/2) && c.noise > unusualFactor*c.usualNoise
}

// hasReplacedMost reports whether the backup has overwritten at least half of the disk's data. A nearly empty disk has none to lose.
func (c diskChange) hasReplacedMost() bool {
	return c.replaced >= max(suspiciousMin, c.earlier/2)
}

func (c diskChange) isSuspicious() bool {
	isEncrypted := c.earlier >= suspiciousMin && float64(c.earlierNoise) >= encryptedShare*float64(c.earlier)
	switch {
	case !c.isUnusual(), c.noise < min(c.earlier/suspiciousShare, suspiciousMax):
		return false
	case isEncrypted: // Every write to such a disk is noise, so only overwriting most of it means anything.
		return c.replaced >= c.earlier/2
	case c.isNewDisk:
		return c.replaced >= c.written/2
	}
	return true
}

// SuspicionOf summarises the suspicious backups that nobody has acknowledged. It returns nil if there are none.
func SuspicionOf(points []Point) (s *ft.Suspicion) {
	for _, p := range points {
		if p.SuspiciousBytes == 0 {
			continue
		}
		if s == nil {
			s = &ft.Suspicion{Held: p.Number}
		}
		s.Last = p.Number
		s.Bytes += p.SuspiciousBytes
	}
	return s
}
