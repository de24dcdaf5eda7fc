package ledger_test

import (
	"errors"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// An operator may act between the leader's decision and its entry.
func TestAnOperatorOvertakesARule(t *testing.T) {
	rules := func(c ledger.RuleChange) ledger.Entry { return ledger.Entry{Kind: ledger.EntryObserved, Rules: &c} }
	protect := func(rule string) ledger.Entry {
		guest := ft.LeaseHolder{Pair: "web", UUID: "u", Host: "a"}
		return ledger.Entry{Kind: ledger.EntryStandalone, Instance: &guest, Protect: &ft.PairSettings{Mechanism: ft.MechanismMirror}, Rule: rule}
	}
	note := func(was, is ft.RuleStage) ledger.Entry {
		return rules(ledger.RuleChange{GuestChanges: []ledger.RuleGuestChange{{UUID: "u", Was: was, Is: ledger.RuleGuest{Stage: is}}}})
	}
	tests := []struct {
		name    string
		between ledger.Entry
		wantErr error
		want    ft.RuleStage
	}{
		{"nothing", rules(ledger.RuleChange{}), nil, ft.RuleCopying},
		{"unprotect", rules(ledger.RuleChange{Exempt: "u"}), ledger.ErrRuleOvertaken, ft.RuleExempt},
		{"protect", protect(""), ledger.ErrRuleOvertaken, ""},
		{"rule remove", rules(ledger.RuleChange{Remove: "*"}), ledger.ErrRuleOvertaken, ft.RuleRefused},
		{"pause", ledger.Entry{Kind: ledger.EntryPause}, ledger.ErrRuleOvertaken, ft.RuleRefused},
	}
	for _, tt := range tests {
		l := ledger.Ledger{Version: ft.LedgerNewest, Rules: ft.StandingRules{{Pattern: "*"}}}
		var err error
		for _, e := range []ledger.Entry{note("", ft.RuleWaiting), tt.between, note(ft.RuleWaiting, ft.RuleRefused), protect("*")} {
			e.Applies = ft.LedgerNewest
			err = errors.Join(err, l.Apply(0, e))
		}
		if got := l.RuleGuests["u"].Stage; !errors.Is(err, tt.wantErr) || got != tt.want {
			t.Errorf("%s: got %q, %v; want %q, %v", tt.name, got, err, tt.want, tt.wantErr)
		}
	}
}
