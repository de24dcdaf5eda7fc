package ctl

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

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
				c := protects()
				c.UnsettledUntil = time.Now().Add(tt.after)
				c.Protecting.Restart, c.Protecting.Migrate = true, "host-b"
				c.Reported.Pairs = []overview.PairStatus{{Name: "web", Mechanism: ft.MechanismCOLO}}
				got := ftctl(t.Context(), c, strings.Fields(tt.args)...)
				if got.code != tt.code || strings.Contains(got.stderr, "not settled") != (tt.code != 0) {
					t.Errorf("%+v, want exit code %d", got, tt.code)
				}
			})
		})
	}
}
