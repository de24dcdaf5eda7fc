package maintain

import (
	"context"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// With --restart-guests, the guests that a failed drain leaves behind go down with their host.
func TestTheStepOfADrainIsRepeatedWhileAHostIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := func(context.Context) (overview.Status, error) { return overview.Status{}, nil }
		r := operation.Local(read, operation.Running, ft.AuditInfo{}, operation.Discard)
		attempts := 0
		switchover := operation.Step{Do: func(context.Context, *operation.Run) error {
			if attempts++; attempts == 1 {
				return &ft.Fault{Code: ft.FaultUnavailable, Text: "host-c did not respond"}
			}
			return nil
		}}
		first := func(context.Context, Leader, *operation.State) []operation.Step { return []operation.Step{switchover} }
		current := &turn{Record: &Record{Run: r, State: &ft.Maintenance{}, Log: t.Logf}, stages: []stage{{first: first}}}
		if err := r.Try(t.Context(), func() error { return current.steps(t.Context(), nil, &r.State)[0].Do(t.Context(), r) }); err != nil {
			t.Errorf("the step has failed after %d attempts: %v", attempts, err)
		}
	})
}
