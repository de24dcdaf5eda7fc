package ft

import (
	"fmt"
	"slices"
	"time"
)

// Protection is how well a COLO pair is protected at present. The zero value is ProtectionUnknown.
type Protection uint8

// The protections of a COLO pair.
const (
	ProtectionUnknown     Protection = iota // the primary's host has not reported it
	ProtectionSeeding                       // the first secondary is being created
	ProtectionProtected                     // checkpoints are being made: either half may fail
	ProtectionMoving                        // protected, while a new secondary is being prepared
	ProtectionUnprotected                   // the primary runs alone
	ProtectionDegraded                      // QEMU reports COLO, but there are no checkpoints, or a disk has failed
)

var protectionNames = names{"unknown", "seeding", "protected", "moving", "unprotected", "degraded"}

func (p Protection) String() string { return protectionNames.text(int(p)) }

// MarshalText returns the same text as String.
func (p Protection) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts the names of the protections.
func (p *Protection) UnmarshalText(b []byte) error {
	v, err := protectionNames.parse("protection", b)
	*p = Protection(v)
	return err
}

// COLOBridge is the isolated bridge for secondaries that ftagent makes itself. Any other belongs to the user.
const COLOBridge = "br-colo"

// Replication is what the metadata of a half of a COLO pair or a mirrored guest contain in addition to pair
// and role (docs/formats.md, "Metadata of a guest"). It records the intent; the actual state is in QEMU.
type Replication struct {
	// Generation numbers the secondaries of the pair, from 1. It is the suffix of the IDs of a secondary's
	// QEMU objects, and tells a leftover secondary from the one that protects.
	Generation int        `json:"generation"`
	State      Protection `json:"state"`
	Peer       Peer       `json:"peer"`
	Ports      Ports      `json:"ports"`
	// Next is the host on which the primary's next secondary is being created, during a move.
	Next   HostID `json:"next,omitempty"`
	NetDev string `json:"netdev"` // QEMU's ID of the guest's network backend: hostnet0
	Bridge string `json:"bridge"` // the bridge that the guest is connected to when it serves
	Disk   string `json:"disk"`   // node name of the quorum: colo-disk0
	Local  string `json:"local"`  // name under which a secondary exports its image: parent0
	// Disks and NICs are the number of the guest's disks and network interfaces; 0: one.
	Disks int `json:"disks,omitempty"`
	NICs  int `json:"nics,omitempty"`
	// Order names the disks of a mirrored guest in the order of their quorums in QEMU. The first ones are
	// copied (Copied); those after them were attached later, and are not copied yet.
	Order []string `json:"order,omitempty"`
	// Images are digests of the paths of a primary's images that have been copied completely. After a failover no
	// other image is deleted or overwritten. They are about one host's files, so no other host is told.
	Images []string `json:"-"`
	// Machine is a digest of the devices, CPUs and memory that a mirrored guest had when the process of
	// its copy was started.
	Machine string `json:"machine,omitempty"`
	// Shared names the disks of a mirrored guest that are on shared storage, such as vda. They are not
	// copied, and Disks does not count them: it is 0 if there are no others.
	Shared []string `json:"shared,omitempty"`
	// Sources is a digest of which images and volumes these were when the secondary was made, which would
	// start from the same ones. Guest.Sources is that of the running guest.
	Sources string `json:"sources,omitempty"`
	// TPM is the version of a mirrored guest's emulated TPM, 1.2 or 2.0, whose state the other host has, too.
	// Empty: the guest has no TPM.
	TPM string `json:"tpm,omitempty"`
	// DiskGiB is the size of a disk that is defined in QEMU's arguments and not known to libvirt: that of
	// a pair created by the released version.
	DiskGiB int64 `json:"disk_gib,omitempty"`
	// VHost says that the guest's network interfaces used vhost before the pair was made.
	VHost bool `json:"vhost,omitempty"`
	// Autostart says that libvirt started the guest at host boot before the pair was made. While the pair
	// exists, the agent starts it instead, with the leader's permission, because the secondary may have
	// taken over.
	Autostart bool `json:"autostart,omitempty"`
	// Strict pauses the guest while memory is copied to a new secondary, so that it is never unprotected.
	// Otherwise it keeps running.
	Strict bool `json:"strict,omitempty"`
	// Outdated is set on a secondary that must never be promoted because another one protects the pair.
	Outdated bool `json:"fenced,omitempty"`
	// Suspended is set on a mirrored guest from when its mirroring is suspended until it has a copy again.
	Suspended *Suspension `json:"suspended,omitempty"`
}

// Copied returns how many of the guest's disks are copied to the other half's host.
func (m Replication) Copied() int {
	if m.Disks == 0 && len(m.Shared) == 0 {
		return 1
	}
	return m.Disks
}

