package ft

import (
	"slices"
	"time"

	"ftagent/internal/base/enum"
)

// This file describes the replication between a primary (the running guest) and its secondary on another host. Replication is
// the configuration, which is stored in the metadata of each libvirt domain. ReplicationHealth is what QEMU currently shows,
// and GuestSpec is what the guest's definition provides.
//
// There are two mechanisms. The secondary of a mirrored guest is a replica of its disks, and a process called the relay
// forwards each write to it. The secondary of a COLO pair runs in lock-step, and receives the primary's memory at each
// checkpoint. A secondary is outdated if it may be missing writes.

// Protection is how well a mirrored guest or a COLO pair is currently protected. It is the form in which the state of a primary
// is stored and reported. See ReplicationState for the derived state.
type Protection uint8

// The protection states.
const (
	ProtectionUnknown     Protection = iota // the primary's host has not reported it
	ProtectionSeeding                       // the first secondary is being created
	ProtectionProtected                     // the secondary is in sync, so either instance may fail
	ProtectionMoving                        // protected, while a new secondary is being prepared
	ProtectionUnprotected                   // the primary runs standalone
	ProtectionDegraded                      // the primary depends on a secondary that has a problem
)

var protectionNames = enum.Names{"unknown", "seeding", "protected", "moving", "unprotected", "degraded"}

func (p Protection) String() string { return protectionNames.Text(int(p)) }

// MarshalText returns the same text as String.
func (p Protection) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts the names of the protections.
func (p *Protection) UnmarshalText(b []byte) error {
	return enum.Parse(protectionNames, "protection", b, p)
}

// COLOBridge is the isolated bridge for secondaries that ftagent creates. Any other bridge belongs to the user.
const COLOBridge = "br-colo"

