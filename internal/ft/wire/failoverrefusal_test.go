package wire

import (
	"errors"
	"testing"

	"ftagent/internal/ft"
)

// A switchover is refused during a suspension too, so the hint must first say how to end the suspension.
func TestTheRefusedFailoverOfASuspendedGuestSaysHowToResumeMirroring(t *testing.T) {
	view := FailoverView{UnsafeReason: "it has no current replica", PrimaryIsServing: true, Protection: &ft.PairProtection{Suspended: &ft.Suspension{}}}
	const want = "when its backup has finished, run ftctl suspend-mirror db --end; once it is protected again, move it with ftctl switch db"
	fault := new(ft.Fault)
	if err := view.Refusal("db", FailoverRequest{}); !errors.As(err, &fault) || fault.Hint != want {
		t.Errorf("got %v with the hint %q, want the hint %q", err, fault.Hint, want)
	}
}
