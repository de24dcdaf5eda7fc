package summary_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader/rules"
	"ftagent/internal/monitor/summary"
)

func withRule() *world {
	w := newWorld()
	w.state.Ledger.Rules = ft.StandingRules{{Pattern: "w*", WaitS: 300}}
	w.remembers(ft.RuleWaiting, time.Hour)
	return w
}

func (w *world) remembers(stage ft.RuleStage, ago time.Duration) {
	w.state.Ledger.RuleGuests = map[string]ledger.RuleGuest{"uuid-web": {Stage: stage, Host: "b", Since: now.Add(-ago), Why: "no room"}}
}

func (w *world) ruleWork() rules.RuleWork {
	_, v := w.bare()
	return rules.Follow(now, w.state, &v)
}

// The status says of each guest what its rule then does.
func TestWhichGuestsARuleTakes(t *testing.T) {
	tests := []struct {
		name   string
		change func(*world, *ft.Guest)
		due    bool
		says   string
	}{
		{"it has waited", func(*world, *ft.Guest) {}, true, "when its turn comes"},
		{"it is new", func(w *world, _ *ft.Guest) { w.remembers(ft.RuleWaiting, time.Minute) }, false, "after 14:34"},
		{"it has run", func(_ *world, g *ft.Guest) { g.State = ft.GuestShutOff }, true, "when its turn comes"},
		{"an old definition is elsewhere", func(w *world, _ *ft.Guest) { w.plain("web", "a").State = ft.GuestShutOff }, true, "when its turn comes"},
		{"a template", func(w *world, g *ft.Guest) { g.State, w.state.Ledger.RuleGuests = ft.GuestShutOff, nil }, false, "not been seen running"},
		{"transient", func(_ *world, g *ft.Guest) { g.Transient = true }, false, "transient"},
		{"ignored", func(w *world, _ *ft.Guest) { w.state.Settings.Ignore = []string{"web"} }, false, "protect.ignore"},
		{"exempt", func(w *world, _ *ft.Guest) { w.remembers(ft.RuleExempt, time.Hour) }, false, "exempted"},
		{"refused", func(w *world, _ *ft.Guest) { w.remembers(ft.RuleRefused, time.Hour) }, true, "cannot protect it; no room"},
		{"a pause", func(w *world, _ *ft.Guest) { w.state.Ledger.Controls.Pause = &ft.Pause{} }, false, "later (paused)"},
		{"its host is dead", func(w *world, _ *ft.Guest) { w.kill("b") }, false, "is dead"},
		{"a test guest", func(w *world, g *ft.Guest) { g.Name, w.state.Ledger.Rules[0].Pattern = "ftagent-test", "*" }, false, "ftagent's own"},
		{"another name", func(_ *world, g *ft.Guest) { g.Name = "db" }, false, ""},
		{"in a pair", func(_ *world, g *ft.Guest) { g.Pair = &ft.PairMetadata{Name: "p", Role: ft.RolePrimary} }, false, ""},
		{"in a group", func(_ *world, g *ft.Guest) {
			g.Group = &ft.GroupMetadata{Name: "g", Keep: 1, Version: 1, Members: []ft.GroupGuest{{UUID: g.UUID, Name: g.Name}, {UUID: "other", Name: "other"}}}
		}, false, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := withRule()
			tt.change(w, w.plain("web", "b"))
			if due := w.ruleWork().Due; len(due) > 0 != tt.due || tt.due && due[0].Host != "b" {
				t.Errorf("due are %+v, want it to be due on b: %v", due, tt.due)
			}
			s := w.status()
			warns := strings.Contains(causes(s), "/rule")
			if got := s.Guests[0].Reason; !strings.Contains(got, tt.says) || warns != (tt.name == "refused") {
				t.Errorf("got %q and %v, want %q", got, summary.Problems(s, now), tt.says)
			}
		})
	}
}

func TestTheNextLeaderFinishesWhatARuleHasBegun(t *testing.T) {
	w := withRule()
	settings := ft.PairSettings{Mechanism: ft.MechanismMirror}
	w.plain("web", "b").Pair = new(settings.Primary("web", 0))
	record, err := ownership.Guest{UUID: "uuid-web"}.Protect("web", "b", settings, now)
	if err != nil {
		t.Fatal(err)
	}
	w.state.Ledger.Ownership = []ownership.Guest{record}
	w.remembers(ft.RuleCopying, time.Second)
	if got := w.ruleWork(); len(got.Unrequested) != 1 || got.Capacity != ft.DefaultPolicy().Limits.Cluster-1 {
		t.Errorf("got %+v, want a request that counts against the limit", got)
	}
}

func TestARuleFollowsTheResultOfItsOperation(t *testing.T) {
	failed := func(ago time.Duration, cause ft.Cause) ledger.Task {
		fault := &ft.Fault{Cause: cause, Text: "no host"}
		return ledger.Task{Guest: "web", UUID: "uuid-web", AuditInfo: ft.AuditInfo{By: ft.RuleBy, At: now.Add(-ago)}, Ended: now.Add(-ago), Error: ledger.TaskErrorOf(fault)}
	}
	tests := []struct {
		name      string
		tasks     []ledger.Task
		wantDue   bool
		wantRetry time.Duration
	}{
		{name: "an operator's operation runs", tasks: []ledger.Task{{Claims: ledger.Claims{Guests: []string{"uuid-web"}}}}},
		{name: "it has failed", tasks: []ledger.Task{failed(0, "")}, wantRetry: time.Minute},
		{name: "it has failed again", tasks: []ledger.Task{failed(31*time.Minute, ""), failed(0, "")}, wantRetry: 30 * time.Minute},
		{name: "it was cancelled", tasks: []ledger.Task{failed(0, ft.CauseCancelled)}, wantRetry: 30 * time.Minute},
		{name: "it was replaced", tasks: []ledger.Task{failed(0, ft.CauseReplaced)}, wantDue: true},
		{name: "it failed in an earlier stage", tasks: []ledger.Task{failed(2*time.Hour, "")}, wantDue: true},
	}
	for _, tt := range tests {
		w := withRule()
		w.plain("web", "b")
		w.state.Ledger.Tasks = tt.tasks
		var want []ledger.RuleGuestChange
		if tt.wantRetry > 0 {
			refused := ledger.RuleGuest{Stage: ft.RuleRefused, Host: "b", Since: now, Why: "no host", Retry: now.Add(tt.wantRetry)}
			want = append(want, ledger.RuleGuestChange{UUID: "uuid-web", Was: ft.RuleWaiting, Is: refused})
		}
		if got := w.ruleWork(); len(got.Due) > 0 != tt.wantDue || !slices.Equal(got.GuestChanges, want) {
			t.Errorf("%s: got %+v, want the changes %+v, and due: %v", tt.name, got, want, tt.wantDue)
		}
	}
}
