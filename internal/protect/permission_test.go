package protect

import (
	"context"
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
func TestAPermissionEnds(t *testing.T) {
	for _, tt := range []struct {
		name  string
		ctx   context.Context
		steps int // of 3
	}{
		{"work that needs none", t.Context(), 3},
		{"not confirmed", NeedsPermission(t.Context()), 0},
		{"confirmed", confirmed(t, time.Minute), 3},
		{"confirmed too long ago", confirmed(t, -time.Nanosecond), 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			is := &counting{}
			h := permittedHost{is}
			s, err := h.OpenSession(tt.ctx, "u-1")
			if err != nil {
				t.Fatal(err)
			}
			if err := s.QMP(tt.ctx, "query-status", nil, nil); err != nil {
				t.Errorf("a question: %v", err)
			}
			for _, err := range []error{h.Connect(tt.ctx, "u-1", ""), h.Start(tt.ctx, "u-1"), s.QMP(tt.ctx, "cont", nil, nil)} {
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

func confirmed(t *testing.T, lasts time.Duration) context.Context {
	ctx := NeedsPermission(t.Context())
	Permit(ctx, time.Now().Add(lasts))
	return context.WithoutCancel(ctx)
}
