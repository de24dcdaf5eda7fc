package metadata

import (
	"os"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"

	"github.com/google/go-cmp/cmp"
)

func TestParseMark(t *testing.T) {
	const open = `<ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" `
	vm1 := &ft.PairMetadata{Name: "vm-1", Role: ft.RolePrimary}
	tests := []struct {
		name, in string
		want     *ft.PairMetadata
		newer    string // what is ignored
		err      string
	}{
		{name: "none"},
		{name: "space", in: "\n  "},
		{name: "least", in: open + `name="vm-1" role="primary"/>`, want: vm1},
		{name: "default namespace", in: `<pair xmlns="https://ftagent.org/xmlns/pair/1" name="vm-1" role="primary"></pair>`, want: vm1},
		{name: "comment inside", in: open + `name="vm-1" role="primary"> <!-- why --> </ft:pair>`, want: vm1},
		{name: "among others", in: `<a:pair xmlns:a="urn:a" role="x"><ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1"/></a:pair>` + open + `name="vm-1" role="primary"/><b/>`, want: vm1},
		{name: "foreign attribute", in: `<ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" xmlns:o="urn:o" o:note="x" name="vm-1" role="primary"/>`, want: vm1},
		{name: "version 2", in: `<ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/2" name="vm-1"/>`},
		{name: "prefix without a namespace", in: `<ft:pair name="vm-1" role="primary"/>`},
		{
			name: "all", in: open + `name="vm-1" role="secondary" mechanism="replicated" separation="datacenter" pinned="false"/>`,
			want: &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Separation: ft.LevelDatacenter},
		},
		{
			name: "colo", in: open + `name="vm-1" role="primary" mechanism="colo" state="moving"/>`,
			want: &ft.PairMetadata{Name: "vm-1", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{State: ft.ProtectionMoving}},
		},
		{
			name: "colo, all", in: open + `name="web" role="secondary" mechanism="colo" generation="3" state="protected" next="host-c" strict="true" fenced="true" require-watchdog="true">
			<ft:peer host="h2" address="10.78.0.12"/> <ft:ports migrate="9000" mirror="9001" compare="9002" nbd="9003"/>
			<ft:net netdev="hostnet0" bridge="br0"/><ft:disk top="colo-disk0" local="parent0" gib="3"/></ft:pair>`,
			want: &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{
				Generation: 3, State: ft.ProtectionProtected, Peer: ft.Peer{Host: "h2", Address: "10.78.0.12"},
				Ports:  ft.Ports{Migrate: 9000, Mirror: 9001, Compare: 9002, NBD: 9003},
				NetDev: "hostnet0", Bridge: "br0", Disk: "colo-disk0", Local: "parent0", DiskGiB: 3, Next: "host-c", Strict: true, Outdated: true, RequireWatchdog: true,
			}},
		},
		{
			name: "mirror, suspended", in: open + `name="web" role="primary" mechanism="mirror" generation="3"><ft:suspended until="2026-12-21T22:00:00Z" by="ann@host-a"/></ft:pair>`,
			want: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{
				Generation: 3, Suspended: &ft.Suspension{Until: time.Date(2026, 12, 21, 22, 0, 0, 0, time.UTC), By: "ann@host-a"},
			}},
		},
		{
			name: "mirror, no longer suspended", in: open + `name="web" role="primary" mechanism="mirror"><ft:suspended/></ft:pair>`,
			want: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{Suspended: &ft.Suspension{}}},
		},
		{name: "colo, odd peer", in: open + `name="web" role="primary" mechanism="colo"><ft:peer host="a b"/></ft:pair>`, err: `element "peer": `},
		{name: "colo, odd port", in: open + `name="web" role="primary" mechanism="colo"><ft:ports nbd="x"/></ft:pair>`, err: `element "ports": `},
		{name: "colo, odd generation", in: open + `name="web" role="primary" mechanism="colo" generation="-1"/>`, err: `attribute "generation": "-1": want a number`},
		{
			name: "colo, odd element", in: open + `name="web" role="primary" mechanism="colo"><ft:pear/></ft:pair>`,
			want: &ft.PairMetadata{Name: "web", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO}, newer: "<pear>",
		},

		{
			name: "tuned", in: open + `name="vm-1" role="secondary" bandwidth="200MiB/s" downtime-max="500ms" auto-converge="no" post-copy="yes" timeout-per-gib="30s"/>`,
			want: &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Migration: &ft.MigrationOptions{
				BandwidthMiB: new(int64(200)), DowntimeMax: new(500 * time.Millisecond), AutoConverge: new(false), PostCopy: new(true), TimeoutPerGiB: new(30 * time.Second),
			}},
		},

		{name: "no name", in: open + `role="primary"/>`, err: `attribute "name": missing`},
		{name: "no role", in: open + `name="vm-1"/>`, err: `attribute "role": missing`},
		{name: "neither", in: open + `/>`, err: `attribute "name": missing; attribute "role": missing`},
		{name: "empty name", in: open + `name="" role="primary"/>`, err: `attribute "name": name is empty`},
		{name: "odd name", in: open + `name="a b" role="primary"/>`, err: `"a b" is not a name`},
		{name: "both roles", in: open + `name="vm-1" role="primary,secondary"/>`, err: `is not a valid role`},
		{name: "role in capitals", in: open + `name="vm-1" role="Primary"/>`, err: `is not a valid role`},
		{name: "mechanism", in: open + `name="vm-1" role="primary" mechanism=""/>`, err: `is not a valid mechanism`},
		{
			name: "its own labels", in: open + `name="vm-1" role="primary" separate-by="rack power"/>`,
			want: &ft.PairMetadata{Name: "vm-1", Role: ft.RolePrimary, SeparateBy: ft.SeparateBy{"rack", "power"}},
		},
		{name: "two levels", in: open + `name="vm-1" role="primary" separate-by="rack pod"/>`, want: vm1, newer: `separate-by="rack pod"`},
		{name: "separation", in: open + `name="vm-1" role="primary" separation="row"/>`, want: vm1, newer: `separation="row"`},
		{name: "pinned", in: open + `name="vm-1" role="primary" pinned="yes"/>`, err: `"yes": want true or false`},
		{name: "bandwidth", in: open + `name="vm-1" role="primary" bandwidth="200"/>`, err: `attribute "bandwidth": "200" is not valid: use a value like 200MiB/s, or unlimited`},
		{name: "post-copy twice", in: open + `name="vm-1" role="primary" post-copy="yes" post-copy="no"/>`, err: `attribute "post-copy": twice`},
		{name: "of a newer version", in: open + `name="vm-1" role="primary" colour="red"><ft:tpm kept="yes"><ft:key>x</ft:key></ft:tpm></ft:pair>`, want: vm1, newer: `colour="red", <tpm>`},
		{name: "twice", in: open + `name="vm-1" role="primary" role="secondary"/>`, err: `attribute "role": twice`},
		{name: "state without colo", in: open + `name="vm-1" role="primary" state="moving"/>`, err: "only a pair of mechanism mirror or colo may have"},
		{name: "text inside", in: open + `name="vm-1" role="primary">x</ft:pair>`, err: "only a pair of mechanism mirror or colo may have"},
		{name: "two", in: open + `name="vm-1" role="primary"/>` + open + `name="vm-2" role="primary"/>`, err: "two pair elements"},
		{name: "other element", in: `<ft:pear xmlns:ft="https://ftagent.org/xmlns/pair/1"/>`, err: `element "pear"`},
		{name: "cut", in: open + `name="vm-1" role="primary">`, err: "metadata: "},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := ParsePair(tt.in)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) || strings.Contains(err.Error(), "\n") || got.Metadata != nil {
					t.Errorf("got %+v, %v; want one line with %q", got, err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tt.want, got.Metadata); diff != "" || got.Newer.String() != tt.newer {
				t.Errorf("passed over: %s, want %s; -want +got:\n%s", got.Newer, tt.newer, diff)
			}
		})
	}
}

