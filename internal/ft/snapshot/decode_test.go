package snapshot_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/snapshot"
)

// small is a snapshot with only the required fields.
const small = `{
  "version": 1,
  "hosts": [
    {"name": "h1", "capacity": {"cpu": 8, "memory_mib": 8192, "disk_gib": 100, "nic_mbps": 1000},
                   "free": {"cpu": 4, "memory_mib": 4096, "disk_gib": 50, "nic_mbps": 500}},
    {"name": "h2", "capacity": {"cpu": 8, "memory_mib": 8192, "disk_gib": 100, "nic_mbps": 1000},
                   "free": {"cpu": 4, "memory_mib": 4096, "disk_gib": 50, "nic_mbps": 500}}
  ],
  "pairs": [
    {"name": "p1", "primary": {"domain": "p1p", "host": "h1"}, "secondary": {"domain": "p1s", "host": "h2"},
     "demand": {"cpu": 1, "memory_mib": 1024, "disk_gib": 10, "nic_mbps": 10}}
  ]
}`

func TestDecodeDefaults(t *testing.T) {
	got, err := snapshot.Decode(strings.NewReader(small))
	if err != nil {
		t.Fatal(err)
	}
	host := func(name ft.HostID) ft.Host {
		return ft.Host{
			Name: name, Capacity: ft.Resources{CPU: 8, MemoryMiB: 8192, DiskGiB: 100, NICMbps: 1000},
			Free: ft.Resources{CPU: 4, MemoryMiB: 4096, DiskGiB: 50, NICMbps: 500}, State: ft.StateAlive,
		}
	}
	want := ft.Snapshot{
		Version: 1,
		Policy: ft.Policy{
			Separation: ft.LevelRack, Approach: ft.ApproachAuto,
			Weights: ft.Weights{CPU: 0.4, Memory: 0.3, Disk: 0.2, NIC: 0.1}, Limits: ft.Limits{Cluster: 5, HostOut: 2, HostIn: 2},
		},
		Hosts: []ft.Host{host("h1"), host("h2")},
		Pairs: []ft.Pair{{
			Name: "p1", Mechanism: ft.MechanismReplicated, Primary: &ft.Instance{Domain: "p1p", Host: "h1"},
			Secondaries: []ft.Instance{{Domain: "p1s", Host: "h2"}}, Demand: ft.Resources{CPU: 1, MemoryMiB: 1024, DiskGiB: 10, NICMbps: 10},
		}},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("defaults (-want +got):\n%s", d)
	}
}

func TestDecodePartialPolicyAndRule(t *testing.T) {
	in := strings.Replace(small, `"version": 1,`, `"version": 1,
		"policy": {"weights": {"nic": 0}, "limits": {"host_in": 7, "domain_out": 3}},
		"rules": [{"name": "r", "type": "affinity", "members": ["p1"]}],`, 1)
	s, err := snapshot.Decode(strings.NewReader(in))
	if err != nil {
		t.Fatal(err)
	}
	three := 3
	want := ft.DefaultPolicy()
	want.Weights.NIC, want.Limits.HostIn, want.Limits.DomainOut = 0, 7, &three
	if d := cmp.Diff(want, s.Policy); d != "" {
		t.Errorf("policy (-want +got):\n%s", d)
	}
	rule := ft.Rule{Name: "r", Type: ft.RuleAffinity, Members: []string{"p1"}, Scope: ft.ScopeSecondary, Level: ft.LevelHost}
	if d := cmp.Diff([]ft.Rule{rule}, s.Rules); d != "" {
		t.Errorf("rules (-want +got):\n%s", d)
	}
}

