package domainxml

import (
	"os"
	"path/filepath"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/google/go-cmp/cmp"
)

func readTestdata(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestParseDomain(t *testing.T) {
	tests := []struct {
		file string
		want Summary
		mark string
	}{
		{file: "web.xml", want: Summary{
			UUID: "0cc175b9-c0f1-46a8-81c3-99e269772661", Name: "vm-1s",
			CPU:       3,    // current of 8
			MemoryMiB: 6145, // rounded up; memory, not currentMemory or maxMemory
			HugeMiB:   6145,
			NICMbps:   301, // 25000 + 12501 kB/s, rounded up
			Disks: []diskxml.Writable{
				{Target: "vda", Path: "/var/lib/libvirt/images/vm-1s.qcow2", BackingFiles: 1},
				{Target: "vdb", Path: "/srv/shared/vm-1s-data.img"},
				{Target: "vdc", Network: true},
				{Target: "vdd", Pool: "nfs", Volume: "logs"},
				{Target: "sda", Path: "/dev/vg0/vm-1s"},
				{Target: "sdb", Path: "/var/lib/libvirt/images/quorum.img", Shareable: true},
			},
			Pair:    metadata.Pair{Metadata: &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Separation: ft.LevelPod, Pinned: true}},
			Uplinks: []string{"br0", "virbr0"}, LoadedDrives: []string{"sdd", "fda"},
			Attachments: []Attachment{
				{Attachment: ft.Attachment{Name: "the bridge br0", Source: "br0", Bridge: "br0"}},
				{Attachment: ft.Attachment{Name: "the network default", Source: "default", Bridge: "virbr0"}},
				{Attachment: ft.Attachment{Name: "the user-mode network", IsLocal: true}},
			},
			MACs: []string{"52:54:00:00:00:01"},
		}},
		{file: "plain.xml", want: Summary{UUID: "92eb5ffe-e6ae-4fec-8ad7-1c777531578f", Name: "builder", CPU: 4, MemoryMiB: 2048}},
		{
			file: "badmeta.xml", want: Summary{UUID: "4a8a08f0-9d37-4737-9564-9038408b5f33", Name: "odd", CPU: 1, MemoryMiB: 954},
			mark: `metadata: pair: attribute "role": "tertiary" is not a valid role: want primary, secondary; ` +
				`attribute "mechanism": "magic" is not a valid mechanism: want replicated, colo, mirror; ` +
				`attribute "name": missing`,
		},
		{file: "colo.xml", want: Summary{
			UUID: "8277e091-0d74-4c9b-9fd6-ea3b9c1b2a3c", Name: "ftvm", CPU: 1, MemoryMiB: 96,
			Pair: metadata.Pair{Metadata: &ft.PairMetadata{Name: "ftvm", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{
				Generation: 3, State: ft.ProtectionProtected, Peer: ft.Peer{Host: "h2", Address: "10.78.0.12"}, Ports: ft.Ports{Migrate: 9000, Mirror: 9001},
			}}},
		}},
	}
	for _, tt := range tests {
		t.Run(tt.file, func(t *testing.T) {
			got, err := Summarize(readTestdata(t, tt.file))
			if err != nil {
				t.Fatal(err)
			}
			text := ""
			if got.PairErr != nil {
				text, got.PairErr = got.PairErr.Error(), nil
			}
			if text != tt.mark {
				t.Errorf("metadata: got %s\nwant %s", text, tt.mark)
			}
			if diff := cmp.Diff(tt.want, got, cmp.AllowUnexported(Summary{}, Attachment{}, diskxml.Writable{}, metadata.Pair{})); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

func TestParseDomainRefuses(t *testing.T) {
	for name, doc := range map[string]string{
		"nothing":      "",
		"cut":          "<domain><uuid>x</uuid><name>n</name>",
		"other":        "<network><uuid>x</uuid><name>n</name></network>",
		"no name":      "<domain><uuid>x</uuid></domain>",
		"unit":         "<domain><uuid>x</uuid><name>n</name><memory unit='furlong'>1</memory></domain>",
		"memory":       "<domain><uuid>x</uuid><name>n</name><memory>much</memory></domain>",
		"negative cpu": "<domain><uuid>x</uuid><name>n</name><vcpu>-1</vcpu></domain>",
	} {
		if d, err := Summarize(doc); err == nil {
			t.Errorf("%s: got %+v, want an error", name, d)
		}
	}
}

// A large value must never look small.
func TestParseDomainOverflow(t *testing.T) {
	d, err := Summarize(`<domain><uuid>x</uuid><name>n</name><memory unit='TiB'>18446744073709551615</memory></domain>`)
	if err != nil || d.MemoryMiB < 1<<40 {
		t.Errorf("got %d MiB, %v", d.MemoryMiB, err)
	}
}

func FuzzParseDomain(f *testing.F) {
	for _, name := range []string{"web.xml", "plain.xml", "badmeta.xml", "colo.xml"} {
		f.Add(readTestdata(f, name))
	}
	f.Fuzz(func(t *testing.T, doc string) {
		d, err := Summarize(doc)
		if err != nil {
			return
		}
		if d.UUID == "" || d.Name == "" || d.CPU < 0 || d.MemoryMiB < 0 || d.NICMbps < 0 {
			t.Errorf("got %+v", d)
		}
		if d.PairErr != nil && d.Pair.Metadata != nil {
			t.Errorf("a pair and an error: %+v", d)
		}
		if d.Pair.Metadata != nil {
			if err := metadata.CheckPair(*d.Pair.Metadata); err != nil {
				t.Errorf("got a pair that is none: %v", err)
			}
		}
	})
}

func TestAConnectedGuestAgentIsSeenInTheDefinition(t *testing.T) {
	for target, want := range map[string]bool{
		`name="org.qemu.guest_agent.0" state="connected"`:    true,
		`name="org.qemu.guest_agent.0" state="disconnected"`: false,
		`name="com.redhat.spice.0" state="connected"`:        false,
	} {
		d, err := Summarize(`<domain><name>a</name><uuid>u</uuid><devices><channel type="unix"><target type="virtio" ` + target + `/></channel></devices></domain>`)
		if err != nil || d.AgentConnected != want {
			t.Errorf("%s: got %v, %v, want %v", target, d.AgentConnected, err, want)
		}
	}
}
