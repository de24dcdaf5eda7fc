package memnet

import (
	"slices"
	"sync"
	"time"
)

// sleepers are the goroutines that wait for a pipe. The pipe's lock guards them.
//
// A change moves their timers forward instead of waking them, so the reader of a delayed chunk wakes only once. That matters,
// because a simulated cluster sends hundreds of chunks in each idle second.
type sleepers struct {
	asleep []*sleeper
	spare  *sleeper // is reused by the next call of sleep
}

type sleeper struct {
	timer *time.Timer
	until time.Time // zero means that the timer is stopped
	// now ends the sleep at once. A timer that is due would not do, because synctest may regard the goroutine as blocked until it fires.
	now chan struct{}
}

// sleep unlocks mu until a time (zero: never), until an earlier time that is passed to wakeBy, or until changed is closed.
func (all *sleepers) sleep(mu *sync.Mutex, until time.Time, changed <-chan struct{}) {
	s := all.spare
	if s == nil {
		s = &sleeper{timer: time.NewTimer(time.Hour), now: make(chan struct{}, 1)}
	}
	all.spare = nil
	s.timer.Stop()
	s.until = time.Time{}
	s.wakeBy(until)
	all.asleep = append(all.asleep, s)
	mu.Unlock()
	select {
	case <-s.timer.C:
	case <-s.now:
	case <-changed:
	}
	mu.Lock()
	all.asleep = slices.DeleteFunc(all.asleep, func(other *sleeper) bool { return other == s })
	all.spare = s
}

// wakeBy ends every sleep at the given time at the latest. A zero time changes nothing.
func (all *sleepers) wakeBy(at time.Time) {
	for _, s := range all.asleep {
		s.wakeBy(at)
	}
}

func (s *sleeper) wakeBy(at time.Time) {
	if earlier(s.until, at).Equal(s.until) {
		return
	}
	s.until = at
	if left := time.Until(at); left > 0 {
		s.timer.Reset(left)
		return
	}
	select {
	case s.now <- struct{}{}:
	default: // An earlier signal has not been taken, and ends this sleep too.
	}
}
