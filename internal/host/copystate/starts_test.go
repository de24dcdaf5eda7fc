package copystate

import (
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

func TestWhatTheNextAgentMakesOfAWithdrawal(t *testing.T) {
	tests := []struct {
		name     string
		starts   string
		state    ft.GuestState
		metadata *ft.PairMetadata
		holds    bool
	}{
		{name: "nothing has happened", state: ft.GuestShutOff, metadata: primary(3), holds: true},
		{name: "a start may still fail", state: ft.GuestIncoming, metadata: primary(3), holds: true},
		{name: "it was defined without metadata", state: ft.GuestShutOff, holds: true},
		{name: "it has a process", state: ft.GuestPaused, metadata: primary(3)},
		{name: "its owner has started and stopped it", starts: "started\n", state: ft.GuestShutOff, metadata: primary(3)},
		{name: "it has run under an older agent", state: ft.GuestShutOff, metadata: primary(4)},
		{name: "it was failed over", state: ft.GuestShutOff, metadata: primary(3, ft.Retire{})},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			files, failedAt := new(statefile.Memory), time.Unix(1000, 0)
			s := open(t, files)
			s.Written(failedAt, "u-1", primary(3))
			s.SetDown(failedAt, "u-1", Down{Why: StartWithdrawn, Failure: &ft.StartFailure{Reason: "no bridge", OwnWrites: ft.OwnWritesNone}})
			files.Write(StartMarker("u-1"), []byte(tt.starts))

			s = open(t, files)
			s.Follow(failedAt.Add(time.Minute), []ft.Guest{{UUID: "u-1", State: tt.state, Pair: tt.metadata}}, nil)
			if got := s.Of("u-1").Down.Failure; (got != nil) != tt.holds {
				t.Errorf("got %+v; want a withdrawal: %t", got, tt.holds)
			}
		})
	}
}
