package ctl

import (
	"encoding/json"
	"strings"
	"testing"

	"ftagent/internal/ft"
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
			c.protecting.Secondary = &ft.Instance{Host: "host-c"}
			got := ftctl(t.Context(), c, strings.Fields("protect "+tt.args)...)
			if got.code != tt.code || len(c.realProtections()) != tt.changes || len(c.applied) > 0 {
				t.Fatalf("%s: %+v, asked %+v", tt.args, got, c.protections)
			}
			for i, r := range c.protections {
				if request, _ := json.Marshal(r.Start); string(request) != tt.request || i == 0 && !r.Check {
					t.Errorf("%s: request %d has %s, check %v: want %s", tt.args, i, request, r.Check, tt.request)
				}
			}
		})
	}
}
