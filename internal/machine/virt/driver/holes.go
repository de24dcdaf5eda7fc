package driver

import "ftagent/internal/base/extent"

// HoleSearch collects the holes of a sparse download. Anything that is not reported as a hole counts as data.
type HoleSearch struct {
	Offset    uint64 // Offset is where the next section begins in the file.
	Holes     extent.Set
	BytesRead uint64
}

// PassData records the next section as data.
func (s *HoleSearch) PassData(bytes uint64) {
	s.Offset += bytes
	s.BytesRead += bytes
}

// PassHole records the next section as a hole.
func (s *HoleSearch) PassHole(bytes uint64) {
	s.Holes = s.Holes.Append(s.Offset, s.Offset+bytes)
	s.Offset += bytes
}
