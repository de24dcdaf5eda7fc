package leader

import (
	"strings"
	"testing"
	"time"
)

func TestBraking(t *testing.T) {
	lost := time.Now()
	for _, tt := range []struct {
		always bool
		after  time.Duration
		want   string
	}{{true, 0, "moves resume after"}, {true, time.Hour, ""}, {false, time.Hour, "ftctl resume"}} {
		s := State{Brake: &Braked{Last: lost}, Settings: Settings{Reprotect: Reprotection{Always: tt.always}}}
		if got := s.Braking(lost.Add(tt.after)).String(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
