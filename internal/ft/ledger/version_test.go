package ledger

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// A voter has ignored an entry. When the leader's ledger replaces its own, it has the same data as the others.
func TestLedgerMakesVotersAlike(t *testing.T) {
	whole, poor := newBook(t), newBook(t)
	for _, e := range []Entry{
		{Kind: EntryDrain, Target: "rack=fd1"},
		{Kind: EntryFence, Target: "host-c"},
		{Kind: EntryCordon, Target: "host-b"},
	} {
		whole.must(e)
		if e.Kind != EntryFence {
			poor.must(e)
		}
	}
	if cmp.Equal(whole.ledger, poor.ledger) {
		t.Fatal("they are alike before: the test shows nothing")
	}
	all := whole.ledger.Clone()
	b, err := json.Marshal(Entry{Kind: EntryLedger, Ledger: &all, Version: ft.LedgerNewest, Term: 4, Leader: "host-b"})
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range []*Ledger{&whole.ledger, &poor.ledger} {
		var e Entry // each voter decodes its own copy
		if err := json.Unmarshal(b, &e); err != nil {
			t.Fatal(err)
		}
		if err := l.Apply(4, e); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff(poor.ledger, whole.ledger); d != "" {
		t.Errorf("the ledgers differ (-poor +whole):\n%s", d)
	}
	if l := whole.ledger; l.Version != ft.LedgerNewest || l.Leader != "host-b" || l.Events[len(l.Events)-1].Text != "host-b leads (term 4)" || !l.Controls.Cordoned("host-b") {
		t.Errorf("after it: version %d, leader %s, last event %q, %+v", l.Version, l.Leader, l.Events[len(l.Events)-1].Text, l.Controls)
	}
	before := whole.ledger.Clone()
	err = whole.ledger.Apply(4, Entry{Kind: EntryLedger, Ledger: &Ledger{}, Version: ft.LedgerNewest + 1, Term: 4})
	if err == nil || !cmp.Equal(whole.ledger, before) {
		t.Errorf("a version that nobody knows: %v", err)
	}
}

// The term of the last entry counts before the length, as in an election.
func TestWhichLedgerKnowsMore(t *testing.T) {
	for _, tt := range []struct {
		name    string
		o, than ft.LedgerOf
		want    bool
	}{
		{"longer", ft.LedgerOf{Stored: 9, StoredTerm: 2}, ft.LedgerOf{Stored: 8, StoredTerm: 2}, true},
		{"equal", ft.LedgerOf{Stored: 9, StoredTerm: 2}, ft.LedgerOf{Stored: 9, StoredTerm: 2}, false},
		{"longer, but of a leader that was cut off", ft.LedgerOf{Stored: 12, StoredTerm: 1}, ft.LedgerOf{Stored: 9, StoredTerm: 2}, false},
		{"shorter, but of the newest leader", ft.LedgerOf{Stored: 9, StoredTerm: 2}, ft.LedgerOf{Stored: 12, StoredTerm: 1}, true},
		{"without a term", ft.LedgerOf{Stored: 12}, ft.LedgerOf{Stored: 9, StoredTerm: 2}, true},
	} {
		if got := tt.o.KnowsMore(tt.than); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestALedgerIsNewUntilAnOlderLeaderWrites(t *testing.T) {
	older := Entry{Kind: EntryObserved, Term: 1}
	newer := Entry{Kind: EntryObserved, Term: 1, Applies: ft.LedgerNewest}
	raised := Entry{Kind: EntryLedger, Term: 1, Applies: ft.LedgerNewest, Version: versionMirrors, Ledger: &Ledger{New: true}}
	for _, tt := range []struct {
		name    string
		entries []Entry
		want    bool
	}{
		{"no entry", nil, true},
		{"only newer leaders", []Entry{newer, newer}, true},
		{"upgraded, and never used", []Entry{older, newer}, false},
		{"an older leader in between", []Entry{newer, older, newer}, false},
		{"it has got a version", []Entry{newer, raised, newer}, false},
	} {
		var l Ledger
		for _, e := range tt.entries {
			if err := l.Apply(1, e); err != nil {
				t.Fatal(err)
			}
		}
		if got := l.IsNew(); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