// SetCopied sets how many of the guest's disks are copied.
func (m *Replication) SetCopied(disks int) {
	if m.Disks = disks; disks == 1 && len(m.Shared) == 0 {
		m.Disks = 0
	}
}

// NotCopied returns which of a mirrored guest's disks were attached after its copy was made, and are not
// copied yet. all are the disks that it has now.
func (m Replication) NotCopied(all []string) (missing []string) {
	if len(m.Order) == 0 {
		return nil
	}
	copied := m.Order[:min(m.Copied(), len(m.Order))]
	for _, target := range all {
		if !slices.Contains(copied, target) && !slices.Contains(m.Shared, target) {
			missing = append(missing, target)
		}
	}
	return missing
}

// Peer is the location of the other half.
type Peer struct {
	Host    HostID `json:"host"`
	Address string `json:"address"` // on which its QEMU listens
}

// Ports are the ports on which a secondary's QEMU listens.
type Ports struct {
	Migrate int `json:"migrate"` // checkpoints
	Mirror  int `json:"mirror"`  // packets to the guest
	Compare int `json:"compare"` // packets from the guest, to compare
	NBD     int `json:"nbd"`     // disk writes
	// More has the mirror and compare ports of the second network interface, then of the third, and so on.
	More []int `json:"more,omitempty"`
}

// All returns all ports.
func (p Ports) All() []int {
	return append([]int{p.Migrate, p.Mirror, p.Compare, p.NBD}, p.More...)
}

// NIC returns the ports of the n-th network interface, from 0.
func (p Ports) NIC(n int) (mirror, compare int) {
	if n == 0 {
		return p.Mirror, p.Compare
	}
	if len(p.More) < 2*n {
		return 0, 0
	}
	return p.More[2*n-2], p.More[2*n-1]
}

// Valid reports whether all ports are set and differ.
func (p Ports) Valid() bool {
	seen := map[int]bool{}
	for _, n := range p.All() {
		if n < 1 || n > 65535 || seen[n] {
			return false
		}
		seen[n] = true
	}
	return true
}

// GuestSpec is the part of a guest's definition that matters for COLO. Its keys, and those of its disks and
// interfaces, were released with capitals.
type GuestSpec struct {
	UUID  string     `json:"UUID"`
	Name  string     `json:"Name"`
	Disks []DiskSpec `json:"Disks"` // those that are copied
	NICs  []NICSpec  `json:"NICs"`
	// Shared are the disks that are on shared storage. They are not copied.
	Shared []SharedDisk `json:"Shared,omitempty"`
	// UEFI says that the guest's firmware stores variables in a file.
	UEFI bool `json:"UEFI,omitempty"`
	// NoLockStep is why the guest cannot run on two hosts at once. This does not matter for a mirrored
	// guest.
	NoLockStep string `json:"NoLockStep,omitempty"`
	// Unfit is why the guest gets no new pair. A pair that it has already goes on, and can be failed over and ended.
	Unfit Unfit `json:"-"`
	// Restart says that the guest needs a new QEMU process before it can be a primary. Why is the reason.
	Restart bool   `json:"Restart"`
	Why     string `json:"Why,omitempty"`
	// RestorePoints are its snapshots and backup checkpoints, and Job is what libvirt does with it now, such as "a backup".
	RestorePoints *RestorePoints `json:"restore_points,omitempty"`
	Job           string         `json:"job,omitempty"`
	// Notes say what else its protection changes for its owner, each in a sentence.
	Notes []string `json:"notes,omitempty"`
}

// DiskSpec is a disk of a COLO guest.
type DiskSpec struct {
	Target string `json:"Target"` // vda
	Device string `json:"Device"` // QEMU's ID of the device: virtio-disk0
	Image  string `json:"Image"`  // its path, the same on all hosts
	Format string `json:"Format"` // qcow2 or raw
}

// Overlays returns the paths of a secondary's two extra images: one for what its guest has written
// since the last checkpoint, and one for what the primary has.
func (k DiskSpec) Overlays() (active, hidden string) { return k.Image + ".active", k.Image + ".hidden" }

// SharedDisk is a disk on storage that other hosts use, too.
type SharedDisk struct {
	Target string `json:"target"`         // vda
	Path   string `json:"path,omitempty"` // of a file or block device; empty: it is on the network
	// Identity is the same on all hosts on which Path is the same file or device.
	Identity string `json:"identity,omitempty"`
	Device   string `json:"device,omitempty"` // QEMU's ID of the device, if the guest runs
}

// NICSpec is a network interface of a COLO guest.
type NICSpec struct {
	NetDev string `json:"NetDev"`           // QEMU's ID of its backend: hostnet0
	Virtio bool   `json:"Virtio"`           // its packets have a virtio header
	InQEMU bool   `json:"InQEMU,omitempty"` // by its definition, QEMU handles the packets, not vhost
}

