package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// What would stop the round is said before it begins.
func TestRoundThatWouldStop(t *testing.T) {
	three := func(f *fleet) {
		g := database("")
		g.Keep, g.Members = 2, append(g.Members, ft.GroupMember{Instance: ft.Instance{Domain: "pg-3", Host: "host-3"}, Demand: ft.Resources{CPU: 1}})
		f.Layout.Groups = []ft.Group{g}
	}
	for _, tt := range []struct {
		name, args string
		do         func(f *fleet)
		code       int
		says       string
	}{
		{name: "nothing would", args: "--all"},
		{name: "a member of a group has nowhere to go", args: "host-2", do: three, code: exit.Refused, says: "pg-2 on host-2: on every other open host, one failure would take down too many of the group's members (group db)"},
		{name: "it may go down", args: "host-2 --restart-guests", do: three},
		{
			name: "the only voter", args: "host-1 --restart-guests", do: func(f *fleet) { f.VoterHosts = []ft.HostID{"host-1"} }, code: exit.Refused,
			says: "nothing was done\nftctl: host-1: 1 of 1 voters would be stopped",
		},
		{
			name: "a replica is not in sync", args: "--all --restart-guests", code: exit.Refused, says: "web cannot be moved off host-2 now, because its replica is not in sync",
			do: func(f *fleet) {
				half := func(h ft.HostID) *ft.Instance { return &ft.Instance{Domain: "web", Host: h} }
				f.Layout.Pairs = []ft.Pair{{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("host-2"), Secondaries: []ft.Instance{*half("host-1")}}}
				f.copies = ft.ProtectionSeeding
			},
		},
		{name: "a host is dead", args: "--all", do: func(f *fleet) { f.Host("host-3").State = ft.StateDead }, says: "LEFT OUT  host-3 is dead"},
		{name: "the host is dead", args: "host-3", do: func(f *fleet) { f.Host("host-3").State = ft.StateDead }, code: exit.Refused, says: "nothing was done: host-3 is dead"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(numbered(3, 3, 0))
				if tt.do != nil {
					tt.do(f)
				}
				got := ftctl(t.Context(), f, append([]string{"maintain", "--each", "true", "--yes"}, strings.Fields(tt.args)...)...)
				begun := f.Ledger.Controls.Maintenance != nil
				if got.code != tt.code || begun != (tt.code == 0) || !strings.Contains(got.stdout+got.stderr, tt.says) {
					t.Errorf("exit %d, want %d, %q\n%s%s", got.code, tt.code, tt.says, got.stdout, got.stderr)
				}
			})
		})
	}
}

// A host may not restart itself, whatever its name in the cluster is.
func TestRoundOnItsOwnHost(t *testing.T) {
	for name, refused := range map[string]bool{"host-2": true, "host-2.example.com": true, "host-20": false, "host-9": false} {
		synctest.Test(t, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "ftagent.toml")
			if err := os.WriteFile(file, []byte("[host]\nname = \""+name+"\"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			f := newFleet(numbered(3, 3, 0))
			var out output
			code := runWithLeader(t.Context(), Options{
				Args: []string{"maintain", "--all", "--each", "true", "--yes"}, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, ConfigFile: file,
				Connect: func(Target) (Cluster, error) { return f, nil },
			})
			if is := code == exit.Refused && strings.Contains(out.String(), "this machine is one of the hosts, host-2"); is != refused || !is && code != 0 {
				t.Errorf("%s: exit %d, want it refused: %v\n%s", name, code, refused, out.String())
			}
		})
	}
}
