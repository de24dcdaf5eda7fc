package restores

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
)

func TestTheCommandThatCompletesAJointRestore(t *testing.T) {
	var restore ft.RestoreProgress
	restore.Members = []string{"uuid-1", "uuid-2"}
	for name, want := range map[string]string{
		"web":  "ftctl restore db web --in-place",
		"-web": "ftctl restore --in-place -- -web db",
	} {
		s := &overview.Status{Guests: []overview.GuestStatus{{UUID: "uuid-1", Name: name}, {UUID: "uuid-2", Name: "db"}}}
		if got := repeatCommand(s, &ledger.Ledger{}, restore); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