// CreateSecondary asks a host to create and start a secondary that waits for its primary. Repeating the
// request for the same generation returns the same answer.
type CreateSecondary struct {
	Order      Order    `json:"order"`      // the order that it belongs to, for the term and checks
	Mark       PairMark `json:"mark"`       // the secondary's; the host fills in the ports
	Definition string   `json:"definition"` // the primary's libvirt XML
	ImageBytes uint64   `json:"image_bytes"`
	// Sizes are the sizes of all disks, in the definition's order, if libvirt knows the disks. An agent of
	// the released version rejects a request with this field, because it would build a different machine.
	Sizes []uint64        `json:"sizes,omitempty"`
	Home  *OriginalDomain `json:"home,omitempty"` // set and rejected in the same cases as Sizes
	// Peer is the name in the certificate of the primary's QEMU; only that QEMU may write to the copy of a
	// mirrored guest. Empty: the stream is not encrypted.
	Peer string `json:"peer,omitempty"`
	// Since is the generation of a mirrored guest's earlier copy on that host. Its images are reused, and
	// only later changes are sent. 0: there is none, or it is not known.
	Since int `json:"since,omitempty"`
	// Shared are the guest's disks that are not copied. The host must see the same ones.
	Shared []SharedDisk `json:"shared,omitempty"`
	// Named says that the primary's QEMU asks for the disks by names that have the guest's UUID. Otherwise
	// the host also offers them by those of older agents, which are the same for all guests.
	Named bool `json:"named,omitempty"`
}

// OriginalDomain is the guest as its user defined it, which a secondary becomes when it is promoted.
type OriginalDomain struct {
	Definition string `json:"definition"`          // libvirt's XML
	Transient  bool   `json:"transient,omitempty"` // it has no persistent definition when it is shut off
	Autostart  bool   `json:"autostart,omitempty"` // libvirt starts it at host boot
}

// Endpoint is the address at which a secondary waits.
type Endpoint struct {
	Address string `json:"address"`
	Ports   Ports  `json:"ports"`
	Since   int    `json:"since,omitempty"` // as in CreateSecondary, if that copy was found
	// Old says that the images are from before, and may differ from the guest's disks anywhere.
	Old bool `json:"old,omitempty"`
}

// DigestRequest asks the host of an old image for a digest of each block in a part of it, to compare it with the
// guest's disk.
type DigestRequest struct {
	SecondaryRef
	Disk   int   `json:"disk"`   // in the order of the guest's definition, from 0
	Offset int64 `json:"offset"` // bytes
	Length int64 `json:"length"`
}

// Digests is the answer to DigestRequest.
type Digests struct {
	Sums []byte `json:"sums"`
}

// SecondaryRef asks a host to end, fence or promote one of its secondaries. It is safe to repeat.
type SecondaryRef struct {
	Term  Term   `json:"term"`
	By    HostID `json:"by"` // the host that asks: the primary's, or the leader
	Order string `json:"order,omitempty"`
	Pair  string `json:"pair"`
	UUID  string `json:"uuid"`
	// Generation is the secondary's. A newer secondary is left alone.
	Generation int `json:"generation"`
	// Outdated is the generation of the outdated replica that a promotion starts, as Generation. An older agent refuses the key.
	Outdated int `json:"outdated,omitempty"`
	// Kind is the kind of pair planned for the guest in question; The zero value, MechanismReplicated, is not set, and means COLO.
	Kind Mechanism `json:"kind,omitzero"`
	// Promotion is set for a replicated pair, which is promoted by its own program.
	Promotion *Promotion `json:"promotion,omitempty"`
	// To is the host with the copy of a mirrored guest, where the guest continues instead of being halted.
	To HostID `json:"to,omitempty"`
}

// TPMState gives the host of a mirrored guest's copy the state of the guest's TPM, with which the guest
// would start there.
type TPMState struct {
	SecondaryRef
	State []byte `json:"state"`
}

// SwitchoverRequest asks the host with a mirrored guest's copy to take over the running guest: first for an
// address to send its memory to, then, once the memory has arrived, to resume it. It is safe to
// repeat.
type SwitchoverRequest struct {
	SecondaryRef
	Peer  string `json:"peer,omitempty"`  // as CreateSecondary.Peer
	Named bool   `json:"named,omitempty"` // as CreateSecondary.Named
	// Sent says that all of its memory was sent, and that it has not run since.
	Sent bool `json:"sent,omitempty"`
	// Back is where the disks on the old host can be written; from now on they are the copy. Nil: the
	// guest does not resume yet.
	Back *Endpoint `json:"back,omitempty"`
	// Unlike says that those disks lack some of the guest's writes, so they are not a copy.
	Unlike bool            `json:"unlike,omitempty"`
	Home   *OriginalDomain `json:"home,omitempty"` // the guest as its user defined it
	// Attach are the guest's disks on shared storage, as libvirt's XML. The process of the copy does not have them, and
	// needs them for the memory. The names of its other disks are among them, for the order.
	Attach []string `json:"attach,omitempty"`
}

