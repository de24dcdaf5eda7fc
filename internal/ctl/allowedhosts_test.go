package ctl

import (
	"encoding/json"
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// A flag that is not given must keep the guest's value, and an empty one must reach the leader as a request to clear it.
func TestProtectSendsOnlyTheHostsThatWereGiven(t *testing.T) {
	for want, command := range map[string][]string{
		`{}`:                            {"protect", "web"},
		`{"allowed":[]}`:                {"protect", "web", "--allowed-hosts", ""},
		`{"allowed":["a","b","x=y"]}`:   {"protect", "web", "--allowed-hosts", "a, b", "--allowed-hosts", "x=y"},
		`{"preferred":"host-a"}`:        {"protect", "web", "--prefer", "host-a"},
		`{"allowed":[],"preferred":""}`: {"protect", "web", "--prefer", "", "--allowed-hosts", ""},
	} {
		inTime(t, func(t *testing.T) {
			f := protects()
			if got := ftctl(t.Context(), f, append(command, "--to", "host-b", "--dry-run")...); got.code != 0 {
				t.Fatalf("%q: %+v", command, got)
			}
			if got, err := json.Marshal(agenttest.Sent[wire.ProtectRequest](f)[0].Hosts); err != nil || string(got) != want {
				t.Errorf("%q: got %s, %v; want %s", command, got, err, want)
			}
		})
	}
}

func TestMistakesInAllowedAndPreferredHosts(t *testing.T) {
	for want, command := range map[string][]string{
		`"" is neither the name of a host`:         {"protect", "web", "--allowed-hosts", "a,,b"},
		`"licence=" is neither the name of a host`: {"rule", "set", "win-*", "--allowed-hosts", "licence="},
		"cannot be combined with --all":            {"protect", "--all", "--prefer", "host-a"},
		`"host-x" matches no host`:                 {"place", "--cpu", "1", "--memory", "1GiB", "--replicas", "1", "--allowed-hosts", "host-x"},
	} {
		if got := ftctl(t.Context(), &fake{}, command...); got.code != exit.Usage || !strings.Contains(got.stderr, want) {
			t.Errorf("%q: got %+v, want a usage error with %q", command, got, want)
		}
	}
}
