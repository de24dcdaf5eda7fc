package decide

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

// severitiesByCode has the severity that the catalogue promises for each reason that is critical or a warning.
var severitiesByCode = func() map[string]ft.Severity {
	byLevel := map[ft.ReasonLevel]ft.Severity{ft.LevelWarning: ft.SeverityWarning, ft.LevelCritical: ft.SeverityCritical}
	all := map[string]ft.Severity{}
	for _, kind := range reasons.All() {
		if severity, isProblem := byLevel[kind.Level]; isProblem {
			all[kind.Code] = severity
		}
	}
	return all
}()

// checkLevelsOfReasons checks, after the Steps of all tests, that the status does not contradict the catalogue: a guest whose reason
// is critical or a warning has a condition that is at least as severe. Planned work raises no condition by design.
func (w *world) checkLevelsOfReasons(v ft.View) {
	w.t.Helper()
	v = status.Shown(w.now, w.state, v)
	s := status.New(&v)
	s.Controls = &w.state.Ledger.Controls
	status.Publish(&s, w.now, w.state, &v)
	conditions := summary.Conditions(&s, w.now)
	for _, g := range s.Guests {
		if g.Reason != g.Explanation.Reason.String() || g.Detail != g.Explanation.Detail.String() {
			w.t.Errorf("%s: the codes %q are not those of %q and %q", g.Name, g.ReasonCodes, g.Reason, g.Detail)
		}
		for _, code := range g.Explanation.Reason.Codes() {
			severity, isProblem := severitiesByCode[code]
			covers := func(c ft.Condition) bool { return concerns(c, g) && c.Severity >= severity }
			if isProblem && !g.Planned && !slices.ContainsFunc(conditions, covers) {
				w.t.Errorf("%s has the reason %s, but no condition of the severity %v: %s", g.Name, code, severity, g.Reason)
			}
		}
	}
}

func concerns(c ft.Condition, g overview.GuestStatus) bool {
	if g.Pair != "" {
		return c.Pair == g.Pair
	}
	return c.Host == g.Host || g.Group != "" && c.Group == g.Group
}

func TestTheStatusOfAGuestHasTheCodesOfItsReasonAndItsDetail(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	if got := w.webLine().ReasonCodes; got != nil {
		t.Errorf("a healthy guest has the codes %q", got)
	}
	w.webOn("host-e").Transient = true
	if got, want := w.webLine().ReasonCodes, []string{"transient-stays-down"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	w.hosts["host-b"].state = ft.StateDead
	if got, want := w.webLine().ReasonCodes, []string{"replica-host-dead", "outdates-lost-replica"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
