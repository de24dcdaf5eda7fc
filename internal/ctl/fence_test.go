package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestFenceCommand(t *testing.T) {
	is := func(p ft.FencePhase, detail string) wire.FenceView {
		return wire.FenceView{Host: "host-b", State: ft.StateDead, By: "host-a", Phase: p, Detail: detail, Devices: []ft.FenceDevice{{Agent: "fence_x"}}}
	}
	running, heard := is(ft.FenceRunning, ""), is(ft.FenceOff, "fence_x")
	heard.State = ft.StateAlive
	tests := []struct {
		name, args string
		is         []wire.FenceView // the first one is the state before it begins
		code       int
		stdout     string // the end of stdout
		stderr     string
	}{
		{name: "it takes a moment", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceNone, ""), running, running, is(ft.FenceOff, "fence_x")}, stdout: "host-b was powered off by fence_x\n"},
		{name: "an earlier one had failed", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceFailed, "before"), running, is(ft.FenceOff, "fence_x")}, stdout: "was powered off by fence_x\n"},
		{name: "it fails", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceNone, ""), running, is(ft.FenceFailed, "fence_x: no answer")}, code: 1, stderr: "ftctl: host-b may still be powered on: fence_x, no answer\n"},
		{name: "it is heard for a moment", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceNone, ""), heard, heard, is(ft.FenceOff, "fence_x")}, stdout: "was powered off by fence_x\n"},
		{name: "it is heard", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceNone, ""), heard, is(ft.FenceFailed, "it was heard")}, code: 1, stderr: "ftctl: host-b may still be powered on: it was heard\n"},
		{name: "its leader is lost", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceNone, ""), running, is(ft.FenceNone, "")}, code: 4, stderr: "ftctl: the leader has changed, and it is not known whether host-b is powered off\n"},
		{name: "it never ends", args: "fence host-b --yes", is: []wire.FenceView{is(ft.FenceNone, ""), running}, code: 4, stderr: "ftctl: host-b is being powered off; the result is not known\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inTime(t, func(t *testing.T) {
				c := &fake{FenceViews: tt.is}
				got := ftctl(t.Context(), c, strings.Fields(tt.args)...)
				if got.code != tt.code || !strings.HasSuffix(got.stdout, tt.stdout) || !strings.HasPrefix(got.stderr, tt.stderr) {
					t.Errorf("%d, %q, %q; want %d, %q, %q", got.code, got.stdout, got.stderr, tt.code, tt.stdout, tt.stderr)
				}
				if len(agenttest.Sent[wire.FenceRequest](c)) != 1 || agenttest.Sent[wire.FenceRequest](c)[0] != (wire.FenceRequest{Host: "host-b", By: "ann@host-a"}) {
					t.Errorf("asked %+v", agenttest.Sent[wire.FenceRequest](c))
				}
			})
		})
	}
}

// If a device says off for a host that is alive, it belongs to another machine.
func TestFenceTestFindsTheWrongMachine(t *testing.T) {
	for state, code := range map[ft.HostState]int{ft.StateAlive: 1, ft.StateDead: 0} {
		c := &fake{FenceViews: []wire.FenceView{{Host: "host-b", By: "host-a", State: state, Devices: []ft.FenceDevice{{Agent: "fence_x", Power: ft.PowerOff}}}}}
		got := ftctl(t.Context(), c, "fence", "--test", "host-b")
		if got.code != code || strings.Contains(got.stdout, "another machine") != (code == 1) {
			t.Errorf("a host that is %v: %d, %q", state, got.code, got.stdout)
		}
	}
}
