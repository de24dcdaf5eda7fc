package config

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func fileWith(t *testing.T, doc string) *Config {
	t.Helper()
	c, err := Parse("ftagent.toml", []byte(doc))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func warnsOf(c *Config, words string) bool {
	return slices.ContainsFunc(c.Warnings(), func(w string) bool { return strings.Contains(w, words) })
}

func TestClusterValuesOverrideTheFile(t *testing.T) {
	file := fileWith(t, "[policy]\nseparation = [\"pod\", \"power\"]\nattempts = 7\nmode = \"newer\"\n")
	state := ft.SettingsState{Values: ft.ClusterSettings{"policy.separation": `"rack"`, "policy.replan": "2"}}
	if got := file.InEffect(state).Policy; got.Separation != ft.LevelRack || len(got.Keys) > 0 || got.Attempts != 7 {
		t.Errorf("got %+v, want racks without a custom label, and 7 attempts", got)
	}
	if got := file.shown("policy.separation"); got != `["pod", "power"]` {
		t.Errorf("the file's configuration has changed to %s", got)
	}
	all := file.Describe(state)
	for _, want := range []wire.Setting{
		{Key: "policy.separation", Value: "rack", Source: wire.SourceCluster, Overrides: `["pod", "power"]`},
		{Key: "policy.replan", Value: "2", Source: wire.SourceCluster},
		{Key: "policy.attempts", Value: "7", Source: wire.SourceFile},
		{Key: "policy.mode", Value: "manual", Source: wire.SourceDefault},
	} {
		if !slices.Contains(all, want) {
			t.Errorf("%+v is missing from %+v", want, all)
		}
	}
}

func TestAHostLeavesOutTheValuesThatItCannotUse(t *testing.T) {
	file := fileWith(t, "[policy.weights]\nmemory = 0\ndisk = 0\nnic = 0\n")
	values := ft.ClusterSettings{"policy.weights.cpu": "0.0", "policy.newer": "1", "policy.mode": `"newer"`, "failover.fence": "true", "failover.mode": `"off"`}
	if err := file.CheckClusterSettings(values); err == nil || !strings.Contains(err.Error(), "all weights are 0") {
		t.Errorf("got %v, want an error about the weights", err)
	}
	got := file.InEffect(ft.SettingsState{Values: values})
	if got.Policy.Weights.CPU == 0 || got.Failover.Fence || got.Failover.Mode != "off" || len(got.ignored) != 4 || !warnsOf(got, "policy.newer") {
		t.Errorf("got %+v, %+v and the warnings %q", got.Policy, got.Failover, got.Warnings())
	}

	values = values.With(ft.ClusterSettings{"policy.weights.nic": "1.0"})
	if err := file.CheckClusterSettings(values); err != nil {
		t.Error(err)
	}
	if got := file.InEffect(ft.SettingsState{Values: values}).Policy.Weights; got != (ft.Weights{NIC: 1}) {
		t.Errorf("got the weights %+v, want only the network", got)
	}
}

// fullStore is a store whose disk can be full.
type fullStore struct {
	statefile.Memory
	err error
}

func (s *fullStore) Write(name string, data []byte) error {
	if s.err != nil {
		return s.err
	}
	return s.Memory.Write(name, data)
}

func TestSettingsApplyOnAFullDiskAndAreStoredLater(t *testing.T) {
	store := &fullStore{err: errors.New("no space left")}
	state := ft.SettingsState{Values: ft.ClusterSettings{"failover.mode": `"off"`}}
	live := OpenLive(Default(), store, zerolog.Nop())
	live.Adopt(state)
	if got := live.Get().Failover.Mode; got != "off" {
		t.Errorf("got %s, want off", got)
	}
	store.err = nil
	live.Adopt(state)
	if got := OpenLive(Default(), store, zerolog.Nop()).Get().Failover.Mode; got != "off" {
		t.Errorf("after a restart: got %s, want off", got)
	}
}
