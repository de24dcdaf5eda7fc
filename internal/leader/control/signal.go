package control

// signal wakes a loop. Several signals that the loop has not received yet count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

// kick sends the signal without blocking.
func (s signal) kick() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// take receives a pending signal without blocking, and reports whether there was one.
func take(signals <-chan struct{}) bool {
	select {
	case <-signals:
		return true
	default:
		return false
	}
}
