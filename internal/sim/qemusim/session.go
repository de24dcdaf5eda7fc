package qemusim

import (
	"context"
	"maps"
	"slices"

	"ftagent/internal/machine/qmp"
)

// Session is a connection to a guest's monitor, with its events (protect.Session).
type Session struct {
	*QEMU
	// Heard is called when an event arrives, and when the session closes. It may be nil.
	Heard  func()
	events chan qmp.Event
}

// eventsMax is how many events the channel buffers. Further events are lost.
const eventsMax = 100

// Events returns the events from now on.
func (s *Session) Events(context.Context) (<-chan qmp.Event, error) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.events = make(chan qmp.Event, eventsMax)
	s.sessions = append(s.sessions, s)
	return s.events, nil
}

// Close ends the session.
func (s *Session) Close() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	s.close()
}

func (s *Session) close() {
	for i, o := range s.sessions {
		if o == s {
			s.sessions = append(s.sessions[:i:i], s.sessions[i+1:]...)
			close(s.events)
			if s.Heard != nil {
				s.Heard()
			}
		}
	}
}

// EndSessions closes the sessions with all QEMUs of a host. The world must be locked.
func (h *Host) EndSessions() {
	for _, uuid := range slices.Sorted(maps.Keys(h.domains)) {
		if q := h.domains[uuid].QEMU; q != nil {
			q.endSessions()
		}
	}
}

func (q *QEMU) endSessions() {
	for len(q.sessions) > 0 {
		q.sessions[0].close()
	}
}

// Emit sends an event to all sessions. The world must be locked.
func (q *QEMU) Emit(event, data string) {
	if q.LosesEvents {
		return
	}
	for _, s := range q.sessions {
		select {
		case s.events <- qmp.Event{UUID: q.uuid, Event: event, Data: []byte(data)}:
		default:
		}
		if s.Heard != nil {
			s.Heard()
		}
	}
}
