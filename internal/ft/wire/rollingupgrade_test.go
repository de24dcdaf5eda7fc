package wire

import (
	"errors"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestAStatusWithoutGuestsNamesTheLeader(t *testing.T) {
	bare := overview.Status{Leader: new(ft.HostID("host-a"))}
	for _, answer := range []any{&bare, &Round{Status: &bare}} {
		if err := CheckAnswer(answer); !ft.HasCode(err, ft.FaultRefused) || !strings.Contains(err.Error(), "host-a is older than 0.8") {
			t.Errorf("%T: got %v, want a refusal that names the leader", answer, err)
		}
	}
	for _, answer := range []any{&overview.Status{Leader: bare.Leader, GuestCount: &overview.GuestCount{}}, &Round{}, &ft.Plan{}} {
		if err := CheckAnswer(answer); err != nil {
			t.Errorf("%T: %v", answer, err)
		}
	}
}

func TestAnUnknownRequestAsksForAnUpgrade(t *testing.T) {
	tests := []struct {
		name        string
		fault       ft.Fault
		wantRefusal bool
	}{
		{name: "a route", fault: ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoEndpoint}, wantRefusal: true},
		{name: "a key", fault: ft.Fault{Code: ft.FaultInput, Field: "colour"}, wantRefusal: true},
		{name: "another mistake", fault: ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoPair}},
	}
	for _, tt := range tests {
		got := ExplainUnknownRequest("host-a", tt.fault)
		isRefusal := got.Code == ft.FaultRefused && strings.HasPrefix(got.Hint, "upgrade ftagent")
		if isRefusal != tt.wantRefusal || got.Cause != tt.fault.Cause || got.Field != tt.fault.Field {
			t.Errorf("%s: got %+v", tt.name, got)
		}
	}
}

func TestAnUnfinishedUpgradeGetsItsRemedy(t *testing.T) {
	refusal := &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseUpgrading, Text: "operations can be stored only after the cluster's upgrade is finished"}
	got, _ := errors.AsType[*ft.Fault](ExplainUnfinishedUpgrade(refusal))
	if got == nil || !strings.Contains(got.Text, "upgrade to 0.8") || !strings.Contains(got.Hint, "ftctl cluster finish-upgrade") {
		t.Errorf("got %+v, want the release and the command", got)
	}
	if got := ExplainUnfinishedUpgrade(&ft.Fault{Code: ft.FaultUnavailable}); !ft.HasCode(got, ft.FaultUnavailable) {
		t.Errorf("got %v, want the error unchanged", got)
	}
}
