package ft

import (
	"slices"

	"ftagent/internal/base/enum"
)

// Before a guest or its secondary is moved, the source host describes what the guest needs (GuestNeeds), and the destination
// finds out what it can provide (HostOffer). Comparing the two gives a list of checks, so that a move that cannot work is
// refused before it begins. ftctl preflight shows the same checks.

// GuestNeeds is what a guest requires of its destination, as found by its source's hypervisor.
type GuestNeeds struct {
	Emulator string `json:"emulator,omitempty"`
	Arch     string `json:"arch"`
	Machine  string `json:"machine"`       // such as pc-q35-7.2
	VirtType string `json:"virt_type"`     // kvm or qemu
	CPU      string `json:"cpu,omitempty"` // libvirt's <cpu> element of the running guest
	// LiveCPU replaces CPU if a guest with HostCPU moves while it runs. It is the CPU model of the guest's host, and is used
	// only on that host.
	LiveCPU string `json:"-"`
	// HugePages is true if the guest's memory is in huge pages. Pages lists them. If Pages is empty, all memory is in pages of
	// PageKiB, where 0 means any size.
	HugePages bool          `json:"huge_pages,omitempty"`
	PageKiB   int64         `json:"page_kib,omitempty"`
	Pages     []PageNeed    `json:"pages,omitempty"`
	MemoryMiB int64         `json:"memory_mib"`
	Disks     []DiskNeed    `json:"disks,omitempty"`
	Networks  []NetworkNeed `json:"networks,omitempty"`
	// Locations says where the disks are that a replica would have. The destination may give their images other paths. It is
	// empty for a live migration.
	Locations []DiskLocation `json:"locations,omitempty"`
	// Reads lists the files that the guest only reads: CD images, read-only disks, its kernel and its firmware. A move does not
	// copy them.
	Reads []DiskNeed `json:"reads,omitempty"`
	// HostDevices are host devices that cannot be migrated, such as "pci 0000:01:00.0". Devices are
	// devices that can move to a destination with an equivalent one.
	HostDevices []string  `json:"host_devices,omitempty"`
	Devices     []string  `json:"devices,omitempty"`
	Blockers    []Blocker `json:"blockers,omitempty"`
	// HostCells lists the host's NUMA cells to which the guest's definition binds its memory.
	HostCells []int `json:"host_cells,omitempty"`
	// LongQueues names a virtio device whose queues are longer than its settings say. QEMU 11.1 and later refuse such a guest.
	// It is empty if there is no such device.
	LongQueues string `json:"long_queues,omitempty"`
	// Autostart is true if libvirt starts the guest when its host boots. libvirt does not transfer this setting in a migration.
	Autostart bool `json:"autostart,omitempty"`
	// Versions are the source's versions. For QEMU it is the version that the guest is running on, which
	// is older than the installed one after an upgrade.
	Versions Versions `json:"versions"`
}

// PageNeed is an amount of memory in huge pages of one size. A SizeKiB of 0 means any size.
type PageNeed struct {
	SizeKiB   int64 `json:"size_kib"`
	MemoryMiB int64 `json:"memory_mib"`
	// Cells lists the host's NUMA cells that must provide the memory. If it is empty, any cell will do.
	Cells []int `json:"cells,omitempty"`
}

// Blocker is a property of a guest that makes libvirt refuse to migrate it to any host.
type Blocker struct {
	Kind string `json:"kind"`
	Name string `json:"name,omitempty"` // identifies the blocking item, or gives QEMU's reason
}

// The kinds of blockers.
const (
	BlockerSnapshots   = "snapshots"      // the guest has snapshots; Name is how many
	BlockerBlockJob    = "block-job"      // a running copy, commit or backup of a disk
	BlockerTransient   = "transient-disk" // a disk whose changes are lost when the guest ends
	BlockerInvTSC      = "invtsc"         // the invtsc CPU feature without a fixed frequency
	BlockerShmem       = "shmem"          // memory shared with other guests of its host
	BlockerVirtiofs    = "virtiofs"       // a virtiofs share, which only newer versions can migrate
	BlockerQEMU        = "qemu"           // QEMU itself refuses
	BlockerLocalDisk   = "local-disk"     // declared as shared, but on a local file system
	BlockerAutodestroy = "autodestroy"    // the guest ends with the connection that started it
	BlockerSlirp       = "slirp"          // user-mode networking by a helper process; Name is the interface
	BlockerTPM         = "tpm"            // the TPM state is on shared storage, and the guest's swtpm cannot hand it over
	BlockerLibvirt     = "libvirt"        // libvirt refuses; Name is the reason
)

