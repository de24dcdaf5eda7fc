package cluster

import (
	"math"
	"slices"
	"time"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/monitor/report"
)

// compareReport checks the figures that ftctl report derives from the record against the simulator's own record.
func (m *month) compareReport() {
	r, err := report.Build(report.Since(m.began), m.truth.ledger.Uptime, &overview.Status{}, m.clock())
	if err != nil || len(r.Guests) != len(m.guests) || r.Guests[0].ID != m.plain.uuid {
		m.t.Fatalf("%v: the report does not list all guests, the unprotected one first: %+v", err, r.Guests)
	}
	for _, got := range r.Guests {
		g := m.guest(got.ID)
		var running, expected float64
		for _, p := range m.periods[g] {
			if p.State.Runs() {
				running += float64(p.Seconds())
			}
			if p.State != uptime.Stopped {
				expected += float64(p.Seconds())
			}
		}
		bound := time.Duration(len(m.periods[g])) * precision
		for _, p := range got.Periods {
			if p.Bounded { // It begins with the last confirmation of the record.
				bound += uptime.ConfirmEvery
			}
		}
		tolerance := 100*bound.Seconds()/expected + 0.001
		if want := 100 * running / expected; math.Abs(*got.Percent-want) > tolerance {
			m.t.Errorf("%s was available for %.3f %%, want %.3f %% within %.3f", g.name, *got.Percent, want, tolerance)
		}
		if warnings := report.Warnings(&got); slices.Contains(warnings, "backups missed") != (m.missed[g] > 0) || got.WithoutBackups != (m.taken[g] == 0) {
			m.t.Errorf("%s has the warnings %q, but %d backups were taken and %d missed", g.name, warnings, m.taken[g], m.missed[g])
		}
	}
}
