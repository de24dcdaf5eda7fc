package ctl

import (
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
)

// A column that is no known label is named, not dropped in silence. --label takes it.
func TestColumnsLeftOut(t *testing.T) {
	s := numbered(1, 1, 0)
	s.Hosts[0].Labels.More = "room=1"
	table := filepath.Join(t.TempDir(), "racks.csv")
	if err := os.WriteFile(table, []byte("Name,Status,Room,Power Feed,Device\nhost-1,Active,2,feed-A,x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		flags, left string
		says        []string
	}{
		{"", "3 columns (Status, Power Feed, Device)", []string{"room=2"}},
		{"--label power-feed", "2 columns (Status, Device)", []string{"room=2", "power-feed=feed-A"}},
	} {
		got := ftctl(t.Context(), &fake{Layout: s}, append([]string{"labels", table}, strings.Fields(tt.flags)...)...)
		for _, text := range append(tt.says, "left out: "+tt.left) {
			if got.code != 0 || !strings.Contains(got.stdout, text) {
				t.Errorf("labels %s: exit %d, without %q\n%s%s", tt.flags, got.code, text, got.stdout, got.stderr)
			}
		}
	}
}

func TestCompareLabels(t *testing.T) {
	hosts := []ft.Host{
		{Name: "a", Labels: ft.Labels{Rack: "r1", Chassis: "c1"}}, // the table has no column for the chassis
		{Name: "b", Labels: ft.Labels{Rack: "r1"}},
		{Name: "c", Labels: ft.Labels{Rack: "r3"}},
	}
	table := map[ft.HostID]ft.Labels{"a": {Rack: "r1"}, "b": {Rack: "r2"}}
	got := compareLabels(hosts, table)
	want := []ui.LabelChange{{Host: "b", InFile: true, Now: "rack=r1", Then: "rack=r2"}, {Host: "c", Now: "rack=r3", Then: "rack=r3"}}
	if len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("%+v, not %+v", got, want)
	}
}

// Only this host's labels are written to the configuration, and the agent can still read it.
func TestWriteLabels(t *testing.T) {
	tier.Check(t)
	dir := t.TempDir()
	file, table := filepath.Join(dir, "ftagent.toml"), filepath.Join(dir, "racks.csv")
	for name, text := range map[string]string{
		file:  "# mine\n[host]\nname = \"host-a\"\n[policy]\nseparation = [\"rack\", \"power\"]\n",
		table: "host,rack,power\nhost-a,r1,feed-A+feed-B\nhost-b,r2,feed-A\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o640); err != nil {
			t.Fatal(err)
		}
	}
	starts := 0
	if errs, code := command(t.Context(), io.Discard, &starts, "labels", "--config", file, "--write", "host-b", table); code != 2 || !strings.Contains(errs, "this machine is host-a, not host-b") {
		t.Errorf("another host's: exit %d, %s", code, errs)
	}
	if errs, code := command(t.Context(), io.Discard, &starts, "labels", "--config", file, "--write", "host-a", table); code != 0 {
		t.Fatalf("exit %d: %s", code, errs)
	}
	doc, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c, err := config.Parse(file, doc)
	if err != nil || c.Host.Labels.Rack != "r1" || !slices.Equal(c.Host.Labels.More.Values("power"), []string{"feed-A", "feed-B"}) || !strings.Contains(string(doc), "# mine") {
		t.Errorf("%v\n%s", err, doc)
	}
	st, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	want, gid := os.FileMode(0o600), os.Getgid()
	if g, err := user.LookupGroup("ftagent"); err == nil {
		want = 0o640
		if os.Geteuid() == 0 {
			gid, _ = strconv.Atoi(g.Gid)
		}
	}
	if st.Mode().Perm() != want || int(st.Sys().(*syscall.Stat_t).Gid) != gid {
		t.Errorf("mode %o of group %d, want %o of %d: the agent cannot read it", st.Mode().Perm(), st.Sys().(*syscall.Stat_t).Gid, want, gid)
	}
}