// Replication is the part of the pair metadata that only mirrored guests, their replicas and COLO instances have
// (docs/formats.md, "Metadata of a guest"). It records the intended state, while the actual state is in QEMU. Only
// PairMetadata.Apply changes it.
type Replication struct {
	// Generation numbers the secondaries of the pair, starting at 1. It is the suffix of the IDs of a secondary's QEMU objects,
	// and distinguishes a stale secondary from the current one.
	Generation int        `json:"generation"`
	State      Protection `json:"state"`
	Peer       Peer       `json:"peer"`
	Ports      Ports      `json:"ports"`
	// Set lists the replicas of a mirrored guest that has, or has had, more than one. Generation is then the highest generation
	// used so far, and Peer and Ports belong to the first replica that is in sync. Use the methods Replicas and Listed to read it.
	Set Replicas `json:"set,omitempty"`
	// Next is the host on which the primary's next secondary is being created, during a move.
	Next   HostID `json:"next,omitempty"`
	NetDev string `json:"netdev"` // QEMU's ID of the guest's network backend: hostnet0
	Bridge string `json:"bridge"` // the bridge that the guest is connected to when it serves
	Disk   string `json:"disk"`   // node name of the quorum: colo-disk0
	Local  string `json:"local"`  // name under which a secondary exports its image: parent0
	// Disks and NICs are the numbers of the guest's disks and network interfaces. The value 0 stands for one.
	Disks int `json:"disks,omitempty"`
	NICs  int `json:"nics,omitempty"`
	// DiskOrder lists the disks of a mirrored guest in the order of the replica's exports. The mirrored disks come first. The rest
	// were attached later and are not mirrored yet.
	DiskOrder []string `json:"order,omitempty"`
	// Exports is set on a replica from which a disk other than the last was removed, so that its export numbers have a gap.
	Exports ExportNumbers `json:"exports,omitempty"`
	// Drops is the number of times that detached disks were removed from a mirrored guest's replicas.
	Drops int `json:"drops,omitempty"`
	// Images holds digests of the paths of a secondary's images, or of a primary's replicated images. The agent never deletes
	// or overwrites any other image. The digests describe local files, so they are not sent to other hosts.
	Images []string `json:"-"`
	// ImagesCreatedFor is the generation of the replica for which this host created the images. It is 0 if the host did not create them, or
	// if that is unknown.
	ImagesCreatedFor int `json:"made,omitempty"`
	// Machine is a digest of the devices, CPUs and memory that a mirrored guest had when the process of
	// its replica was started.
	Machine string `json:"machine,omitempty"`
	// Shared lists the disks of a mirrored guest that are on shared storage, such as vda. They are not mirrored, and Disks does
	// not count them. Disks is 0 if all disks are shared.
	Shared []string `json:"shared,omitempty"`
	// Sources is a digest of the images and volumes behind the shared disks when the secondary was created. The secondary would
	// start with those. Guest.Sources is the corresponding digest for the running guest.
	Sources string `json:"sources,omitempty"`
	// TPM is the version of a mirrored guest's emulated TPM, 1.2 or 2.0. The TPM's state is also copied to the replica's host.
	// It is empty if the guest has no TPM.
	TPM string `json:"tpm,omitempty"`
	// DiskGiB is the size of a disk that is defined in QEMU's arguments and is unknown to libvirt. Only the first COLO pairs have
	// such a disk.
	DiskGiB int64 `json:"disk_gib,omitempty"`
	// VHost says that the guest's network interfaces used vhost before the pair was made.
	VHost bool `json:"vhost,omitempty"`
	// Autostart is true if the guest starts with its host. The agent starts it instead of libvirt, and only after the leader
	// grants a lease, because the secondary may have taken over in the meantime.
	Autostart bool `json:"autostart,omitempty"`
	// Strict pauses the guest while memory is copied to a new secondary, so that it is never unprotected.
	// Otherwise it keeps running.
	Strict bool `json:"strict,omitempty"`
	// ReplicaRequired is true if the guest's writes go through the relay. The relay acknowledges a write only when the replica
	// has it, unless that replica has been outdated. A mirrored guest gets the setting with its first resync.
	ReplicaRequired bool `json:"latched,omitempty"`
	// RequireWatchdog says that a mirrored guest is failed over automatically only after a watchdog or a fence device has stopped its host.
	RequireWatchdog bool `json:"require_watchdog,omitempty"`
	// ActivityLog says when a mirrored guest has an activity log: auto, always or never. If it is empty, the host's
	// configuration applies.
	ActivityLog LogMode `json:"activity_log,omitempty"`
	// LogResync is the last time, in seconds since 1970, that a replica was accepted without comparing the images, on the
	// evidence of an activity log or of a shutdown record that can miss a change.
	LogResync int64 `json:"log_resync,omitempty"`
	// Outdated is set on a secondary that must never be promoted, because it may be missing writes.
	Outdated bool `json:"fenced,omitempty"`
	// Uncompared is true if the replica reuses the images of the former primary after a failover, and receives only the writes
	// that they are known to be missing. The images may also contain writes that were never acknowledged. Until they have been
	// compared, the replica can therefore take over only as an outdated replica can.
	Uncompared bool `json:"uncompared,omitempty"`
	// Suspended is set on a mirrored guest from when its mirroring is suspended until it has a replica again.
	Suspended *Suspension `json:"suspended,omitempty"`
	// LocalDiskFailure says which disk of a mirrored guest has failed on this host, and how. The guest has continued on its replica, so
	// the images on this host are stale. The field stays set after the guest has moved to another host.
	LocalDiskFailure string `json:"diskless,omitempty"`
}

// MadeAfter reports whether the replica's images are known to have been created after the given generation, so that they are
// not the images that its host had at that generation.
func (m Replication) MadeAfter(generation int) bool {
	return 0 < generation && generation < m.ImagesCreatedFor && m.ImagesCreatedFor <= m.Generation
}

// CodeCaughtUp is the result code of a move that has finished, but whose replica is still Uncompared.
const CodeCaughtUp = "caught-up"

// Copied returns how many of the guest's disks are mirrored to the other host.
func (m Replication) Copied() int {
	// For compatibility with older metadata, a single disk is stored as 0.
	if m.Disks == 0 && len(m.Shared) == 0 {
		return 1
	}
	return m.Disks
}

// SetCopied sets how many of the guest's disks are copied.
func (m *Replication) SetCopied(disks int) {
	m.Disks = disks
	if disks == 1 && len(m.Shared) == 0 {
		m.Disks = 0
	}
}

