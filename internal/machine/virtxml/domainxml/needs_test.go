package domainxml

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virtxml/diskxml"

	"github.com/google/go-cmp/cmp"
)

func TestParseNeeds(t *testing.T) {
	const doc = `<domain type='kvm' id='3'><name>g</name><uuid>` + "00000000-0000-0000-0000-000000000001" + `</uuid>
		<memory unit='KiB'>2097152</memory>
		<memoryBacking><hugepages><page size='2048' unit='KiB'/></hugepages></memoryBacking>
		<os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type><loader readonly='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE.fd</loader></os>
		<cpu mode='custom' match='exact' check='full'><model fallback='forbid'>Skylake-Server</model><feature policy='disable' name='mpx'/></cpu>
		<devices><emulator>/usr/bin/qemu-system-x86_64</emulator>
		<interface type='bridge'><source bridge='br0'/></interface>
		<interface type='network'><source network='default' bridge='virbr0'/></interface>
		<interface type='direct'><source dev='eth1' mode='bridge'/></interface>
		<interface type='bridge'><source network='lan' portid='1' bridge='br7'/></interface>
		<interface type='direct'><source network='lab' portid='2' dev='eth9' mode='bridge'/></interface>
		<interface type='ethernet'/><interface type='user'/>
		<interface type='hostdev'><source><address type='pci' domain='0x0000' bus='0x01' slot='0x00' function='0x1'/></source></interface>
		<interface type='hostdev'><source network='vfs'/><teaming type='transient' persistent='ua-0'/></interface>
		<hostdev mode='subsystem' type='pci'><source><address domain='0x0000' bus='0x3b' slot='0x00' function='0x0'/></source></hostdev>
		<hostdev mode='subsystem' type='pci'><source><address domain='0x0000' bus='0x3b' slot='0x01' function='0x2'/></source><teaming type='transient' persistent='ua-1'/></hostdev>
		<hostdev mode='subsystem' type='usb'><source><vendor id='0x1'/><product id='0x2'/></source></hostdev>
		</devices></domain>`
	got, err := Needs(doc, diskxml.Storage{})
	if err != nil {
		t.Fatal(err)
	}
	want := ft.GuestNeeds{
		Emulator: "/usr/bin/qemu-system-x86_64", Arch: "x86_64", Machine: "pc-q35-7.2", VirtType: "kvm", HugePages: true, PageKiB: 2048, MemoryMiB: 2048,
		Pages:       []ft.PageNeed{{SizeKiB: 2048, MemoryMiB: 2048}},
		Reads:       []ft.DiskNeed{{Target: "firmware", Path: "/usr/share/OVMF/OVMF_CODE.fd"}},
		Networks:    []ft.NetworkNeed{{Interface: "br0"}, {Network: "default"}, {Interface: "eth1"}, {Network: "lan"}, {Network: "lab"}, {Network: "vfs"}},
		HostDevices: []string{"pci 0000:3b:00.0", "network interface"},
		Devices:     []string{"pci 0000:3b:01.2", "usb", "network interface"},
	}
	cpu := got.CPU
	got.CPU = ""
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	for _, piece := range []string{"<cpu ", `mode="custom"`, `check="full"`, ">Skylake-Server</model>", `name="mpx"`, "</cpu>"} {
		if !strings.Contains(cpu, piece) {
			t.Errorf("cpu %s lacks %s", cpu, piece)
		}
	}
	if _, err := Needs("<domain", diskxml.Storage{}); err == nil {
		t.Error("half a document is read")
	}
}

// Files that the guest only reads must exist. startupPolicy decides whether a migration may drop them, which libvirt
// does not allow for a disk with "optional".
func TestParseReads(t *testing.T) {
	const disks = `<domain type='kvm'><os><kernel>/boot/vmlinuz</kernel></os><devices>
		<disk type='file' device='disk'><source file='/images/a.qcow2'/><target dev='vda'/></disk>
		<disk type='file' device='cdrom'><source file='/images/seed.iso'/><target dev='sda'/><readonly/></disk>
		<disk type='file' device='cdrom'><target dev='sdb'/><readonly/></disk>
		<disk type='file' device='cdrom'><source file='/images/o.iso' startupPolicy='optional'/><target dev='sdc'/><readonly/></disk>
		<disk type='block' device='cdrom'><source dev='/dev/sr0' startupPolicy='requisite'/><target dev='sdd'/><readonly/></disk>
		<disk type='volume' device='cdrom'><source pool='iso' volume='x.iso'/><target dev='sde'/><readonly/></disk>
		<disk type='volume' device='cdrom'><source pool='lun' volume='unit:0:0:1'/><target dev='sdg'/><readonly/></disk>
		<disk type='network' device='cdrom'><source protocol='http' name='x.iso'><host name='h'/></source><target dev='sdf'/><readonly/></disk>
		<disk type='file' device='disk'><source file='/images/r.img'/><target dev='vdb'/><readonly/></disk>
		<disk type='file' device='disk'><source file='/images/s.img' startupPolicy='optional'/><target dev='vdc'/><readonly/></disk>
		</devices></domain>`
	n, err := Needs(disks, diskxml.Storage{PoolDirs: map[string]string{"iso": "/srv/iso", "lun": "/dev/disk/by-path"}, IsPoolShared: map[string]bool{"lun": true}})
	want := []ft.DiskNeed{
		{Target: "sda", Drive: true, Path: "/images/seed.iso"},
		{Target: "sdc", Drive: true, Path: "/images/o.iso", Optional: true},
		{Target: "sdd", Drive: true, Path: "/dev/sr0", Optional: true},
		{Target: "sde", Drive: true, Pool: "iso", Path: "/srv/iso/x.iso"},
		{Target: "sdg", Drive: true, Pool: "lun"},
		{Target: "vdb", Path: "/images/r.img"},
		{Target: "vdc", Path: "/images/s.img"},
		{Target: "kernel", Path: "/boot/vmlinuz"},
	}
	if diff := cmp.Diff(want, n.Reads); diff != "" || err != nil {
		t.Errorf("-want +got, %v:\n%s", err, diff)
	}
}

