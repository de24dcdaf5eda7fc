package checkup

import (
	"testing"

	"ftagent/internal/config"
)

// What only the leader uses must be the same on all voters, so it changes the digest; a host's own settings do not.
func TestDigest(t *testing.T) {
	read := func(doc string) *config.Config {
		t.Helper()
		c, err := config.Parse("ftagent.toml", []byte(doc))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	same := digest(read(""), nil)
	for _, tt := range []struct {
		name, doc string
		same      bool
	}{
		{"the host's name", "[host]\nname = \"host-b\"\n", true},
		{"separation", "[policy]\nseparation = \"host\"\n", false},
		{"failover", "[failover]\nmode = \"confirm\"\n", false},
		{"the schedule of verifications", "[verify]\nevery = \"24h\"\n", false},
		{"the wait for a replica", "[protect]\nrebuild_after = \"1m\"\n", false},
		{"a setting that the digest leaves out", "[protect]\nafter_delay = \"7s\"\n", true},
		{"a fence device", "[[fence]]\nagent = \"fence_ipmilan\"\noptions = { ip = \"{host}-ipmi\" }\n", false},
		{"a receiver of notifications", "[[notify]]\nname = \"pager\"\nprogram = \"/etc/ftagent/pager\"\n", false},
	} {
		if got := digest(read(tt.doc), read(tt.doc).Notify) == same; got != tt.same {
			t.Errorf("%s: the digest is the same: %v, want %v", tt.name, got, tt.same)
		}
	}
}

func TestPortsOfSecondariesAreTried(t *testing.T) {
	for _, tt := range []struct {
		kind   string
		halves int
		want   bool
	}{{"colo", 0, false}, {"colo", 1, true}, {"mirror", 0, true}} {
		if got := probesSecondaryPorts(&config.Config{Protect: config.Protect{Kind: tt.kind}}, tt.halves); got != tt.want {
			t.Errorf("protect.kind %s, %d halves: %v, want %v", tt.kind, tt.halves, got, tt.want)
		}
	}
}