// NotCopied returns the disks of a mirrored guest that were attached after its replica was created and are not mirrored yet.
// all lists the disks that the guest has now.
func (m Replication) NotCopied(all []string) (missing []string) {
	if len(m.DiskOrder) == 0 {
		return nil
	}
	copied := m.CopiedDisks()
	for _, target := range all {
		if !slices.Contains(copied, target) && !slices.Contains(m.Shared, target) {
			missing = append(missing, target)
		}
	}
	return missing
}

// Peer is the location of the other instance of a pair.
type Peer struct {
	Host    HostID `json:"host"`
	Address string `json:"address"` // the address on which the peer's QEMU listens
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

// PreferredPorts is the number of ports at the start of replication.ports that are used first for connections from other hosts.
// An existing firewall may allow only these.
const PreferredPorts = 100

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

// GuestSpec is the part of a guest's definition that matters for its protection. Its JSON keys, and those of its disks and
// interfaces, are capitalised because they were released that way.
type GuestSpec struct {
	UUID  string     `json:"UUID"`
	Name  string     `json:"Name"`
	Disks []DiskSpec `json:"Disks"` // the disks that are mirrored
	NICs  []NICSpec  `json:"NICs"`
	// Shared are the disks that are on shared storage. They are not copied.
	Shared []SharedDisk `json:"Shared,omitempty"`
	// UEFI says that the guest's firmware stores variables in a file.
	UEFI bool `json:"UEFI,omitempty"`
	// NoLockStep is why the guest cannot run on two hosts at once. This does not matter for a mirrored
	// guest.
	NoLockStep string `json:"NoLockStep,omitempty"`
	// Unfit is why the guest cannot become a new pair, and Unfit.Mirror is why it cannot get a new replica. An existing pair
	// is degraded but continues to work, and can still be failed over and unprotected.
	Unfit Unfit `json:"-"`
	// Restart is true if the guest needs a new QEMU process before it can be a primary. Why holds the reason.
	Restart bool   `json:"Restart"`
	Why     string `json:"Why,omitempty"`
	// LibvirtSnapshots lists the guest's snapshots and backup checkpoints. Job is the libvirt job that is running for the guest,
	// such as "a backup".
	LibvirtSnapshots *LibvirtSnapshots `json:"restore_points,omitempty"`
	Job              string            `json:"job,omitempty"`
	// LocalNetworks is the value that Guest.LocalNetworks will have once the guest is protected.
	LocalNetworks []string `json:"local_networks,omitempty"`
	// Notes describe the other effects that protection has on the guest, one sentence each.
	Notes []string `json:"notes,omitempty"`
}

// DiskSpec is a replicated disk of a protected guest.
type DiskSpec struct {
	Target string `json:"Target"` // vda
	Device string `json:"Device"` // QEMU's ID of the device: virtio-disk0
	Image  string `json:"Image"`  // its path on the host that describes the guest
	Format string `json:"Format"` // qcow2 or raw
	// Discard is true if the disk's definition lets the guest trim it. ErrorPolicy is the disk's error_policy, or empty for
	// libvirt's default. Both are used only on the guest's own host.
	Discard     bool   `json:"-"`
	ErrorPolicy string `json:"-"`
	// Direct is true if the disk is configured to bypass the host's page cache.
	Direct bool `json:"-"`
	// SATA is true if the disk is on the SATA bus. It is used only on the guest's own host.
	SATA bool `json:"-"`
	// Secret is the UUID or the usage name of the libvirt secret with which the disk is encrypted. It is empty for an
	// unencrypted disk.
	Secret string `json:"-"`
}

// Encrypted reports whether one of the guest's mirrored disks is encrypted.
func (g GuestSpec) Encrypted() bool {
	return slices.ContainsFunc(g.Disks, func(k DiskSpec) bool { return k.Secret != "" })
}

// Overlays returns the paths of the two extra images of a COLO secondary. The active overlay holds what the secondary has
// written since the last checkpoint, and the hidden overlay covers what the primary has written since then.
func (k DiskSpec) Overlays() (active, hidden string) { return k.Image + ".active", k.Image + ".hidden" }

// SharedDisk is a disk on storage that other hosts use, too.
type SharedDisk struct {
	Target string `json:"target"`         // vda
	Path   string `json:"path,omitempty"` // Path is the path of a file or block device. It is empty for a network disk.
	// Identity is the same on all hosts on which Path is the same file or device.
	Identity string `json:"identity,omitempty"`
	Device   string `json:"device,omitempty"` // QEMU's ID of the device, if the guest runs
}

// NICSpec is a network interface of a protected guest.
type NICSpec struct {
	NetDev string `json:"NetDev"`           // QEMU's ID of its backend: hostnet0
	Virtio bool   `json:"Virtio"`           // its packets have a virtio header
	InQEMU bool   `json:"InQEMU,omitempty"` // the definition makes QEMU handle the packets instead of vhost
}

// ReplicationHealth is what a host knows about its instance of a mirrored or COLO pair, based on QEMU's answers and events.
// libvirt's lifecycle events are not used, because they fire at every COLO checkpoint.
type ReplicationHealth struct {
	Mode       string     `json:"mode"` // query-colo-status: none, primary, secondary
	Protection Protection `json:"protection"`
	Reason     string     `json:"reason,omitempty"` // one sentence
	// ReasonCode is the code of a reason in Reason that the leader treats specially. It is omitted if there is none.
	ReasonCode string `json:"reason_code,omitempty"`
	// For is how long the instance has been in this state. It is a duration and not a time, because the clocks of different
	// hosts are never compared.
	For time.Duration `json:"for"`
	// Checkpoint is the time since the last checkpoint, or 0 if none was seen.
	Checkpoint time.Duration `json:"checkpoint,omitempty"`
	// DisconnectedFor is how long a replica has been disconnected from its mirrored guest. For the guest itself, it is how long its
	// writes may have been waiting for the replica.
	DisconnectedFor time.Duration `json:"apart,omitempty"`
	// PeerAliveFor applies to a replica that the relay writes to. It is how long the kernel of the guest's host kept responding
	// after the last heartbeat. During that time the guest may have been restarted without its replica. PeerSilent is true if
	// that kernel is not responding now.
	PeerAliveFor time.Duration `json:"outlived,omitempty"`
	PeerSilent   bool          `json:"peer_silent,omitempty"`
	// NoHeartbeatSeen is true if no heartbeat has arrived since this agent started. The times since the last heartbeat are then
	// measured from the agent's start.
	NoHeartbeatSeen bool `json:"no_beat_seen,omitempty"`
	// GuestExited is true if the last heartbeat has announced that the guest's process has exited cleanly, as it does in a
	// shutdown and does not in a crash.
	GuestExited bool `json:"guest_exited,omitempty"`
	// Unsent is what a replica was missing according to the last heartbeat. It is omitted while heartbeats arrive.
	Unsent Unsent `json:"unsent,omitzero"`
	// Tolerance applies to a replica that the relay writes to. The replica's host promises the guest's host not to take over
	// before failover.tolerate_silence has passed, and this is the longest such promise that may still be in effect. Zero
	// stands for the default.
	Tolerance Tolerance `json:"tolerance,omitempty"`
	// Paused is true if the guest is paused for a reason other than a checkpoint. libvirt's state does not show this, because a
	// pause made through QEMU's monitor looks the same there as a checkpoint.
	Paused bool `json:"stands,omitempty"`
	// Runs is true if the vCPUs are running in a domain that should be a mirrored guest's replica. This means that a user has
	// started the guest from old disks.
	Runs bool `json:"runs,omitempty"`
	// RelayDown is true if the relay on the guest's host is not responding. The guest's writes then wait, whether or not it has
	// a replica.
	RelayDown bool `json:"relay_down,omitempty"`
	// Tracked applies to a mirrored guest without a replica. It is true if the guest's host knows which blocks the images of
	// the old replica are missing.
	Tracked bool `json:"tracked,omitempty"`
	// TrackedOn replaces Tracked if the guest's metadata has a Set. It lists the hosts for whose old images the missing blocks
	// are known.
	TrackedOn []HostID `json:"tracked_on,omitempty"`
	// Hangs is true if the instance's QEMU is not responding on its monitor.
	Hangs bool `json:"hangs,omitempty"`
	// Sent is true if the guest is paused because a switchover has sent its memory. It is used only on the guest's own host.
	Sent bool `json:"-"`
	// Saving is true if the guest is paused at the end of a live dump or snapshot, for which libvirt reports no reason. It is used only
	// on the guest's own host, to set Guest.Saving.
	Saving bool `json:"-"`
	// Method is how the writes of a mirrored guest reach the relay. It is empty if they do not go through the relay, or if the
	// method is unknown.
	Method Method `json:"method,omitempty"`
	// Log is the status of a mirrored guest's activity log. It is nil if the host keeps no logs.
	Log *LogStatus `json:"activity_log,omitempty"`
	// LocalDiskError is why the guest's local disk does not accept writes. It is empty if the disk works.
	LocalDiskError string `json:"own_disk,omitempty"`
	// Compared is the progress, in percent, of comparing a replica that has caught up after a failover.
	Compared int `json:"compared_percent,omitempty"`
	// Disks describes how the disks of a mirrored guest differ from those of its replica. It is nil if they do not.
	Disks *DiskChanges `json:"disks,omitempty"`
	// Generation is the generation of the replica that this health describes. It is 0 if unknown, and -1 if there is no
	// replica. It is used only on the guest's own host, where the metadata may be newer than the health.
	Generation int `json:"-"`
	// Joined is the generation of the newest replica that a mirrored guest writes to. The guest's metadata may not list that
	// replica yet.
	Joined int `json:"-"`
	// Role is the role that the instance had when its health was determined, or RoleUnset if unknown. It is used only on the
	// instance's own host.
	Role Role `json:"-"`
}

// Method is how QEMU sends the writes of a mirrored guest to the relay.
type Method string

// The methods. The mirror job is used only if QEMU does not allow the quorum driver.
const (
	MethodQuorum Method = "quorum"
	MethodJob    Method = "job"
)

// RoleChanged is the Reason for an instance whose protection is unknown, because its health was last determined while it had
// its other role.
const RoleChanged = "QEMU has not responded since its role changed"

// ReceivesFromGuest reports whether a replica with this health is receiving heartbeats or checkpoints from its guest.
func (h ReplicationHealth) ReceivesFromGuest() bool {
	return h.Protection == ProtectionProtected && !h.NoHeartbeatSeen
}

// Shown returns g with the health attached, in the form in which it is reported to the leader. A running guest is shown as
// paused if h.Paused is set. The guest's metadata may be newer than the health, so the protection of a mirrored guest is shown
// as unknown if its role has changed.
func (h ReplicationHealth) Shown(g Guest) Guest {
	mirrored := g.Pair != nil && g.Pair.Mechanism.Has(DiskReplica)
	if mirrored && h.Role != RoleUnset && h.Role != g.Pair.Role {
		h.Protection = ProtectionUnknown
		h.Reason, h.ReasonCode = RoleChanged, ""
	}
	h.Paused = h.Paused && g.State != GuestPaused // If libvirt knows about the pause, then it was not made by an agent.
	h.Disks = g.DiskChanges(h.Disks)
	g.Health = &h
	g.Saving = g.Saving || h.Saving
	if h.Paused && g.State == GuestRunning {
		g.State = GuestPaused
	}
	return g
}

// SyncStage is the progress of an order that creates a secondary. A COLO pair is unprotected only in StageStandalone and
// StageSeeding.
type SyncStage uint8

// The stages, in this order. A mirror has neither StageStandalone nor StageSeeding.
const (
	StageIdle       SyncStage = iota
	StageBuilding             // the new secondary is created and started
	StageMirroring            // the disk is copied; the old secondary still protects
	StageStandalone           // COLO with the old secondary has ended
	StageSeeding              // memory is copied
	StageCleaning             // the new secondary protects; the old one is removed
)

var syncStageNames = enum.Names{"", "building", "mirroring", "alone", "seeding", "cleaning"}

func (s SyncStage) String() string { return syncStageNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s SyncStage) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts the names of the stages.
func (s *SyncStage) UnmarshalText(b []byte) error {
	return enum.Parse(syncStageNames, "stage of a sync", b, s)
}