func TestDecodeFaults(t *testing.T) {
	pair2 := `, {"name": "p2", "primary": {"domain": "x", "host": "h1"}, "secondary": null, "demand": {"cpu": 1, "memory_mib": 1, "disk_gib": 1, "nic_mbps": 1}}` + "\n  ]\n}"
	tests := []struct{ name, old, new, want string }{
		{"unknown field", `"name": "p1",`, `"name": "p1", "colour": 1,`, `pairs[0].colour: unknown field "colour"`},
		{"unknown field on top", `"version": 1,`, `"version": 1, "hots": [],`, `hots: unknown field "hots"`},
		{"unknown field deep", `"disk_gib": 50,`, `"disk_gib": 50, "gpu": 1,`, `hosts[0].free.gpu: unknown field "gpu"`},
		{"unknown field odd name", `"version": 1,`, `"version": 1, "a b": [],`, `"a b": unknown field "a b"`},
		{"unknown field in null-able half", `"domain": "p1p",`, `"domain": "p1p", "hosst": "h1",`, `pairs[0].primary.hosst: unknown field "hosst"`},
		{"field twice", `"name": "h1",`, `"name": "h1", "name": "h1",`, `hosts[0].name: duplicate field`},
		{"wrong case", `"name": "h1"`, `"Name": "h1"`, `hosts[0].Name: unknown field "Name"`},
		{"host twice", `"name": "h2"`, `"name": "h1"`, `hosts[1].name: "h1" twice`},
		{"pair twice", "\n  ]\n}", strings.Replace(pair2, "p2", "p1", 1), `pairs[1].name: "p1" twice`},
		{"rule twice", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "affinity", "members": ["p1"]}, {"name": "r", "type": "affinity", "members": ["p1"]}],`, `rules[1].name: "r" twice`},
		{"guest twice", "\n  ]\n}", strings.Replace(pair2, `"x"`, `"p1p"`, 1), `pairs[1].primary.domain: "p1p" on host "h1" already belongs to pair "p1"`},
		{"no such host", `"host": "h2"`, `"host": "h9"`, `pairs[0].secondary.host: no host "h9"`},
		{"no such primary host", `"domain": "p1p", "host": "h1"`, `"domain": "p1p", "host": ""`, `pairs[0].primary.host: no host ""`},
		{"free above capacity", `"free": {"cpu": 4`, `"free": {"cpu": 9`, `hosts[0].free.cpu: 9 is above the capacity of 8`},
		{"negative", `"capacity": {"cpu": 8`, `"capacity": {"cpu": -8`, `hosts[0].capacity.cpu: -8 is negative`},
		{"negative demand", `"disk_gib": 10,`, `"disk_gib": -1,`, `pairs[0].demand.disk_gib: -1 is negative`},
		{"negative copy", `"name": "p1",`, `"name": "p1", "copy_gib": -1,`, `pairs[0].copy_gib: -1 is negative`},
		{"fraction", `"disk_gib": 10,`, `"disk_gib": 1.5,`, `pairs[0].demand.disk_gib: 1.5 is not an integer`},
		{"exponent", `"disk_gib": 10,`, `"disk_gib": 1e1,`, `pairs[0].demand.disk_gib: 1e1 is not an integer`},
		{"huge", `"disk_gib": 10,`, `"disk_gib": 99999999999999999999,`, `pairs[0].demand.disk_gib: 99999999999999999999 is too large`},
		{"large", `"disk_gib": 10,`, `"disk_gib": 99999999999999999,`, `pairs[0].demand.disk_gib: 99999999999999999 is too large`},
		{"text for a number", `"disk_gib": 10,`, `"disk_gib": "10",`, `pairs[0].demand.disk_gib: not an integer`},
		{"number for text", `"name": "p1"`, `"name": 1`, `pairs[0].name: not a string`},
		{"number for a flag", `"name": "p1",`, `"name": "p1", "pinned": 1,`, `pairs[0].pinned: not true or false`},
		{"object for a list", `"version": 1,`, `"version": 1, "rules": {},`, `rules: not a list`},
		{"list for an object", `"version": 1,`, `"version": 1, "policy": [],`, `policy: not an object`},
		{"text for a half", `{"domain": "p1p", "host": "h1"}`, `"h1"`, `pairs[0].primary: not an object`},
		{"bad state", `"name": "h1",`, `"name": "h1", "state": "asleep",`, `hosts[0].state: "asleep" is not a valid host state: want alive, suspect, dead`},
		{"number for a state", `"name": "h1",`, `"name": "h1", "state": 1,`, `hosts[0].state: not a string`},
		{"bad mechanism", `"name": "p1",`, `"name": "p1", "mechanism": "raid",`, `pairs[0].mechanism: "raid" is not a valid mechanism: want replicated, colo, mirror`},
		{"bad level of a pair", `"name": "p1",`, `"name": "p1", "separation": "row",`, `pairs[0].separation: "row" is not a valid level: want host, chassis, rack, pod, datacenter`},
		{"bad level", `"version": 1,`, `"version": 1, "policy": {"separation": "row"},`, `policy.separation: "row" is not a valid level: want host, chassis, rack, pod, datacenter`},
		{"bad approach", `"version": 1,`, `"version": 1, "policy": {"approach": "best"},`, `policy.approach: "best" is not a valid approach: want auto, swap, move, optimal`},
		{"bad weight", `"version": 1,`, `"version": 1, "policy": {"weights": {"cpu": -0.5}},`, `policy.weights.cpu: -0.5 is not a weight: want 0 to 1000000`},
		{"weight out of range", `"version": 1,`, `"version": 1, "policy": {"weights": {"cpu": 1e999}},`, `policy.weights.cpu: 1e999 is too large`},
		{"limit 0", `"version": 1,`, `"version": 1, "policy": {"limits": {"cluster": 0}},`, `policy.limits.cluster: 0 would prevent all migrations: want 1 or more`},
		{"domain limit 0", `"version": 1,`, `"version": 1, "policy": {"limits": {"domain_in": 0}},`, `policy.limits.domain_in: 0 would prevent all migrations: want 1 or more`},
		{"label with slash", `"name": "h1",`, `"name": "h1", "labels": {"rack": "a/b"},`, `hosts[0].labels.rack: "a/b" is not a name: use letters, digits, '.', '_', ':' and '-', at most 128`},
		{"mistyped label", `"name": "h1",`, `"name": "h1", "labels": {"rak": "a"},`, `hosts[0].labels.rak: "rak" is not a label; did you mean rack?`},
		{"bad name", `"name": "p1"`, `"name": "p 1"`, `pairs[0].name: "p 1" is not a name: use letters, digits, '.', '_', ':' and '-', at most 128`},
		{"empty name", `"name": "h1"`, `"name": ""`, `hosts[0].name: name is empty`},
		{"one guest twice in a pair", `"domain": "p1s", "host": "h2"`, `"domain": "p1p", "host": "h1"`, `pairs[0].secondary: is the primary itself: domain "p1p" on host "h1"`},
		{"empty domain", `"domain": "p1s"`, `"domain": ""`, `pairs[0].secondary.domain: empty`},
		{"no name", `"name": "h1",`, ``, `hosts[0].name: missing`},
		{"null name", `"name": "h1"`, `"name": null`, `hosts[0].name: missing`},
		{"no primary", `"primary": {"domain": "p1p", "host": "h1"},`, ``, `pairs[0].primary: missing`},
		{"no host in half", `"domain": "p1s", "host": "h2"`, `"domain": "p1s"`, `pairs[0].secondary.host: missing`},
		{"others without a secondary", `"secondary": {"domain": "p1s", "host": "h2"}`, `"others": [{"domain": "p1s", "host": "h2"}]`, `pairs[0].others: these are additional replicas, but the first replica is missing`},
		{"no host in others", `"name": "p1",`, `"name": "p1", "others": [{"domain": "x"}],`, `pairs[0].others[0].host: missing`},
		{"null capacity", `{"cpu": 8, "memory_mib": 8192, "disk_gib": 100, "nic_mbps": 1000}`, `null`, `hosts[0].capacity: missing`},
		{"no demand", `"demand": {"cpu": 1, "memory_mib": 1024, "disk_gib": 10, "nic_mbps": 10}`, `"pinned": true`, `pairs[0].demand: missing`},
		{"no cpu", `"demand": {"cpu": 1, `, `"demand": {`, `pairs[0].demand.cpu: missing`},
		{"no version", `"version": 1,`, ``, `version: missing`},
		{"newer version", `"version": 1,`, `"version": 2, "shards": 3,`, `version: 2 is not supported: want 1`},
		{"version as text", `"version": 1,`, `"version": "1",`, `version: not an integer`},
		{"null hosts", small[strings.Index(small, `[`) : strings.Index(small, `]`)+1], `null`, `hosts: missing`},
		{"rule without type", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "members": ["p1"]}],`, `rules[0].type: missing`},
		{"rule type", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "near", "members": ["p1"]}],`, `rules[0].type: "near" is not a valid rule type: want affinity, anti-affinity`},
		{"rule member", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "affinity", "members": ["p1", "p7"]}],`, `rules[0].members[1]: no pair "p7"`},
		{"rule member twice", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "affinity", "members": ["p1", "p1"]}],`, `rules[0].members[1]: "p1" twice`},
		{"rule of nobody", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "affinity", "members": []}],`, `rules[0].members: empty`},
		{"rule level", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "affinity", "members": ["p1"], "level": "row"}],`, `rules[0].level: "row" is not a valid level: want host, chassis, rack, pod, datacenter`},
		{"rule scope", `"version": 1,`, `"version": 1, "rules": [{"name": "r", "type": "affinity", "members": ["p1"], "scope": "all"}],`, `rules[0].scope: "all" is not a valid scope: want secondary, primary, both`},
		{"trailing data", "\n  ]\n}", "\n  ]\n}\n{}", `line 14: not JSON (invalid character '{' after top-level value)`},
		{"cut short", "\n  ]\n}", "", `line 11: not JSON, because it ends too early`},
		{"empty file", small, "", `line 1: not JSON, because it ends too early`},
		{"text", small, "hello", `line 1: not JSON (invalid character 'h' at start of value)`},
		{"a list", small, "[]", `not an object`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			in := strings.Replace(small, tt.old, tt.new, 1)
			if in == small {
				t.Fatalf("%q is not in the snapshot", tt.old)
			}
			_, err := snapshot.Decode(strings.NewReader(in))
			if err == nil {
				t.Fatal("got no error")
			}
			if err.Error() != tt.want {
				t.Errorf("got  %s\nwant %s", err, tt.want)
			}
			if _, ok := errors.AsType[*ft.SnapshotError](err); !ok {
				t.Errorf("got a %T, want a *ft.SnapshotError", err)
			}
		})
	}
}

// Input that docs/formats.md allows although it looks like a mistake.
func TestDecodeAllowed(t *testing.T) {
	tests := []struct{ name, old, new string }{
		{"no secondary", `{"domain": "p1s", "host": "h2"}`, `null`},
		{"secondary left out", `"secondary": {"domain": "p1s", "host": "h2"},`, ``},
		{"primary on no host", `{"domain": "p1p", "host": "h1"}`, `null`},
		{"both halves on one host", `"domain": "p1s", "host": "h2"`, `"domain": "p1s", "host": "h1"`},
		{"COLO halves of one name", `"domain": "p1s"`, `"domain": "p1p"`},
		{"null label", `"name": "h1",`, `"name": "h1", "labels": {"rack": null}, "state": null,`},
		{"null policy", `"version": 1,`, `"version": 1, "policy": null,`},
		{"null limits", `"version": 1,`, `"version": 1, "policy": {"separation": null, "limits": {"cluster": null}},`},
		{"no pairs", small[strings.Index(small, `"pairs"`):], `"pairs": []}`},
		{"space at the end", "\n  ]\n}", "\n  ]\n}\n\n"},
		{"byte-order mark", "{", "\ufeff{"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			in := strings.Replace(small, tt.old, tt.new, 1)
			if in == small {
				t.Fatalf("%q is not in the snapshot", tt.old)
			}
			if _, err := snapshot.Decode(strings.NewReader(in)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestCanonical(t *testing.T) {
	full, err := os.ReadFile(filepath.Join("testdata", "full.json"))
	if err != nil {
		t.Fatal(err)
	}
	s, err := snapshot.Decode(bytes.NewReader(full))
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(full), string(s.Canonical())); d != "" {
		t.Errorf("testdata/full.json is written otherwise (-want +got):\n%s", d)
	}
	// It is equivalent to the output of encoding/json.
	var got, want any
	plain, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(json.Unmarshal(plain, &want), json.Unmarshal(s.Canonical(), &got)); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("encoding/json writes otherwise (-encoding/json +canonical):\n%s", d)
	}
	// The order of the lists does not matter, and Canonical does not change it.
	back := s
	back.Hosts, back.Pairs, back.Rules = reversed(s.Hosts), reversed(s.Pairs), reversed(s.Rules)
	back.Rules[0].Members = reversed(back.Rules[0].Members)
	first := back.Hosts[0].Name
	if got, want := back.Fingerprint(), s.Fingerprint(); got != want {
		t.Errorf("fingerprint of the reversed snapshot is %s, want %s", got, want)
	}
	if back.Hosts[0].Name != first {
		t.Error("Canonical changed the order of its receiver")
	}
	other := s
	other.Pairs = append([]ft.Pair(nil), s.Pairs...)
	other.Pairs[0].Pinned = !other.Pairs[0].Pinned
	if other.Fingerprint() == s.Fingerprint() {
		t.Error("pinned makes no difference to the fingerprint")
	}
}

func reversed[T any](in []T) []T {
	out := make([]T, 0, len(in))
	for i := len(in) - 1; i >= 0; i-- {
		out = append(out, in[i])
	}
	return out
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(small))
	if full, err := os.ReadFile(filepath.Join("testdata", "full.json")); err == nil {
		f.Add(full)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		s, err := snapshot.DecodeDump(bytes.NewReader(in))
		if err != nil {
			if text := err.Error(); text == "" || strings.Contains(text, "\n") {
				t.Errorf("error is not one line: %q", text)
			}
			return
		}
		for i := range s.Rules {
			slices.Sort(s.Rules[i].Members)
		}
		var got, want any
		plain, _ := json.Marshal(s)
		if err := errors.Join(json.Unmarshal(plain, &want), json.Unmarshal(s.Canonical(), &got)); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("encoding/json writes otherwise (-encoding/json +canonical):\n%s", d)
		}
		again, err := snapshot.DecodeDump(bytes.NewReader(s.Canonical()))
		if err != nil {
			t.Fatalf("our own writing is refused: %v", err)
		}
		if s.Fingerprint() != again.Fingerprint() {
			t.Errorf("written and read again it differs:\n%s", cmp.Diff(s, again))
		}
	})
}

func cluster(hosts, pairs int) ft.Snapshot {
	space := ft.Resources{CPU: 64, MemoryMiB: 1 << 18, DiskGiB: 4000, NICMbps: 10000}
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for i := range hosts {
		s.Hosts = append(s.Hosts, ft.Host{Name: ft.HostID(fmt.Sprintf("host%05d", i)), Labels: ft.Labels{Rack: fmt.Sprintf("r%d", i/10)}, Capacity: space, Free: space})
	}
	for i := range pairs {
		name := fmt.Sprintf("vm%06d", i)
		s.Pairs = append(s.Pairs, ft.Pair{
			Name: name, Demand: ft.Resources{CPU: 2, MemoryMiB: 2048, DiskGiB: 40, NICMbps: 100},
			Primary: &ft.Instance{Domain: name + "p", Host: s.Hosts[i%hosts].Name}, Secondaries: []ft.Instance{{Domain: name + "s", Host: s.Hosts[(i+1)%hosts].Name}},
		})
	}
	return s
}

func BenchmarkDecodeSnapshot(b *testing.B) {
	data := cluster(1000, 20000).Canonical()
	b.SetBytes(int64(len(data)))
	for b.Loop() {
		if _, err := snapshot.Decode(bytes.NewReader(data)); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkValidate(b *testing.B) {
	s := cluster(1000, 20000)
	for b.Loop() {
		if err := s.Validate(); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkFingerprint(b *testing.B) {
	s := cluster(1000, 20000)
	for b.Loop() {
		s.Fingerprint()
	}
}
