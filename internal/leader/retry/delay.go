package retry

import "time"

const (
	// retryDelayFirst is the delay before the second attempt. Each further delay is three times as long: 10 s,
	// 30 s, 90 s.
	retryDelayFirst = 10 * time.Second
	retryDelayMax   = 10 * time.Minute
)

// Backoff returns the delay after the given number of attempts.
func Backoff(attempts int) time.Duration {
	return TripledDelay(retryDelayFirst, attempts, retryDelayMax)
}

// TripledDelay returns the nth delay of an exponential backoff that starts at first, triples each time, and is capped at limit.
func TripledDelay(first time.Duration, n int, limit time.Duration) time.Duration {
	for range n - 1 {
		first = min(3*first, limit)
	}
	return first
}
