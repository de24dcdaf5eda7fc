package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestClientsOfLibvirtFollowAGuest(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	for _, name := range []string{"virsh", "virt-viewer"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho \"${0##*/} $*\"\nexit 7\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		line, uri string
		code      int
		want      string
	}{
		{"console here", "", 7, "virsh --connect qemu:///system console -- u-1"},
		{"console here --host host-a", "", 7, "qemu+tls://host-a/system"},
		{"console here --viewer", "", 7, "virt-viewer --connect qemu:///system --attach -- u-1"},
		{"console there --force", "", 7, "virsh --connect qemu+tls://host-b/system console --force -- u-2"},
		{"console there --viewer", "", 7, "virt-viewer --connect qemu+ssh://host-b/system -- u-2"},
		{"virsh there -- desc there $x --title", "qemu+tls://[fd00::2]:99/system", 7, "virsh --connect qemu+tls://[fd00::2]:99/system desc there $x --title"},
		{"virsh there --ssh -- uri", "qemu+tls://b.example:99/system", 7, "qemu+ssh://b.example/system uri"},
		{"virsh off -- edit off", "", 7, "edit off"},
		{"virsh there", "", exit.Usage, "the arguments of virsh"},
		{"console off", "", exit.Refused, "off is shut off on host-b"},
		{"console lost", "", exit.Unavailable, "host-c, which is lost"},
		{"console there", "qemu+ext://host-b/system", exit.Refused, "not a plain address"},
		{"console there", "qemu+ssh://host-b/system?command=x", exit.Refused, "not a plain address"},
		{"console there", "qemu+ssh://-x/system", exit.Refused, "not a plain address"},
	} {
		f := &fake{VersionInfo: wire.VersionInfo{Host: "host-a"}, Reported: overview.Status{GuestCount: &overview.GuestCount{}, Guests: []overview.GuestStatus{
			{Name: "here", UUID: "u-1", Host: "host-a"},
			{Name: "there", UUID: "u-2", Host: "host-b"},
			{Name: "off", Host: "host-b", State: overview.ServiceOff},
			{Name: "lost", Host: "host-c"},
		}}}
		f.Reported.Hosts = []overview.HostStatus{{Host: ft.Host{Name: "host-a"}}, {Host: ft.Host{Name: "host-b"}, HostFacts: ft.HostFacts{Libvirt: tt.uri}}}
		var out output
		code := Run(t.Context(), Options{Args: strings.Fields(tt.line), Stdout: &out, Stderr: &out, Connect: func(Target) (Cluster, error) { return f, nil }})
		if code != tt.code || !strings.Contains(out.String(), tt.want) {
			t.Errorf("%s: exit %d, %s; want %d, %q", tt.line, code, &out, tt.code, tt.want)
		}
	}
}