// What a newer agent has written stays when this one rewrites the element.
func TestNewerMarkIsKept(t *testing.T) {
	got, err := ParsePair(`<ft:pair xmlns:ft="https://ftagent.org/xmlns/pair/1" name="vm-1" role="primary" separation="row" colour="red"><ft:tpm kept="yes"><ft:key>x</ft:key></ft:tpm></ft:pair>`)
	if err != nil {
		t.Fatal(err)
	}
	got.Metadata.Pinned = true
	text, err := FormatPair(*got.Metadata, got.Newer)
	if want := `<pair name="vm-1" role="primary" mechanism="replicated" pinned="true" separation="row" colour="red"><tpm kept="yes"><key>x</key></tpm></pair>`; err != nil || text != want {
		t.Errorf("got %s, %v\nwant %s", text, err, want)
	}
}

// The metadata that the released version has written can be read, and is written in the same way.
func TestReleasedMarks(t *testing.T) {
	b, err := os.ReadFile("../../../../test/stored/testdata/0.1-plan/metadata.xml")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range strings.Lines(string(b)) {
		n++
		line = strings.TrimSpace(line)
		m, err := ParsePair(strings.Replace(line, "<pair ", `<pair xmlns="`+PairNamespace+`" `, 1))
		if err != nil || m.Metadata == nil || m.Newer.String() != "" {
			t.Fatalf("%s: %+v, %v", line, m, err)
		}
		if again, err := FormatPair(*m.Metadata, m.Newer); err != nil || again != line {
			t.Errorf("got %s, %v\nwant %s", again, err, line)
		}
	}
	if n != 3 {
		t.Errorf("%d marks, want 3", n)
	}
}

