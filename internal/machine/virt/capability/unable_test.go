package capability

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/inventory"
)

const (
	rhelDrivers   = "Supported formats: blkdebug compress copy-before-write copy-on-read file host_device luks nbd null-co nvme qcow2 raw rbd throttle\nSupported formats (read-only): blkdebug file https nbd null-co qcow2 quorum raw vmdk"
	debianDrivers = "Supported formats: blkdebug file nbd null-co qcow2 quorum raw replication\nSupported formats (read-only): file nbd"
	allObjects    = "List of user creatable objects:\n  colo-compare\n  iothread"
)

// fakeQEMU writes a program that prints these lists as its help, and replaces an earlier one as a package manager does.
func fakeQEMU(t *testing.T, path, drivers, objects string) {
	t.Helper()
	script := fmt.Sprintf("#!/bin/sh\ncase $* in\n*'-drive format=help') echo '%s'; exit 1 ;;\n*'-object help') echo '%s' ;;\nesac\n", drivers, objects)
	if err := os.WriteFile(path+".new", []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func TestWhatAHostCannotRun(t *testing.T) {
	for _, tt := range []struct {
		name, drivers, objects string
		libvirt                uint64
		ownQEMU                bool // a guest names a QEMU that has everything
		want                   string
	}{
		{name: "Debian", drivers: debianDrivers, objects: allObjects, libvirt: 9000000},
		{name: "RHEL", drivers: rhelDrivers, objects: allObjects, libvirt: 10010000, want: "cannot run COLO pairs: its QEMU (QEMU) does not allow the block driver quorum"},
		{name: "no NBD", drivers: strings.Replace(debianDrivers, " nbd", "", 1), objects: allObjects, libvirt: 9000000, want: "cannot run mirrored guests or COLO pairs: its QEMU (QEMU) does not allow the block driver nbd"},
		{name: "RHEL with a second QEMU", drivers: rhelDrivers, objects: allObjects, libvirt: 10010000, ownQEMU: true},
		{name: "Ubuntu 22.04", drivers: debianDrivers, objects: allObjects, libvirt: 8000000, want: "cannot run mirrored guests or COLO pairs: its libvirt is 8.0.0, and 9.0.0 or newer is needed"},
		{name: "no replication", drivers: strings.Replace(debianDrivers, " replication", "", 1), objects: allObjects, libvirt: 9000000, want: "cannot run COLO pairs: its QEMU (QEMU) does not allow the block driver replication"},
		{name: "no proxy", drivers: debianDrivers, objects: "  iothread", libvirt: 9000000, want: "cannot run COLO pairs: its QEMU (QEMU) was built without colo-compare"},
		{name: "both monitors", drivers: debianDrivers, objects: allObjects + " monitor-hmp monitor-qmp", libvirt: 9000000},
		{name: "no human monitor", drivers: debianDrivers, objects: allObjects + " monitor-qmp", libvirt: 9000000, want: "cannot run mirrored guests or COLO pairs: its QEMU (QEMU) was built without the human monitor"},
		{name: "it does not say", libvirt: 9000000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path, c := filepath.Join(t.TempDir(), "qemu-kvm"), &Prober{}
			fakeQEMU(t, path, tt.drivers, tt.objects)
			c.emulators.probe(t.Context(), path, time.Hour) // a report does not wait that long
			guests := map[string]inventory.Entry{}
			if tt.ownQEMU {
				fakeQEMU(t, path+"2", debianDrivers, allObjects)
				guests["u"] = inventory.Entry{Document: inventory.Document{XML: "<domain><devices><emulator>" + path + "2</emulator></devices></domain>"}}
			}
			capabilities := `<capabilities><host><cpu><arch>x86_64</arch></cpu></host>
				<guest><arch name='i686'><emulator>/nowhere</emulator><domain type='qemu'/></arch></guest>
				<guest><arch name='x86_64'><emulator>` + path + `</emulator><domain type='qemu'/></arch></guest></capabilities>`
			got := c.unsupportedProtection(t.Context(), tt.libvirt, capabilities, func() map[string]inventory.Entry { return guests })
			if text := strings.Replace(got.Text(), path, "QEMU", 1); text != tt.want || c.lastUnable() != got {
				t.Errorf("got %q, want %q", text, tt.want)
			}
		})
	}
}

func TestANewQEMUIsAskedAgain(t *testing.T) {
	var all emulators
	path := filepath.Join(t.TempDir(), "qemu-kvm")
	fakeQEMU(t, path, rhelDrivers, allObjects)
	if got := all.probe(t.Context(), path, time.Hour); got.COLO == "" {
		t.Errorf("before: %+v", got)
	}
	fakeQEMU(t, path, debianDrivers, allObjects)
	if got := all.probe(t.Context(), path, time.Hour); got != (ft.Unable{}) {
		t.Errorf("after: %+v", got)
	}
}
