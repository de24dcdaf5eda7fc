package config

import (
	"maps"
	"os"
	"strings"
	"testing"
)

// Files written by the released version, or shipped with it, are still valid.
func TestReleasedFiles(t *testing.T) {
	for _, name := range []string{"ftagent.toml", "packaged.toml"} {
		b, err := os.ReadFile("../../test/stored/testdata/0.1-plan/" + name)
		if err != nil {
			t.Fatal(err)
		}
		c, err := Parse(name, b)
		if err != nil || len(c.Unknown) > 0 {
			t.Fatalf("%v, %v", err, c.Unknown)
		}
		if name == "ftagent.toml" && (c.Host.Name != "host-a" || c.Host.Labels.Rack != "r1" || len(c.Cluster.Voters) != 3 || !c.TLS.On() || c.Gossip.Advertise != "10.0.0.1:7946") {
			t.Errorf("got %+v", c)
		}
	}
}

func TestEverySettingOfTheLatestReleaseIsReadWithoutAWarning(t *testing.T) {
	b, err := os.ReadFile("testdata/settings-0.5.toml")
	if err != nil {
		t.Fatal(err)
	}
	c, err := Parse("ftagent.toml", b)
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Warnings(); got != nil {
		t.Errorf("got the warnings %q", got)
	}
	if public, err := Public(b); err != nil || strings.Contains(string(public), TakenOut) {
		t.Errorf("a bundle would lack settings: %v\n%s", err, public)
	}
}

func TestEarlierNames(t *testing.T) {
	const one, other = "\naddress = '10.0.1.1'\nports = '2000-2099'\n", "\naddress = '10.0.2.1'\nports = '3000-3099'\n"
	for file, wantWarnings := range map[string]int{
		"[replication]" + one:                    0,
		"[colo]" + one:                           0,
		"[colo]" + one + "[replication]" + one:   0,
		"[colo]" + other + "[replication]" + one: 2,
		"replication = {address = '10.0.1.1', ports = '2000-2099'}\n[colo]" + other: 2,
	} {
		c, err := Parse("ftagent.toml", []byte(file))
		if err != nil {
			t.Fatal(err)
		}
		if c.ReplicationAddress() != "10.0.1.1" || c.Replication.Ports != (Ports{2000, 2099}) {
			t.Errorf("%q: got %+v", file, c.Replication)
		}
		if got := strings.Join(c.Warnings(), "\n"); strings.Count(got, "colo.") != wantWarnings {
			t.Errorf("%q: got %q, want %d warnings about the names", file, got, wantWarnings)
		}
	}
}

// The new host may have a released version, or be rolled back to one.
func TestANewHostInheritsOnlyReleasedSpellings(t *testing.T) {
	c, err := Parse("ftagent.toml", []byte("verify = {every = '6 days', bandwidth = '1gbit'}\nreplication.ports = '2000-2099'"))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.Shared(), (map[string]string{"verify.every": `"144h"`, "verify.bandwidth": `"119MiB/s"`}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
