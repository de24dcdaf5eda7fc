package systemd

import (
	"slices"
	"strings"
	"testing"
)

// A guest that is frozen for a backup cannot write, so it must not have to wait for an agent that hangs or does not start again.
func TestEachEndOfTheAgentThawsItsGuests(t *testing.T) {
	agent := settings(t, "ftagent.service")
	want := strings.Fields("-" + strings.Replace(strings.Join(agent["ExecStart"], " "), " run ", " thaw ", 1))
	if got := agent["ExecStopPost"]; !slices.Equal(got, want) || agent["WatchdogSec"] == nil {
		t.Errorf("ExecStopPost=%q and WatchdogSec=%q, want %q and a watchdog", got, agent["WatchdogSec"], want)
	}
}
