package loop

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

func TestHowTheVotersLedgersCompare(t *testing.T) {
	const version = ft.LedgerNewest
	tests := []struct {
		name  string
		voter ft.LedgerOf
		want  Ledgers
	}{
		{name: "alike", voter: ft.LedgerOf{Applies: version, Has: version}},
		{name: "incomplete", voter: ft.LedgerOf{Applies: version, Has: version - 1}, want: Ledgers{Behind: true}},
		{name: "rolled back, so that aligning would not help", voter: ft.LedgerOf{Applies: version - 1, Has: version - 1}, want: Ledgers{Unable: []ft.HostID{"host-b"}}},
		{name: "more complete", voter: ft.LedgerOf{Applies: version + 1, Has: version + 1}, want: Ledgers{Ahead: "host-b"}},
	}
	for _, tt := range tests {
		var got Ledgers
		got.compare("host-b", tt.voter, version)
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestTheLongestRecordOfTheGuestsWins(t *testing.T) {
	for began, want := range map[int64]Ledgers{0: {}, 99: {Ahead: "host-b"}, 100: {}, 101: {Behind: true}} {
		var got Ledgers
		got.compareRecord("host-b", began, 100)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("from %d (-want +got):\n%s", began, diff)
		}
	}
}
