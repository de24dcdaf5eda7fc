package control

import (
	"testing"

	"ftagent/internal/ft"
)

func TestAStartIsNotReportedWhileItsPauseIsUnknown(t *testing.T) {
	for name, test := range map[string]struct {
		guest *ft.Guest
		want  bool
	}{
		"not listed":            {nil, false},
		"not probed":            {&ft.Guest{State: ft.GuestPaused}, false},
		"probed before a pause": {&ft.Guest{State: ft.GuestPaused, Health: &ft.ReplicationHealth{}}, false},
		"known to be paused":    {&ft.Guest{State: ft.GuestPaused, Health: &ft.ReplicationHealth{Paused: true}}, true},
		"running":               {&ft.Guest{State: ft.GuestRunning}, true},
	} {
		if got := isStartReported(test.guest); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
