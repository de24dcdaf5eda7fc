package webui

import (
	"context"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestADrainThatOnlyAnUnprotectedGuestHoldsUpAdvisesProtectingIt(t *testing.T) {
	for state, left := range map[overview.Service]string{overview.ServiceRunning: "1 guest.", overview.ServiceOff: "1 stopped guest."} {
		d := newTestActions(t, wire.AccessOperator)
		d.edit = func(s *overview.Status) {
			moveAllOff(s)
			s.HostsByName()["host-1"].Draining = true
			s.Guests = append(slices.Clone(s.Guests), overview.GuestStatus{Name: "old", UUID: "uuid-old", Host: "host-1", State: state})
		}
		page := d.view("?host=host-1")
		wantAll(t, page, "Still on this host: "+left, "ftctl protect old")
		wantNone(t, page, "ftctl drain host-1")
	}
}

// withRun is a Source with a current plan.
type withRun struct {
	Source
	run ft.Run
}

func (w withRun) Run(context.Context, string) (wire.RunView, error) {
	return wire.RunView{Run: w.run}, nil
}

func TestTheCancelButtonsSayWhatBecomesOfAClosedHost(t *testing.T) {
	for name, tt := range map[string]struct{ button, action, says, not string }{
		"a drain":              {"Cancel operation", "drain", "the host is reopened", "is not undone"},
		"its plan":             {"Cancel plan", "drain", "its host stays closed", "is reopened"},
		"a maintenance":        {"Cancel operation", "maintain", "the hosts that it has closed are reopened", "is not undone"},
		"another operation":    {"Cancel operation", "rebalance", "is not undone", "is reopened"},
		"a plan without drain": {"Cancel plan", "rebalance", "starts no more moves", "stays closed"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newTestActions(t, wire.AccessOperator).serving(wire.OperationStatus{ID: "t-1", Action: tt.action, State: wire.OperationRunning})
			run := ft.Run{Plan: ft.Plan{ID: "p-1"}, Outcome: ft.RunRunning}
			d.Source = withRun{d.Source, run}
			d.site.source = d.Source
			d.edit = func(s *overview.Status) {
				s.Run = new(run.Summary())
				s.Controls = &ft.Controls{}
				if tt.action == "drain" {
					s.Controls.Drains = []ft.Control{{Target: "host-1"}}
				}
			}
			page := d.click("", tt.button, "")
			wantAll(t, page, tt.says)
			wantNone(t, page, tt.not)
		})
	}
}

func TestAHostWhoseDrainHasFinishedIsEmpty(t *testing.T) {
	d := newTestActions(t, wire.AccessOperator)
	drainHost := func(s *overview.Status) { s.HostsByName()["host-1"].Draining = true }
	for _, view := range []string{"", "?tab=hosts", "?host=host-1"} {
		d.edit = drainHost
		wantAll(t, d.view(view), "<b>draining</b>")
		d.edit = func(s *overview.Status) { drainHost(s); moveAllOff(s) }
		wantAll(t, d.view(view), "<b>empty</b>")
		wantNone(t, d.view(view), "<b>draining</b>")
	}
}
