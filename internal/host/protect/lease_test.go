package protect

import (
	"context"
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
)

// counting is a hypervisor that counts the steps with which an instance begins to serve.
type counting struct {
	Hypervisor
	Session
	steps int
}

func (h *counting) ConnectInterfaces(context.Context, string, string) error { h.steps++; return nil }

func (h *counting) Start(context.Context, string) error { h.steps++; return nil }

func (h *counting) OpenSession(context.Context, string) (Session, error) { return h, nil }

func (h *counting) QMP(_ context.Context, command string, _, _ any) error {
	if command == "cont" {
		h.steps++
	}
	return nil
}

// fixed is a lease enforcer whose leases are all in one state.
type fixed lease.State

func (f fixed) State(string) lease.State { return lease.State(f) }

// An agent that was suspended after the leader had confirmed a promotion does not finish it.
func TestALeaseExpires(t *testing.T) {
	for _, tt := range []struct {
		name  string
		lease Lease
		steps int // of 3
	}{
		{"none", Lease{}, 0},
		{"held", LeaseUntil(time.Now().Add(time.Minute)), 3},
		{"expired", LeaseUntil(time.Now().Add(-time.Nanosecond)), 0},
		{"pending", LeaseOf(fixed(lease.Pending), "u-1"), 0},
		{"revoked", LeaseOf(fixed(lease.Revoked), "u-1"), 0},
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
			for _, err := range []error{h.ConnectInterfaces(t.Context(), "u-1", ""), h.Start(t.Context(), "u-1"), s.QMP(t.Context(), "cont", nil, nil)} {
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

// The engine has no hypervisor: a job that began would panic.
func TestNoJobWithoutALease(t *testing.T) {
	var e Engine
	if err := e.Execute(t.Context(), Lease{}, ft.Order{}, false, nil, nil); !errors.Is(err, errNoLease) {
		t.Errorf("an order: got %v, want %v", err, errNoLease)
	}
	if _, err := e.NewJob(t.Context(), Lease{}, ft.Order{}); !errors.Is(err, errNoLease) {
		t.Errorf("another job: got %v, want %v", err, errNoLease)
	}
}
