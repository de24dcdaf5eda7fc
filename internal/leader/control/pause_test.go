package control

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func TestTheDefaultPauseHasNoEndUntilTheUpgradeIsFinished(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	if pause, note := requestedPause(wire.Operation{}, ft.LedgerServing-1, now); !pause.End().IsZero() || !strings.Contains(note, "does not end automatically") {
		t.Errorf("during an upgrade: got %v and %q, want no end, and a note about that", &pause, note)
	}
	if pause, _ := requestedPause(wire.Operation{}, ft.LedgerServing, now); !pause.EndsAfter.Equal(now.Add(2*time.Hour)) || !pause.Until.IsZero() {
		t.Errorf("after an upgrade: got %+v, want an end after two hours", pause)
	}
}

func TestWhichRequestChangesAPause(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	soon, tomorrow := now.Add(time.Minute), now.Add(24*time.Hour)
	tests := []struct {
		name        string
		current     ft.Pause
		request     wire.Operation
		wantChanged bool
	}{
		{"an endless one is not shortened", ft.Pause{}, wire.Operation{Reason: "cables"}, false},
		{"a long one is not shortened", ft.Pause{Until: tomorrow}, wire.Operation{Reason: "cables"}, false},
		{"a duration shortens it", ft.Pause{}, wire.Operation{ForS: 60}, true},
		{"the default is repeated", ft.Pause{EndsAfter: now.Add(ft.DefaultPause - time.Second)}, wire.Operation{}, false},
		{"the default is extended", ft.Pause{EndsAfter: soon}, wire.Operation{}, true},
		{"the default becomes endless", ft.Pause{EndsAfter: soon}, wire.Operation{Forever: true}, true},
		{"a short one is kept", ft.Pause{Until: soon}, wire.Operation{}, false},
		{"a short one is replaced for other work", ft.Pause{Until: soon}, wire.Operation{Reason: "cables"}, true},
		{"an expired one is replaced", ft.Pause{Until: now}, wire.Operation{}, true},
	}
	for _, tt := range tests {
		if changed := !isPausedAsRequested(&tt.current, tt.request, now); changed != tt.wantChanged {
			t.Errorf("%s: changed is %t, want %t", tt.name, changed, tt.wantChanged)
		}
	}
}
