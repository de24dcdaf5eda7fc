package ft

import "time"

// Left estimates the remaining time at the current rate, in whole seconds. It returns 0 if the rate is unknown.
func (p Progress) Left() time.Duration {
	if p.BytesPerSecond == 0 {
		return 0
	}
	const longest = 365 * 24 * 60 * 60 // one year in seconds, which keeps the Duration from overflowing
	return time.Duration(min(p.RemainingBytes/p.BytesPerSecond, longest)+1) * time.Second
}
