package address

import "time"

const (
	// RepeatEvery is the interval at which up and check are repeated, and the longest delay before a failed call is retried.
	RepeatEvery = time.Minute
	// firstRepeatAfter is the delay before up is repeated for the first time. It doubles up to RepeatEvery. The early repeats take
	// the address back from an old host whose own up was slow.
	firstRepeatAfter = 10 * time.Second
	// firstRetryAfter is the delay before a failed call is retried for the first time. It doubles up to RepeatEvery.
	firstRetryAfter = 2 * time.Second
)

// schedule says when a call is due. The zero value is due immediately.
type schedule struct {
	dueAt       time.Time
	isUrgent    bool          // something has changed since the last call began, so the next call does not wait for dueAt
	repeatAfter time.Duration // the last delay after a success
	retryAfter  time.Duration // the last delay after a failure
	failure     string        // the error of the last call; empty if it has succeeded
}

func (s *schedule) isDue(now time.Time) bool { return s.isUrgent || !now.Before(s.dueAt) }

// restart makes the call due, and starts again with the shortest delays.
func (s *schedule) restart() { *s = schedule{isUrgent: true, failure: s.failure} }

// recordSuccess schedules the next call after one that has succeeded. first is the shortest delay.
func (s *schedule) recordSuccess(now time.Time, first time.Duration) {
	s.failure = ""
	s.retryAfter = 0
	s.repeatAfter = doubled(s.repeatAfter, first)
	s.dueAt = now.Add(s.repeatAfter)
}

// recordFailure schedules the retry of a call that has failed.
func (s *schedule) recordFailure(now time.Time, err error) {
	s.failure = err.Error()
	s.retryAfter = doubled(s.retryAfter, firstRetryAfter)
	s.dueAt = now.Add(s.retryAfter)
}

func doubled(delay, first time.Duration) time.Duration { return min(max(2*delay, first), RepeatEvery) }
