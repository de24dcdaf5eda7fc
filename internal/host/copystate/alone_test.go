package copystate

import (
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
)

func TestWhenAHostVouchesForARetiredCopy(t *testing.T) {
	required := primary(3)
	required.Replication = &ft.Replication{Generation: 3, State: ft.ProtectionProtected, ReplicaRequired: true, Peer: ft.Peer{Host: "host-b"}}
	for _, tt := range []struct {
		name                      string
		last                      *ft.PairMetadata
		startsBefore, startsAfter string
		overridden, want          bool
	}{
		{name: "its writes waited for the replica", last: required, want: true},
		{name: "it had no replica", last: primary(3)},
		{name: "it had no label"},
		{name: "an operator has let it go on", last: required, overridden: true},
		{name: "it was restarted", last: required, startsBefore: "started\n"},
		{name: "the retired copy was started", last: required, startsAfter: "started\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			files, now := new(statefile.Memory), time.Unix(1000, 0)
			s := open(t, files)
			s.Written(now, "u-1", tt.last)
			if tt.overridden {
				s.Override("u-1", tt.last.Replication.Generation)
			}
			files.Write(StartMarker("u-1"), []byte(tt.startsBefore))
			s.Written(now, "u-1", primary(3, ft.Retire{}))
			files.Write(StartMarker("u-1"), []byte(tt.startsAfter))
			s.save("u-1")
			if got := open(t, files).Of("u-1").NeverAlone(); got != tt.want {
				t.Errorf("got %t, want %t", got, tt.want)
			}
			wantAlone := tt.overridden || tt.startsBefore+tt.startsAfter != ""
			if got := open(t, files).Of("u-1").RanAlone(); got != wantAlone {
				t.Errorf("got ran alone %t, want %t", got, wantAlone)
			}
		})
	}
}

func TestAListingThatShowsARetirementFirst(t *testing.T) {
	required := primary(3)
	required.Replication = &ft.Replication{Generation: 3, State: ft.ProtectionProtected, ReplicaRequired: true, Peer: ft.Peer{Host: "host-b"}}
	retired := []ft.Guest{{UUID: "u-1", Pair: primary(3, ft.Retire{})}}
	for _, isSameAgent := range []bool{true, false} {
		files, now := new(statefile.Memory), time.Unix(1000, 0)
		s := open(t, files)
		s.Written(now, "u-1", required)
		s.save("u-1")
		if !isSameAgent {
			s = open(t, files)
		}
		s.Follow(now.Add(time.Second), retired, nil)
		s.Written(now.Add(2*time.Second), "u-1", retired[0].Pair)
		if got := s.Of("u-1").NeverAlone(); got != isSameAgent {
			t.Errorf("with the same agent %t: got never alone %t", isSameAgent, got)
		}
	}
}
