package exit

import (
	"fmt"
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestEveryFormOfAnErrorKeepsItsReasonCodes(t *testing.T) {
	reason := (&ft.ReasonKind{Code: "paused", Text: "it is paused"}).With()
	fault := reason.Fault(ft.FaultRefused)
	for _, err := range []error{reason, fault, Restate(fault, Failed, "nothing was changed", "")} {
		if got := ReasonCodesOf(fmt.Errorf("web: %w", err)); !slices.Equal(got, []string{"paused"}) {
			t.Errorf("%T: got %q, want paused", err, got)
		}
	}
	if got := ReasonCodesOf(New(Failed, "no route", "")); got != nil {
		t.Errorf("got %q, want none", got)
	}
}

func TestARefusalAfterAChangeIsAFailure(t *testing.T) {
	for _, test := range []struct {
		err           Error
		changes, want int
	}{
		{Error{Code: Refused}, 0, Refused},
		{Error{Code: Refused}, 1, Failed},
		{Error{Code: Refused, CoversRequest: true}, 1, Refused},
		{Error{Code: Refused, CoversRequest: true}, 2, Failed},
		{Error{Code: Unavailable}, 1, Unavailable},
	} {
		if got := test.err.AfterChanges(test.changes); got != test.want {
			t.Errorf("%+v after %d changes: got %d, want %d", test.err, test.changes, got, test.want)
		}
	}
}

func TestARefusalOfTheLeaderKeepsItsReasonCodes(t *testing.T) {
	refusal := (&ft.ReasonKind{Code: "paused", Text: "it is paused"}).With().Refusal(ft.RefusedBusy)
	if got := ReasonCodesOf(refusal); !slices.Equal(got, []string{"paused"}) {
		t.Errorf("got %q, want the code paused", got)
	}
}
