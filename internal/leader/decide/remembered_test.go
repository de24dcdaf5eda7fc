package decide

import (
	"testing"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
)

// host-d is no voter, and died before the leader's agent started.
func TestAnUnprotectedGuestOfAHostThatGossipDoesNotKnow(t *testing.T) {
	const restore = "ftctl restore web --in-place"
	for _, tt := range []struct {
		name      string
		was       uptime.State
		unsettled bool
		want      overview.Service
		help      string
	}{
		{name: "it was running", was: uptime.Unprotected, want: overview.ServiceDown, help: restore},
		{name: "it was shut off", was: uptime.Stopped, want: overview.ServiceOff, help: restore},
		{name: "the leader is still discovering hosts", was: uptime.Unprotected, unsettled: true, want: overview.ServiceUnknown},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			delete(w.hosts, "host-d")
			w.hasPoint(w.now)
			old := uptime.Guest{Identity: uptime.Identity{ID: uuidOf("web"), Name: "web", Host: "host-d"}, Current: uptime.Period{State: tt.was}}
			w.ledger.Uptime.Guests = append(w.ledger.Uptime.Guests, &old)
			if tt.unsettled {
				w.since = w.now
			}
			if got := w.webLine(); got.State != tt.want || got.Help.Line != tt.help {
				t.Errorf("got %v with the advice %q, want %v with %q", got.State, got.Help.Line, tt.want, tt.help)
			}
		})
	}
}
