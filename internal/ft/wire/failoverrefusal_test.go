package wire

import (
	"errors"
	"slices"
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

func TestARefusalHasOnlyTheCodesOfTheReasonThatItNames(t *testing.T) {
	codes := []string{"host-silent"}
	changed := &ft.PairProtection{DefinitionChanges: "it has a new disk"}
	for name, test := range map[string]struct {
		view    FailoverView
		request FailoverRequest
		want    []string
	}{
		"unsafe":             {view: FailoverView{UnsafeReason: "it may run"}, want: codes},
		"needs --force":      {view: FailoverView{ForceReason: "it may run"}, want: codes},
		"with side effects":  {view: FailoverView{ForceReason: "it is off", SideEffects: "it starts"}, want: codes},
		"changed definition": {view: FailoverView{ForceReason: "it is off", Protection: changed}},
		"outdated replica":   {view: FailoverView{UnsafeReason: "no replica", Outdated: &ft.OutdatedReplica{ForceReason: "it may run"}}, request: FailoverRequest{Outdated: true}},
	} {
		test.view.ReasonCodes = codes
		fault, isFault := errors.AsType[*ft.Fault](test.view.Refusal("web", test.request))
		if !isFault || !slices.Equal(fault.ReasonCodes, test.want) {
			t.Errorf("%s: got %#v, want a fault with the codes %q", name, fault, test.want)
		}
	}
}