func TestParseBlockers(t *testing.T) {
	const invtsc = "<cpu><model>Skylake-Server</model><feature policy='%s' name='invtsc'/></cpu>"
	tests := []struct{ name, inside, want string }{
		{name: "nothing", want: "[]"},
		{name: "a transient disk", inside: "<devices><disk><source file='/a'/><target dev='vda'/><transient/></disk></devices>", want: "[{transient-disk vda}]"},
		{name: "shared memory", inside: "<devices><shmem name='shm0'><model type='ivshmem-plain'/></shmem></devices>", want: "[{shmem shm0}]"},
		{name: "shared memory that is sent", inside: "<devices><shmem name='shm0' role='master'/></devices>", want: "[]"},
		{name: "virtiofs", inside: "<devices><filesystem type='mount'><driver type='virtiofs'/><source dir='/srv'/><target dir='srv'/></filesystem></devices>", want: "[{virtiofs srv}]"},
		{name: "invtsc", inside: fmt.Sprintf(invtsc, "require"), want: "[{invtsc }]"},
		{name: "invtsc that is off", inside: fmt.Sprintf(invtsc, "disable"), want: "[]"},
		{name: "invtsc with a frequency", inside: fmt.Sprintf(invtsc, "require") + "<clock><timer name='tsc' frequency='3504000000'/></clock>", want: "[]"},
	}
	for _, tt := range tests {
		n, err := Needs("<domain type='kvm'>"+tt.inside+"</domain>", diskxml.Storage{})
		if got := fmt.Sprint(n.Blockers); err != nil || got != tt.want {
			t.Errorf("%s: %s, %v, want %s", tt.name, got, err, tt.want)
		}
	}
}

func TestParseGuestPages(t *testing.T) {
	const cells = `<cpu><numa><cell id='0' memory='1' unit='GiB'/><cell id='1' memory='3' unit='GiB'/></numa></cpu>`
	tests := []struct{ name, sizes, cpu, want string }{
		{name: "of the default size", want: "[{0 5120 []}]"},
		{name: "of one size", sizes: "<page size='2048'/>", want: "[{2048 5120 []}]"},
		{name: "of the ordinary size", sizes: "<page size='4' unit='KiB'/>", want: "[]"},
		{name: "of a size by cell", sizes: "<page size='1' unit='G' nodeset='0'/><page size='2048' nodeset='1'/>", cpu: cells, want: "[{1048576 1024 []} {2048 3072 []}]"},
		{name: "of another size in one cell", sizes: "<page size='2048'/><page size='1' unit='G' nodeset='0-3,^1'/>", cpu: cells, want: "[{1048576 1024 []} {2048 4096 []}]"},
		{name: "in one cell only", sizes: "<page size='2048' nodeset='1'/>", cpu: cells, want: "[{2048 3072 []}]"},
		{name: "from cells of the host", cpu: cells + "<numatune><memory mode='strict' nodeset='0-2,^1'/><memnode cellid='1' nodeset='3'/></numatune>", want: "[{0 2048 [0 2]} {0 3072 [3]}]"},
		{name: "from such where there are any", cpu: "<numatune><memory mode='preferred' nodeset='0'/></numatune>", want: "[{0 5120 []}]"},
	}
	for _, tt := range tests {
		n, err := Needs("<domain type='kvm'><memory unit='GiB'>5</memory><memoryBacking><hugepages>"+tt.sizes+"</hugepages></memoryBacking>"+tt.cpu+"</domain>", diskxml.Storage{})
		if got := fmt.Sprint(n.Pages); err != nil || got != tt.want || n.HugePages != (tt.want != "[]") {
			t.Errorf("%s: %s, %v, want %s", tt.name, got, err, tt.want)
		}
	}
}

// libvirt starts a guest only if all NUMA cells in its definition exist.
func TestParseHostCells(t *testing.T) {
	for inside, want := range map[string]string{
		"": "[]",
		"<numatune><memory mode='strict' placement='auto'/></numatune>":                                              "[]",
		"<numatune><memory mode='strict' nodeset='1-2'/></numatune>":                                                 "[1 2]",
		"<numatune><memory mode='preferred' nodeset='1'/><memnode cellid='0' mode='strict' nodeset='3'/></numatune>": "[1 3]",
		"<devices><memory model='dimm'><source><nodemask>0,1</nodemask></source></memory></devices>":                 "[0 1]",
	} {
		n, err := Needs("<domain type='kvm'>"+inside+"</domain>", diskxml.Storage{})
		if got := fmt.Sprint(n.HostCells); err != nil || got != want {
			t.Errorf("%s: %s, %v, want %s", inside, got, err, want)
		}
	}
}
