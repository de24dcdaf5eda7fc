package config

import (
	"os"
	"testing"
)

// Files written by the released version, or shipped with it, are still valid.
func TestReleasedFiles(t *testing.T) {
	for _, name := range []string{"ftagent.toml", "packaged.toml"} {
		b, err := os.ReadFile("../../test/mixed/testdata/released/" + name)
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

func TestTheReplicationAddressHasAnEarlierName(t *testing.T) {
	const now, earlier = "[replication]\naddress = \"10.0.1.1\"\n", "[colo]\naddress = \"10.0.2.1\"\n"
	for file, want := range map[string]string{now: "10.0.1.1", earlier: "10.0.2.1", earlier + now: "10.0.1.1"} {
		if c, err := Parse("ftagent.toml", []byte(file)); err != nil || c.ReplicationAddress() != want {
			t.Errorf("%q: got %+v, %v: want %s", file, c, err, want)
		}
	}
}
