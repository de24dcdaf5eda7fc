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

func TestWhatTheNextAgentMakesOfATermination(t *testing.T) {
	const running, off = ft.GuestRunning, ft.GuestShutOff
	tests := []struct {
		name   string
		starts string
		states []ft.GuestState // in listings that are 25 s apart
		holds  bool
	}{
		{name: "the process has exited", states: []ft.GuestState{off}, holds: true},
		{name: "the process exits late", states: []ft.GuestState{running, running, off, off}, holds: true},
		{name: "the process has survived", states: []ft.GuestState{running, running, running, off}},
		{name: "its owner starts it", states: []ft.GuestState{off, running}},
		{name: "its owner has started and stopped it", starts: "started\n", states: []ft.GuestState{off}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			files, now := new(statefile.Memory), time.Unix(1000, 0)
			s := open(t, files)
			s.Written(now, "u-1", primary(3))
			s.BeginTermination(now, "u-1", ft.BreakdownHang)
			s.save("u-1")
			files.Write(StartMarker("u-1"), []byte(tt.starts))

			s = open(t, files)
			for _, state := range tt.states {
				now = now.Add(25 * time.Second)
				s.Follow(now, []ft.Guest{{UUID: "u-1", State: state, Pair: primary(3)}}, nil)
			}
			if got := s.Terminations()["u-1"]; (got == ft.BreakdownHang) != tt.holds {
				t.Errorf("got %q; want a termination: %t", got, tt.holds)
			}
		})
	}
}
