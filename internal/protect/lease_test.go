package protect

import (
	"context"
	"strings"
	"testing"
	"time"
)

// counting is a hypervisor that counts the steps with which a half begins to serve.
type counting struct {
	Hypervisor
	Session
	steps int
}

func (h *counting) Connect(context.Context, string, string) error { h.steps++; return nil }
func (h *counting) Start(context.Context, string) error           { h.steps++; return nil }

func (h *counting) OpenSession(context.Context, string) (Session, error) { return h, nil }

func (h *counting) QMP(_ context.Context, command string, _, _ any) error {
	if command == "cont" {
		h.steps++
	}
	return nil
}

// An agent that was suspended after the leader had confirmed a promotion does not finish it.
func TestALeaseExpires(t *testing.T) {
	for _, tt := range []struct {
		name  string
		lease Lease
		steps int // of 3
	}{
		{"none", Lease{}, 0},
		{"held", Lease{Until: time.Now().Add(time.Minute)}, 3},
		{"expired", Lease{Until: time.Now().Add(-time.Nanosecond)}, 0},
		{"already serving", AlreadyServing(t.Context()), 3},
	} {
		t.Run(tt.name, func(t *testing.T) {
			is := &counting{}
			h := withLease(withLease(is, Lease{}), tt.lease)
			s, err := h.OpenSession(t.Context(), "u-1")
			if err != nil {
				t.Fatal(err)
			}
			if err := s.QMP(t.Context(), "query-status", nil, nil); err != nil {
				t.Errorf("a question: %v", err)
			}
			for _, err := range []error{h.Connect(t.Context(), "u-1", ""), h.Start(t.Context(), "u-1"), s.QMP(t.Context(), "cont", nil, nil)} {
				if (err == nil) != (tt.steps > 0) {
					t.Errorf("got %v", err)
				}
			}
			if is.steps != tt.steps {
				t.Errorf("%d steps were taken, want %d", is.steps, tt.steps)
			}
		})
	}
}

func TestNoEngineWithoutALease(t *testing.T) {
	if _, err := NewEngine(EngineOptions{}); err == nil || !strings.Contains(err.Error(), "LeaseExpired") {
		t.Errorf("got %v, want LeaseExpired among the options that are missing", err)
	}
}
