package config

import (
	"os"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"

	"github.com/google/go-cmp/cmp"
)

// The packaged file keeps all its comments. Each setting replaces the line where it is commented out.
func TestWriteIntoThePackagedFile(t *testing.T) {
	packaged, err := os.ReadFile("../../packaging/ftagent.toml")
	if err != nil {
		t.Fatal(err)
	}
	edits := []Edit{
		{"host.name", Text("host-b")},
		{"host.labels.rack", Text("r2")},
		{"cluster.join", List([]string{"10.0.0.1:7946"})},
		{"cluster.voters", List([]ft.HostID{"host-a"})},
		{"gossip.key_file", Text("/k")},
		{"tls.ca", Text("/ca")},
		{"tls.cert", Text("/c")},
		{"tls.key", Text("/y")},
	}
	got, err := Write("x.toml", packaged, edits...)
	if err != nil {
		t.Fatal(err)
	}
	was, is := strings.Split(string(packaged), "\n"), strings.Split(string(got), "\n")
	if len(was) != len(is) {
		t.Fatalf("%d lines became %d", len(was), len(is))
	}
	var changed []string
	for i := range was {
		if was[i] != is[i] {
			changed = append(changed, is[i])
		}
	}
	want := []string{`name = "host-b"`, `rack = "r2"`, `join = ["10.0.0.1:7946"]`, `voters = ["host-a"]`, `key_file = "/k"`, `ca = "/ca"`, `cert = "/c"`, `key = "/y"`}
	if diff := cmp.Diff(changed, want); diff != "" {
		t.Errorf("changed lines (-got +want):\n%s", diff)
	}
	c, err := Parse("x.toml", got)
	if err != nil || c.Host.Name != "host-b" || c.Host.Labels.Rack != "r2" || !slices.Equal(c.Cluster.Join, []string{"10.0.0.1:7946"}) {
		t.Errorf("read back %+v, %v", c, err)
	}
	again, err := Write("x.toml", got, edits...)
	if err != nil || string(again) != string(got) {
		t.Errorf("written twice it is another file, %v", err)
	}
}

func TestWrite(t *testing.T) {
	tests := []struct{ name, doc, key, value, want, err string }{
		{"a new table", "# mine\n", "tls.ca", `"/a"`, "", "tls.cert"}, // not valid without the other settings
		{"a new key in a table", "[host]\n# why\n", "host.name", `"a"`, "[host]\nname = \"a\"\n# why\n", ""},
		{"the live one, not the comment", "[host]\n#name = \"x\"\nname = \"y\" # z\n", "host.name", `"a"`, "[host]\n#name = \"x\"\nname = \"a\"\n", ""},
		{"only its own table", "[log]\n[host]\n", "host.name", `"a"`, "[log]\n[host]\nname = \"a\"\n", ""},
		{"a table that is missing", "[log]\n", "host.name", `"a"`, "[log]\n\n[host]\nname = \"a\"\n", ""},
		{"a list over lines", "[cluster]\njoin = [\n \"a:1\"]\n", "cluster.join", `[]`, "", "line 2"},
		{"a bad value", "", "host.name", `"a b"`, "", "host.name"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := Write("x.toml", []byte(tt.doc), Edit{tt.key, tt.value})
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Errorf("error %v, want one with %q", err, tt.err)
				}
				return
			}
			if err != nil || string(got) != tt.want {
				t.Errorf("got %q, %v\nwant %q", got, err, tt.want)
			}
		})
	}
}
