package ledger_test

import (
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// A keepalive of a maintenance changes nothing else. If the keepalives stop, operators are notified.
func TestMaintenanceThatIsSilent(t *testing.T) {
	l := ledger.Ledger{Term: 1}
	write := func(m ft.Maintenance, at time.Time) error {
		return l.Apply(l.Term, ledger.Entry{Kind: ledger.EntryMaintain, Term: l.Term, Maintenance: &m, AuditInfo: ft.AuditInfo{At: at}})
	}
	wrong := func() string {
		for _, c := range summary.Conditions(&overview.Status{Controls: &l.Controls}, time.Now()) {
			return c.Key
		}
		return ""
	}
	m := ft.Maintenance{Count: 1, On: "adm1", Batches: [][]ft.HostID{{"host-a"}}}
	if err := write(m, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	if got, want := wrong(), "maintenance//silent"; got != want {
		t.Errorf("after an hour: %q, want %q", got, want)
	}
	events := len(l.Events)
	other := m
	if other.On = "adm2"; !errors.Is(write(other, time.Now()), ledger.ErrMaintenance) {
		t.Error("a sign of life of another machine is taken")
	}
	if err := write(m, time.Now()); err != nil || wrong() != "" || len(l.Events) != events {
		t.Errorf("after a sign of life: %v, %q, %+v", err, wrong(), l.Controls.Maintenance)
	}
}
