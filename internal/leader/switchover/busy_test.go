package switchover

import (
	"errors"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestACancelledPlanIsNotToBeCancelledAgain(t *testing.T) {
	fault, _ := errors.AsType[*ft.Fault](BusyFault(&ft.Run{Cancel: &ft.Cancel{}}))
	if fault.Cause != ft.CauseInPlan || !strings.Contains(fault.Text, "is cancelled") || !strings.HasSuffix(fault.Hint, "ftctl cancel --abort-running") {
		t.Errorf("got %+v, want the advice to wait or to abort the running moves", fault)
	}
}