// SwitchoverTarget is the address at which a host waits for the memory of a mirrored guest.
type SwitchoverTarget struct {
	Endpoint
	Peer string `json:"peer,omitempty"` // the name in the certificate of that host's QEMU
	// Named says that this host will ask for the guest's old disks by names that have its UUID.
	Named bool `json:"named,omitempty"`
	// Runs says that the guest has resumed there.
	Runs bool `json:"runs,omitempty"`
	// Outdated says that it has resumed there without the disks that it has left, which must not take over.
	Outdated bool `json:"outdated,omitempty"`
}

// ReplicationHealth is what a host knows about one of its halves of a COLO pair or a mirrored guest, from
// QEMU's answers and events.
// libvirt's lifecycle events are not used, because they change at each checkpoint.
type ReplicationHealth struct {
	Mode       string     `json:"mode"` // query-colo-status: none, primary, secondary
	Protection Protection `json:"protection"`
	Reason     string     `json:"reason,omitempty"` // one sentence
	// For is how long it has been so. It is an age because the hosts' clocks are not compared.
	For time.Duration `json:"for"`
	// Checkpoint is the time since the last checkpoint; 0: none was seen.
	Checkpoint time.Duration `json:"checkpoint,omitempty"`
	// Apart is how long a mirrored guest and its copy have been disconnected. For the guest itself: how
	// long its writes may have been waiting for the copy.
	Apart time.Duration `json:"apart,omitempty"`
	// Stands says that the guest is paused outside of COLO. libvirt cannot tell: it takes a guest that was
	// halted through QEMU's monitor for one at a checkpoint.
	Stands bool `json:"stands,omitempty"`
	// Runs says that the guest's processors run in what should be a mirrored guest's replica: somebody has started old disks.
	Runs bool `json:"runs,omitempty"`
	// Hangs says that the half's QEMU does not answer its monitor. Only the host itself uses it.
	Hangs bool `json:"-"`
	// Sent says that it is paused because its memory was sent in a switchover. Only its own host needs to know.
	Sent bool `json:"-"`
	// OwnDisk is why a guest's own disk does not accept its writes.
	OwnDisk string `json:"own_disk,omitempty"`
	// Generation is that of the mirrored guest's copy described here; 0: not known, -1: there is no copy.
	// Only the host itself uses it, since its metadata may be newer.
	Generation int `json:"-"`
	// Joined is the newest copy that a mirrored guest writes to. Its metadata may not name it yet.
	Joined int `json:"-"`
}

// Shown returns the guest with its health, and as paused if Stands is set.
func (h ReplicationHealth) Shown(g Guest) Guest {
	h.Stands = h.Stands && g.State != GuestPaused // libvirt can tell, so no agent has halted it
	g.Health = &h
	if h.Stands && g.State == GuestRunning {
		g.State = GuestPaused
	}
	return g
}

// SyncStage is the progress of a move of a COLO secondary. The pair is unprotected only in StageStandalone
// and StageSeeding.
type SyncStage uint8

// The stages of a COLO move, in this order.
const (
	StageIdle       SyncStage = iota
	StageBuilding             // the new secondary is created and started
	StageMirroring            // the disk is copied; the old secondary still protects
	StageStandalone           // COLO with the old secondary has ended
	StageSeeding              // memory is copied
	StageCleaning             // the new secondary protects; the old one is removed
)

var syncStageNames = names{"", "building", "mirroring", "alone", "seeding", "cleaning"}

func (s SyncStage) String() string { return syncStageNames.text(int(s)) }

// MarshalText returns the same text as String.
func (s SyncStage) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts the names of the stages.
func (s *SyncStage) UnmarshalText(b []byte) error {
	v, err := syncStageNames.parse("stage of a COLO move", b)
	*s = SyncStage(v)
	return err
}

// QMPError is an error that QEMU returns for a command. The monitor itself works.
type QMPError struct {
	Command string
	Class   string // GenericError, CommandNotFound, DeviceNotFound, ...
	Desc    string
}

func (e *QMPError) Error() string { return fmt.Sprintf("QEMU refuses %s: %s", e.Command, e.Desc) }

// QMPEvent is an event of a guest's QEMU.
type QMPEvent struct {
	UUID  string
	Event string // STOP, RESUME, COLO_EXIT, QUORUM_REPORT_BAD, BLOCK_JOB_ERROR, ...
	At    time.Time
	Data  []byte // JSON
}
