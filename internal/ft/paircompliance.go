package ft

import "ftagent/internal/base/enum"

// PairCompliance is the protection status of a pair.
type PairCompliance uint8

// The statuses of a pair (docs/formats.md, "Status").
const (
	PairUnknown PairCompliance = iota
	PairCompliant
	PairNonCompliant
	PairUnprotected
	PairConflict
)

var pairStatusNames = enum.Names{"unknown", "compliant", "non-compliant", "unprotected", "conflict"}

func (s PairCompliance) String() string { return pairStatusNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s PairCompliance) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts the names of the statuses.
func (s *PairCompliance) UnmarshalText(b []byte) error {
	return enum.Parse(pairStatusNames, "pair status", b, s)
}
