package ctl

import (
	"encoding/json"
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestTheOrderOfAProtectedGuestIsChanged(t *testing.T) {
	for _, tt := range []struct {
		args    string
		code    int
		changes int
		request string
	}{
		{args: "web --priority 0", changes: 1, request: `{"priority":0}`},
		{args: "web --after db --after dns", changes: 1, request: `{"after":["db","dns"]}`},
		{args: "web --after=", changes: 1, request: `{"after":[]}`},
		{args: "web --priority -3 --dry-run", request: `{"priority":-3}`},
		{args: "--all --priority 1", code: 2},
	} {
		inTime(t, func(t *testing.T) {
			c := protects()
			c.Protecting.Secondary = &ft.Instance{Host: "host-c"}
			got := ftctl(t.Context(), c, strings.Fields("protect "+tt.args)...)
			if got.code != tt.code || len(realProtections(c)) != tt.changes || len(agenttest.Sent[agenttest.Applied](c)) > 0 {
				t.Fatalf("%s: %+v, asked %+v", tt.args, got, agenttest.Sent[wire.ProtectRequest](c))
			}
			for i, r := range agenttest.Sent[wire.ProtectRequest](c) {
				if request, _ := json.Marshal(r.Start); string(request) != tt.request || i == 0 && !r.Check {
					t.Errorf("%s: request %d has %s, check %v: want %s", tt.args, i, request, r.Check, tt.request)
				}
			}
		})
	}
}
