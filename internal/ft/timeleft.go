package ft

import "time"

// Left returns how long the rest takes at the present rate, in whole seconds; 0: that is not known.
func (p Progress) Left() time.Duration {
	if p.BytesPerSecond == 0 {
		return 0
	}
	const longest = 365 * 24 * 60 * 60 // far from an overflow
	return time.Duration(min(p.RemainingBytes/p.BytesPerSecond, longest)+1) * time.Second
}
