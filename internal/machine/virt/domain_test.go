package virt

import (
	"os"
	"path/filepath"
	"testing"

	"ftagent/internal/ft"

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
		want domain
		mark string
	}{
		{file: "web.xml", want: domain{
			uuid: "0cc175b9-c0f1-46a8-81c3-99e269772661", name: "vm-1s",
			cpu:       3,    // current of 8
			memoryMiB: 6145, // rounded up; memory, not currentMemory or maxMemory
			hugeMiB:   6145,
			nicMbps:   301, // 25000 + 12501 kB/s, rounded up
			disks: []writableDisk{
				{target: "vda", path: "/var/lib/libvirt/images/vm-1s.qcow2", backingFiles: 1},
				{target: "vdb", path: "/srv/shared/vm-1s-data.img"},
				{target: "vdc", network: true},
				{target: "vdd", pool: "nfs", volume: "logs"},
				{target: "sda", path: "/dev/vg0/vm-1s"},
				{target: "sdb", path: "/var/lib/libvirt/images/quorum.img", shareable: true},
			},
			pairXML: pairXML{pair: &ft.PairMetadata{Name: "vm-1", Role: ft.RoleSecondary, Separation: ft.LevelPod, Pinned: true}},
			uplinks: []string{"br0", "virbr0"}, loadedDrives: []string{"sdd", "fda"},
			attachments: []attachment{
				{Attachment: ft.Attachment{Name: "the bridge br0", Source: "br0", Bridge: "br0"}},
				{Attachment: ft.Attachment{Name: "the network default", Source: "default", Bridge: "virbr0"}},
				{Attachment: ft.Attachment{Name: "the user-mode network", IsLocal: true}},
			},
			macs: []string{"52:54:00:00:00:01"},
		}},
		{file: "plain.xml", want: domain{uuid: "92eb5ffe-e6ae-4fec-8ad7-1c777531578f", name: "builder", cpu: 4, memoryMiB: 2048}},
		{
			file: "badmeta.xml", want: domain{uuid: "4a8a08f0-9d37-4737-9564-9038408b5f33", name: "odd", cpu: 1, memoryMiB: 954},
			mark: `metadata: pair: attribute "role": "tertiary" is not a valid role: want primary, secondary; ` +
				`attribute "mechanism": "magic" is not a valid mechanism: want replicated, colo, mirror; ` +
				`attribute "name": missing`,
		},
		{file: "colo.xml", want: domain{
			uuid: "8277e091-0d74-4c9b-9fd6-ea3b9c1b2a3c", name: "ftvm", cpu: 1, memoryMiB: 96,
			pairXML: pairXML{pair: &ft.PairMetadata{Name: "ftvm", Role: ft.RolePrimary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{
				Generation: 3, State: ft.ProtectionProtected, Peer: ft.Peer{Host: "h2", Address: "10.78.0.12"}, Ports: ft.Ports{Migrate: 9000, Mirror: 9001},
			}}},
		}},
	}
	for _, tt := range tests {
		t.Run(tt.file, func(t *testing.T) {
			got, err := parseDomain(readTestdata(t, tt.file))
			if err != nil {
				t.Fatal(err)
			}
			text := ""
			if got.pairErr != nil {
				text, got.pairErr = got.pairErr.Error(), nil
			}
			if text != tt.mark {
				t.Errorf("metadata: got %s\nwant %s", text, tt.mark)
			}
			if diff := cmp.Diff(tt.want, got, cmp.AllowUnexported(domain{}, attachment{}, writableDisk{}, pairXML{})); diff != "" {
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
		if d, err := parseDomain(doc); err == nil {
			t.Errorf("%s: got %+v, want an error", name, d)
		}
	}
}

// A large value must never look small.
func TestParseDomainOverflow(t *testing.T) {
	d, err := parseDomain(`<domain><uuid>x</uuid><name>n</name><memory unit='TiB'>18446744073709551615</memory></domain>`)
	if err != nil || d.memoryMiB < 1<<40 {
		t.Errorf("got %d MiB, %v", d.memoryMiB, err)
	}
}

func TestSharing(t *testing.T) {
	s := storageInfo{paths: []string{"/srv/shared/"}, isPoolShared: map[string]bool{"nfs": true, "default": false}}
	tests := []struct {
		name string
		d    writableDisk
		want bool
	}{
		{"below", writableDisk{path: "/srv/shared/a/b.img"}, true},
		{"beside", writableDisk{path: "/srv/shared2/b.img"}, false},
		{"out of it again", writableDisk{path: "/srv/shared/../b.img"}, false},
		{"local", writableDisk{path: "/var/lib/libvirt/images/a.img"}, false},
		{"shared pool", writableDisk{pool: "nfs", volume: "logs"}, true},
		{"local pool", writableDisk{pool: "default"}, false},
		{"unknown pool", writableDisk{pool: "x"}, false},
		{"network", writableDisk{network: true}, true},
		{"shareable", writableDisk{path: "/dev/sdb", shareable: true}, true},
		{"no source", writableDisk{}, false},
	}
	for _, tt := range tests {
		if got := s.isSharedDisk(tt.d); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestGuestState(t *testing.T) {
	tests := []struct {
		state  int32
		active bool
		want   ft.GuestState
	}{
		{0, false, ft.GuestUnknown},
		{1, true, ft.GuestRunning},
		{2, true, ft.GuestRunning},
		{3, true, ft.GuestPaused},
		{4, true, ft.GuestRunning},
		{5, false, ft.GuestShutOff},
		{6, true, ft.GuestPaused},
		{6, false, ft.GuestShutOff},
		{7, true, ft.GuestPaused},
		{99, true, ft.GuestUnknown},
	}
	for _, tt := range tests {
		if got := guestState(tt.state, tt.active); got != tt.want {
			t.Errorf("state %d, active %v: got %v, want %v", tt.state, tt.active, got, tt.want)
		}
	}
}

func FuzzParseDomain(f *testing.F) {
	for _, name := range []string{"web.xml", "plain.xml", "badmeta.xml", "colo.xml"} {
		f.Add(readTestdata(f, name))
	}
	f.Fuzz(func(t *testing.T, doc string) {
		d, err := parseDomain(doc)
		if err != nil {
			return
		}
		if d.uuid == "" || d.name == "" || d.cpu < 0 || d.memoryMiB < 0 || d.nicMbps < 0 {
			t.Errorf("got %+v", d)
		}
		if d.pairErr != nil && d.pairXML.pair != nil {
			t.Errorf("a pair and an error: %+v", d)
		}
		if d.pairXML.pair != nil {
			if err := checkPairMetadata(*d.pairXML.pair); err != nil {
				t.Errorf("got a pair that is none: %v", err)
			}
		}
	})
}
