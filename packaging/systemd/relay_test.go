package systemd

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// settings returns the words of each setting of a unit.
func settings(t *testing.T, unit string) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(unit)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, "="); ok {
			all[key] = append(all[key], strings.Fields(value)...)
		}
	}
	return all
}

// The guests' writes wait while the relay is down, so nothing but the end of the host may stop it.
func TestNothingStopsTheRelay(t *testing.T) {
	relay, socket, agent := settings(t, "ftagent-relay.service"), settings(t, "ftagent-relay.socket"), settings(t, "ftagent.service")
	for _, key := range []string{"PartOf", "BindsTo", "Requisite", "StopWhenUnneeded", "StopPropagatedFrom", "PropagatesStopTo"} {
		if relay[key] != nil || socket[key] != nil || agent[key] != nil {
			t.Errorf("%s may stop the relay", key)
		}
	}
	for key, want := range map[string]string{"Requires": "ftagent-relay.socket", "Restart": "always", "StartLimitIntervalSec": "0", "RuntimeDirectoryPreserve": "yes"} {
		if !slices.Equal(relay[key], []string{want}) {
			t.Errorf("%s=%q, want %q", key, relay[key], want)
		}
	}
}

// Units stop in the reverse of their order: first the others are told, then the guests end, then the agent and the relay.
func TestOrderOfAShutdown(t *testing.T) {
	for _, tt := range []struct{ unit, key, want string }{
		{"ftagent.service", "Wants", "ftagent-relay.service"},
		{"ftagent.service", "Wants", "ftagent-shutdown.service"},
		{"ftagent.service", "After", "ftagent-relay.service"},
		{"ftagent.service", "After", "polkit.service"},
		{"ftagent.service", "After", "virtstoraged.service"},
		{"ftagent.service", "After", "virtnetworkd.service"},
		{"ftagent.service", "After", "virtsecretd.service"},
		{"ftagent.service", "After", "virtlockd.service"},
		{"ftagent.service", "After", "virtlogd.service"},
		{"ftagent-shutdown.service", "After", "ftagent.service"},
		{"ftagent-shutdown.service", "After", "libvirt-guests.service"},
		{"ftagent-shutdown.service", "After", "virt-guest-shutdown.target"},
		{"ftagent-shutdown.service", "Wants", "virt-guest-shutdown.target"},
		{"ftagent.service", "Before", "libvirt-guests.service"},
		{"ftagent-relay.service", "Before", "libvirt-guests.service"},
		{"ftagent-relay.service", "After", "network.target"},
	} {
		if got := settings(t, tt.unit)[tt.key]; !slices.Contains(got, tt.want) {
			t.Errorf("%s: %s=%q, want %s among them", tt.unit, tt.key, got, tt.want)
		}
	}
}
