package plans_test

import (
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/operation/plans"
)

func TestAStartWaitsOnlyForTheLeadersOwnPlan(t *testing.T) {
	for isAutomatic, want := range map[bool]ft.Cause{true: "", false: ft.CauseInPlan} {
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.NewLeader(operationtest.Protected("web", "host-a"))
			l.Lock()
			l.Execute(l.Store(ft.Move{Pair: "web", To: "host-b", Auto: isAutomatic}))
			own := l.Store()
			l.Unlock()
			checkErr := plans.CheckStart(t.Context(), l, own.ID)
			r := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard)
			err := r.Try(t.Context(), func() error { return plans.Start(t.Context(), l, r, own.ID) })
			if ft.CauseOf(checkErr) != want || ft.CauseOf(err) != want || isAutomatic && l.Count("plan p-2 is applied") != 1 {
				t.Errorf("the check returns %v and the start %v, want the cause %q", checkErr, err, want)
			}
		})
	}
}
