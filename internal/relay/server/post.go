package server

import (
	"slices"
	"sync"

	"ftagent/internal/relay/nbd"
)

// postingLock is the lock of a guest. Messages are posted under it, which gives them their order. The goroutine that has posted them
// sends them once it has unlocked, so no other thread has to wake up, and none waits for TLS or the kernel.
type postingLock struct {
	sync.Mutex
	posted mail
}

// Unlock unlocks, and sends what was posted.
func (l *postingLock) Unlock() {
	var m mail
	l.unlockInto(&m)
	m.push()
}

// unlockInto unlocks, and leaves the sending to the caller, who must do it before any wait. So what has arrived together leaves together.
func (l *postingLock) unlockInto(m *mail) {
	for _, o := range l.posted {
		m.add(o)
	}
	l.posted.reset()
	l.Mutex.Unlock()
}

// mail is the outboxes that need a push.
type mail []*nbd.Outbox

func (m *mail) add(o *nbd.Outbox) {
	if !slices.Contains(*m, o) {
		*m = append(*m, o)
	}
}

func (m *mail) push() {
	for _, o := range *m {
		o.Push()
	}
	m.reset()
}

func (m *mail) reset() { *m = slices.Delete(*m, 0, len(*m)) }
