package decide

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/leader/view"
)

func apart(scope ft.Scope, level ft.Level, members ...string) ft.Rule {
	return ft.Rule{Name: "apart", Type: ft.RuleAntiAffinity, Members: members, Scope: scope, Level: level}
}

func together(members ...string) ft.Rule {
	return ft.Rule{Name: "together", Type: ft.RuleAffinity, Members: members, Level: ft.LevelRack}
}

// vm-1s moves from host-b (fd1) to host-c (fd2), which has vm-5s and the primary of vm-3. vm-2s is on
// host-d (fd2), and vm-4s on host-a (fd1).
func TestStartMakesNoRuleWorse(t *testing.T) {
	const starts, refused = "intent 1", "result 1 skipped rule"
	for _, tt := range []struct {
		name string
		rule ft.Rule
		want string
	}{
		{"onto the host of another", apart(ft.ScopeSecondary, ft.LevelHost, "vm-1", "vm-5"), refused},
		{"beside the host of another", apart(ft.ScopeSecondary, ft.LevelHost, "vm-1", "vm-2"), starts},
		{"into the rack of another", apart(ft.ScopeSecondary, ft.LevelRack, "vm-1", "vm-2"), refused},
		{"no worse than it is", apart(ft.ScopeSecondary, ft.LevelRack, "vm-1", "vm-2", "vm-4"), starts},
		{"primaries do not count", apart(ft.ScopeSecondary, ft.LevelHost, "vm-1", "vm-3"), starts},
		{"primaries count", apart(ft.ScopeBoth, ft.LevelHost, "vm-1", "vm-3"), refused},
		{"a rule for primaries", apart(ft.ScopePrimary, ft.LevelHost, "vm-1", "vm-5"), starts},
		{"a rule for others", apart(ft.ScopeSecondary, ft.LevelHost, "vm-2", "vm-5"), starts},
		{"the level is the host where none is named", apart(ft.ScopeSecondary, ft.LevelUnset, "vm-1", "vm-5"), refused},
		{"away from another", together("vm-1", "vm-4"), refused},
		{"towards another", together("vm-1", "vm-5"), starts},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.rules = []ft.Rule{tt.rule}
			w.apply(move(1, "vm-1", "host-b", "host-c"))
			if got := w.step()[0]; got != tt.want {
				t.Errorf("said %q, want %q", got, tt.want)
			}
		})
	}
}

// Two members would move to the same host. The second move is refused without waiting for a report.
func TestRuleCountsMovesUnderWay(t *testing.T) {
	w := newWorld(t)
	w.rules = []ft.Rule{apart(ft.ScopeSecondary, ft.LevelHost, "vm-1", "vm-6")}
	w.apply(move(1, "vm-1", "host-b", "host-d"), move(2, "vm-6", "host-e", "host-d"))
	w.want("intent 1", "result 2 skipped rule")
	if got := w.ledger.Run.Moves[1].Detail; got != "rule apart (anti-affinity) would be violated more than it is now" {
		t.Errorf("detail %q", got)
	}
}

// A rule may name pairs that do not exist yet or no longer exist.
func TestRuleOfAbsentPairs(t *testing.T) {
	s := newScene()
	s.pair("host-a", "host-b")
	s.in.Rules = []ft.Rule{apart(ft.ScopeBoth, ft.LevelHost, "vm-0", "vm-1", "vm-9"), together("vm-7", "vm-8")}
	v := view.Build(s.in)
	if diff := cmp.Diff(v.Snapshot.Rules, []ft.Rule{apart(ft.ScopeBoth, ft.LevelHost, "vm-1")}); diff != "" {
		t.Errorf("rules (-got +want):\n%s", diff)
	}
	want := []ft.Alarm{
		{Code: ft.AlarmRule, Text: "rule apart names guests that are not protected now: vm-0, vm-9"},
		{Code: ft.AlarmRule, Text: "rule together names guests that are not protected now: vm-7, vm-8"},
	}
	if diff := cmp.Diff(v.Alarms, want); diff != "" {
		t.Errorf("alarms (-got +want):\n%s", diff)
	}
	if err := v.Snapshot.Validate(); err != nil {
		t.Errorf("the snapshot: %v", err)
	}
	if len(s.in.Rules[0].Members) != 3 {
		t.Error("the configuration's rule was changed")
	}
}
