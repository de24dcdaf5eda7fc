package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// A leader is replaced by one command, like any other voter. Other changes fail at once without a leader.
func TestReplaceTheLeader(t *testing.T) {
	for _, tt := range []struct {
		args []string
		code int
	}{
		{[]string{"voters", "replace", "host-a"}, 0},
		{[]string{"voters", "add", "host-b"}, exit.Unavailable},
	} {
		inTime(t, func(t *testing.T) {
			f := &fake{}
			f.Before = agenttest.On(func(wire.VotersChange) error {
				if len(agenttest.Sent[wire.VotersChange](f)) > 3 {
					return nil
				}
				return &ft.Fault{Code: ft.FaultUnavailable, Text: "host-a has handed leadership over, so that it can be replaced", NotApplied: true}
			})
			if got := ftctl(t.Context(), f, tt.args...); got.code != tt.code {
				t.Errorf("%v: %+v, want exit %d", tt.args, got, tt.code)
			}
		})
	}
}

func TestTheStatusNamesDeadVoters(t *testing.T) {
	s := numbered(3, 3, 0)
	s.Hosts[2].State = ft.StateDead
	c := &fake{Reported: fdmatrix.Status(s), Layout: s}
	c.Reported.Failover = &overview.FailoverTerms{Voters: []ft.HostID{"host-1", "host-2", "host-3"}}
	const want = "VOTERS  2 of 3 are up, and a failover needs 2; dead: host-3"
	if got := ftctl(t.Context(), c, "status"); !strings.Contains(got.stdout, want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}