func TestFormatMarkRefuses(t *testing.T) {
	for name, p := range map[string]ft.PairMetadata{
		"empty":      {},
		"no role":    {Name: "vm-1"},
		"role":       {Name: "vm-1", Role: 9},
		"mechanism":  {Name: "vm-1", Role: ft.RolePrimary, Mechanism: 9},
		"separation": {Name: "vm-1", Role: ft.RolePrimary, Separation: 9},
		"name":       {Name: `"/><x`, Role: ft.RolePrimary},
		"bandwidth":  {Name: "vm-1", Role: ft.RolePrimary, Migration: &ft.MigrationOptions{BandwidthMiB: new(int64(-1))}},
	} {
		if s, err := FormatPair(p, Newer{}); err == nil {
			t.Errorf("%s: got %s, want an error", name, s)
		}
	}
}

// ParsePair can read whatever FormatPair writes, and would refuse whatever FormatPair refuses.
func FuzzMarkRoundTrip(f *testing.F) {
	f.Add("vm-1", byte(2), byte(0), byte(0), false, int64(-1), int64(0))
	f.Add("db:1", byte(1), byte(1), byte(5), true, int64(0), int64(30*time.Second))
	f.Add("vm-2", byte(2), byte(0), byte(1), false, int64(200), int64(90*time.Minute+time.Millisecond))
	f.Add("", byte(0), byte(7), byte(9), true, int64(0), int64(0))
	f.Fuzz(func(t *testing.T, name string, role, mechanism, separation byte, pinned bool, bandwidth, perGiB int64) {
		p := ft.PairMetadata{Name: name, Role: ft.Role(role), Mechanism: ft.Mechanism(mechanism), Separation: ft.Level(separation), Pinned: pinned}
		if p.Mechanism == ft.MechanismCOLO {
			p.Replication = &ft.Replication{Generation: int(role) * 7, State: ft.ProtectionDegraded, Peer: ft.Peer{Host: "h2", Address: "::1"}, NetDev: "hostnet0", Bridge: "b<r", Disk: "d", Local: "l", Outdated: pinned}
			if pinned {
				p.Replication.Suspended = &ft.Suspension{Until: time.Unix(perGiB&0xffffffff, 0).UTC(), By: "a<b", Why: "a&b was changed"}
			}
		}
		if bandwidth >= 0 {
			p.Migration = &ft.MigrationOptions{BandwidthMiB: &bandwidth, PostCopy: &pinned, AutoConverge: new(bandwidth > 5)}
		}
		if p.Migration != nil && perGiB > 0 {
			p.Migration.TimeoutPerGiB = new(time.Duration(perGiB))
		}
		s, err := FormatPair(p, Newer{})
		if err != nil {
			return
		}
		s = strings.Replace(s, "<pair ", `<ft:pair xmlns:ft="`+PairNamespace+`" `, 1) // as libvirt does
		s = strings.Replace(s, "</pair>", "</ft:pair>", 1)
		got, err := ParsePair(s)
		if err != nil {
			t.Fatalf("%s: %v", s, err)
		}
		if diff := cmp.Diff(&p, got.Metadata); diff != "" {
			t.Errorf("%s: -want +got:\n%s", s, diff)
		}
	})
}
