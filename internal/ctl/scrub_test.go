package ctl

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

func TestSecretsAreTakenOut(t *testing.T) {
	var s scrubber
	s.addSecrets([]byte("# of the boards\nlogin=root\npassword=hunter2=\n\nabc\n"))
	for _, tt := range []struct{ in, want string }{
		{"the board of host-a refused hunter2=", "the board of host-a refused (taken out)"},
		{"-----BEGIN PRIVATE KEY-----\nMIG\n-----END PRIVATE KEY-----\nrest", "(taken out)\nrest"},
		{`Post "https://hooks.example.org/services/T0/B0/x": EOF`, `Post "https://hooks.example.org/(taken out)": EOF`},
		{"qemu+tls://ann:pw@host-b/system", "qemu+tls://host-b/system"},
		{"Authorization: Bearer abcdef", "Authorization: (taken out)"},
		{`curl -H "authorization: Basic YW5uOnB3" -d x`, `curl -H "authorization: (taken out)" -d x`},
		{"Authorization: Bearer hunter2=, password: hunter2=", "Authorization: (taken out), password: (taken out)"},
		{"Authorization: abcdef", "Authorization: (taken out)"},
		{`{"headers":{"Authorization":"Bearer abcdef"}}`, `{"headers":{"Authorization":"(taken out)"}}`},
		{"it sent bearer abcdef to us", "it sent bearer (taken out) to us"},
		{`{\"token\":\"abcdef\"}`, `{\"token\":\"(taken out)\"}`},
		{`{\"Authorization\": \"Bearer abcdef\", \"n\": 1}`, `{\"Authorization\": \"(taken out)\", \"n\": 1}`},
		{`{\\\"password\\\":\\\"ab\cdef\\\"}`, `{\\\"password\\\":\\\"(taken out)\\\"}`},
		{"X-Auth-Token: abcdef db_password=abcdef", "X-Auth-Token: (taken out) db_password=(taken out)"},
		{"password = x1y2z3, user=ann", "password = (taken out), user=ann"},
		{"key MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=", "key (taken out)"},
		{"ftctl join ft1-AbCdEfGhIjKlMnOpQrStUvWxYz", "ftctl join (taken out)"},
		{"the token has expired: plan p-b4d7895378ea goes on", "the token has expired: plan p-b4d7895378ea goes on"},
	} {
		if got := s.scrubText(tt.in); got != tt.want {
			t.Errorf("%s\ngot  %s\nwant %s", tt.in, got, tt.want)
		}
	}
}

func snapshotOf(t *testing.T, path string) ft.Snapshot {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, err := snapshot.Decode(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// numberedPairs returns a cluster whose names sort differently by bytes and in natural order. All pairs are non-compliant.
func numberedPairs() ft.Snapshot {
	s := ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	for h := range 12 {
		s.Hosts = append(s.Hosts, ft.Host{
			Name: ft.HostID(fmt.Sprintf("host-%d", h+1)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", h/2+1)},
			Capacity: ft.Resources{CPU: 64, MemoryMiB: 262144}, Free: ft.Resources{CPU: 48, MemoryMiB: 196608},
		})
	}
	for p := range 24 {
		name, at := fmt.Sprintf("vm-%d", p+1), p%12
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Primary: &ft.Instance{Domain: name, Host: s.Hosts[at].Name}, Secondaries: []ft.Instance{{Domain: name + "-s", Host: s.Hosts[at^1].Name}},
			Demand: ft.Resources{CPU: 2, MemoryMiB: 4096},
		})
	}
	return s
}

// With replaced names the plan has the same moves.
func TestAnonymousSnapshotGivesTheSamePlan(t *testing.T) {
	files, err := filepath.Glob("../../cmd/ftctl/testdata/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("%v, %v", files, err)
	}
	snaps := map[string]ft.Snapshot{"numbered": numberedPairs()}
	for _, path := range files {
		snaps[path] = snapshotOf(t, path)
	}
	moved := 0
	for path, snap := range snaps {
		var s scrubber
		s.chooseReplacements(snap, nil, nil)
		out, err := s.scrubJSON(snap.Canonical(), "")
		if err != nil {
			t.Fatal(err)
		}
		for _, h := range snap.Hosts {
			if bytes.Contains(out, []byte(`"`+h.Name+`"`)) {
				t.Errorf("%s: %s is left", path, h.Name)
			}
		}
		other, err := snapshot.Decode(bytes.NewReader(out))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		plan := func(snap ft.Snapshot) (all []ft.Move) {
			o, err := planner.OptionsOf(snap.Policy, wire.PlanRequest{})
			if err != nil {
				t.Fatal(err)
			}
			p, err := planner.Plan(snap, o)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range p.Moves {
				m.Reason = ""
				all = append(all, m)
			}
			return all
		}
		want := plan(snap)
		for i := range want {
			m := &want[i]
			m.Pair, m.With, m.Domain, m.From, m.To = s.scrubText(m.Pair), s.scrubText(m.With), s.scrubText(m.Domain), ft.HostID(s.scrubText(string(m.From))), ft.HostID(s.scrubText(string(m.To)))
		}
		moved += len(want)
		if d := cmp.Diff(plan(other), want, cmp.Comparer(func(a, b ft.Level) bool { return a == b })); d != "" {
			t.Errorf("%s (-got +want):\n%s", path, d)
		}
	}
	if moved == 0 {
		t.Error("nothing was moved")
	}
}

func TestNamesInTexts(t *testing.T) {
	snap := ft.Snapshot{
		Hosts: []ft.Host{{Name: "web", Labels: ft.Labels{Rack: "r1"}}, {Name: "web-2"}}, Pairs: []ft.Pair{{Name: "alive"}},
		Groups: []ft.Group{{Name: "etcd", Members: []ft.GroupMember{{Instance: ft.Instance{Domain: "etcd-1"}}}}},
	}
	var s scrubber
	s.chooseReplacements(snap, []string{"lone"}, []string{"ann"})
	for in, want := range map[string]string{
		"web: web-2:7947 (rack=r1) said 10.0.0.7:7947, ann@web": "n7-host: n8-host:7947 (rack=n6-place) said address-1:7947, n2-person@n7-host",
		"/srv/alive.qcow2 at 12:30:00 on 127.0.0.1":             "/srv/n1-guest.qcow2 at 12:30:00 on 127.0.0.1",
		"website":                  "website",
		"etcd: etcd-1 beside lone": "n3-guest: n4-guest beside n5-guest",
	} {
		if got := s.scrubText(in); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", in, got, want)
		}
	}
	if out, err := s.scrubJSON([]byte(`{"state": "alive", "name": "alive", "web": 1}`), ""); err != nil || string(out) != `{"n7-host":1,"name":"n1-guest","state":"alive"}`+"\n" {
		t.Errorf("%s, %v", out, err)
	}
}