// DiskNeed is a disk of the guest. A network disk, or one in a pool, has no file.
type DiskNeed struct {
	Target string `json:"target"`         // such as vda
	Path   string `json:"path,omitempty"` // path of its file or block device
	Pool   string `json:"pool,omitempty"` // pool of its volume
	Copy   bool   `json:"copy,omitempty"` // the disk is not shared, so a move copies it
	GiB    int64  `json:"gib,omitempty"`
	// ReserveGiB is the free space, in addition to GiB, that the copy of a thin disk needs for growth.
	ReserveGiB int64 `json:"reserve_gib,omitempty"`
	// Inode is set for a file on a network file system, such as NFS, that is not declared as shared. The file is not copied to
	// a host that sees the same inode.
	Inode uint64 `json:"inode,omitempty"`
	// Optional is true if the guest can move without this medium when the destination does not have it.
	Optional bool `json:"optional,omitempty"`
	// Drive is true for the medium of a CD or floppy drive. It is used only on the guest's own host.
	Drive bool `json:"-"`
}

// Medium reports whether d is the medium of a drive or a read-only disk, as opposed to a boot file such as the kernel. Boot
// files have a descriptive Target instead of a disk name.
func (d DiskNeed) Medium() bool {
	return !slices.Contains([]string{"kernel", "initrd", "device tree", "firmware"}, d.Target)
}

// NetworkNeed is what a network interface of the guest is connected to.
type NetworkNeed struct {
	// Interface is a bridge or device of the host. Network is a libvirt network.
	Interface string `json:"interface,omitempty"`
	Network   string `json:"network,omitempty"`
}

// Versions holds the versions of libvirt and QEMU in libvirt's encoding, where 9002001 is 9.2.1. The value 0 means unknown.
type Versions struct {
	Libvirt uint64 `json:"libvirt"`
	QEMU    uint64 `json:"qemu"`
}

// HostOffer is what a host can provide of the things that a guest needs. Fields whose names end in Error say why something
// could not be determined.
type HostOffer struct {
	Versions Versions `json:"versions"`
	// MachineError is libvirt's error for the emulator with this machine type.
	MachineError string    `json:"machine_error,omitempty"`
	CPU          CPUAnswer `json:"cpu"`
	CPUError     string    `json:"cpu_error,omitempty"`
	HugePages    []HugePages
	Cells        []int // the NUMA cells, or nil if unknown
	Pools        []Pool
	Networks     []string          // active libvirt networks
	Interfaces   []string          // the host's interfaces, including bridges
	Paths        map[string]bool   // disk paths: true if the file exists
	Inodes       map[string]uint64 // the inodes of the existing paths for which DiskNeed.Inode is set
	// Listens says whether something listens on Port, to which the libvirt of other hosts connects. Port is 0 if it is unknown.
	Listens bool
	Port    int
	// PortsFree of PortsAll ports are free for the memory of incoming guests. If PortsAll is 0, nothing is
	// known.
	PortsFree, PortsAll int
	// AppArmor is true if libvirt confines QEMU with AppArmor. OverlaysRule is the command that lets QEMU open the overlays of
	// a COLO secondary, or empty if none is needed.
	AppArmor     bool
	OverlaysRule string
	// NoIsolation is why a COLO secondary cannot have its isolated bridge on this host. It is empty if it can.
	NoIsolation string
	Unable      Unable
	Errors      []string // what could not be determined
}

// CPUAnswer is libvirt's comparison of a guest's CPU with what a host can provide.
type CPUAnswer uint8

// The answers.
const (
	CPUUnknown CPUAnswer = iota
	CPUFits
	CPUMissingFeatures
)

// Check is one pre-flight check of a move, with a machine-readable result and an explanation.
type Check struct {
	// A machine-readable name for what was checked. If the check fails, this is the code of the refusal.
	Code string `json:"code"`
	// `fails`: the move would be refused; `warning`: it could go wrong, or this could not be determined.
	Result CheckResult `json:"result"`
	Host   HostID      `json:"host"` // the host that was asked
	Text   string      `json:"text"` // the answer, in a sentence
	// Image is the image that a new replica would have for a disk. Omitted for all other checks.
	Image *ReplicaImage `json:"image,omitempty"`
}

// CheckResult is the result of a check.
type CheckResult uint8

// The results of a check. If the answer is not known, it is a warning.
const (
	CheckOK CheckResult = iota
	CheckWarning
	CheckFails
)

var checkResultNames = enum.Names{"ok", "warning", "fails"}

func (r CheckResult) String() string { return checkResultNames.Text(int(r)) }

// MarshalText returns the same text as String.
func (r CheckResult) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText accepts ok, warning and fails.
func (r *CheckResult) UnmarshalText(b []byte) error {
	return enum.Parse(checkResultNames, "result of a check", b, r)
}

// Preflight is the answer of ftctl preflight.
type Preflight struct {
	Version int     `json:"version"`
	Pair    string  `json:"pair"`   // the pair's name
	Domain  string  `json:"domain"` // the guest to move, by its name in libvirt
	From    HostID  `json:"from"`   // the source host
	To      HostID  `json:"to"`     // the destination host
	Checks  []Check `json:"checks"` // all checks; the move is refused if one of them fails
	// The ID of the move in its plan. Omitted if the move is not part of a plan.
	Move int `json:"move,omitempty"`
}

// Fails reports whether the move would be refused.
func (p *Preflight) Fails() bool {
	for _, c := range p.Checks {
		if c.Result == CheckFails {
			return true
		}
	}
	return false
}
