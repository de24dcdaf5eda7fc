package ctl

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft/wire"
)

func TestProtectAsksWhetherAGuestHasClients(t *testing.T) {
	for _, tt := range []struct {
		name, flags, typed string
		asks, noClients    bool
	}{
		{name: "yes", typed: "y\ny\n", asks: true, noClients: true},
		{name: "no answer", typed: "\ny\n", asks: true},
		{name: "--yes is no answer", flags: "--yes", typed: "y\n"},
		{name: "the flag", flags: "--no-clients=false", typed: "y\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ours, theirs := openTerminal(t)
			defer ours.Close()
			defer theirs.Close()
			if _, err := ours.WriteString(tt.typed); err != nil {
				t.Fatal(err)
			}
			inTime(t, func(t *testing.T) {
				f := protects()
				f.Protecting.LocalNetworks = []string{"the network default"}
				var out output
				code := runWithLeader(t.Context(), Options{
					Args: strings.Fields("protect web " + tt.flags), Stdin: theirs, Stdout: &out, Stderr: &out, ConfigFile: "/nonexistent/ftagent.toml",
					Connect: func(Target) (Cluster, error) { return f, nil },
				})
				if asks := strings.Contains(out.String(), "no client needs to reach web"); code != 0 || asks != tt.asks {
					t.Errorf("exit %d, and it asks: %v, want %v\n%s", code, asks, tt.asks, out.String())
				}
				states := func(r wire.ProtectRequest) bool { return !r.Check && r.Hosts.NoClients != nil && *r.Hosts.NoClients }
				if got := slices.ContainsFunc(agenttest.Sent[wire.ProtectRequest](f), states); got != tt.noClients {
					t.Errorf("the request states that the guest has no clients: %v, want %v", got, tt.noClients)
				}
			})
		})
	}
}
