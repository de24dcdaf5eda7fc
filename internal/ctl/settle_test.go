package ctl

import (
	"context"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// settling is a cluster whose leader makes no plan before a certain time.
type settling struct {
	*fake
	at time.Time
}

func (s settling) Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	if time.Now().Before(s.at) {
		return ft.Plan{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseUnsettled, Text: "cannot create a plan while the view is not settled: hosts joined or left less than 2s ago"}
	}
	return s.fake.Propose(ctx, r)
}

// A command for one guest waits for a host that has just come back, but not for ever.
func TestCommandsWaitForASettledView(t *testing.T) {
	tests := []struct {
		args  string
		after time.Duration
		code  int
	}{
		{"protect web --migrate host-b --dry-run", 5 * time.Second, 0},
		{"protect web --migrate host-b --dry-run", time.Hour, exit.Refused},
	}
	for _, tt := range tests {
		t.Run(tt.args+" after "+tt.after.String(), func(t *testing.T) {
			inTime(t, func(t *testing.T) {
				c := settling{protects(), time.Now().Add(tt.after)}
				c.protecting.Restart, c.protecting.Migrate = true, "host-b"
				c.status.Pairs = []ft.PairStatus{{Name: "web", Mechanism: ft.MechanismCOLO}}
				got := ftctl(t.Context(), c, strings.Fields(tt.args)...)
				if got.code != tt.code || strings.Contains(got.stderr, "not settled") != (tt.code != 0) {
					t.Errorf("%+v, want exit code %d", got, tt.code)
				}
			})
		})
	}
}
