package loop

// Signal wakes a loop. Several signals that the loop has not received yet count as one.
type Signal chan struct{}

// NewSignal returns a signal that is not pending.
func NewSignal() Signal { return make(Signal, 1) }

// Kick sends the signal without blocking.
func (s Signal) Kick() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Take receives a pending signal without blocking, and reports whether there was one.
func Take(signals <-chan struct{}) bool {
	select {
	case <-signals:
		return true
	default:
		return false
	}
}
