package ft

import (
	"time"

	"ftagent/internal/base/enum"
)

// This file defines what an agent learns from libvirt about its host and its guests, and reports to the leader. A protected
// guest is a pair of a primary and a secondary, which are called its instances. For a mirrored guest, the primary is the guest
// itself, and the secondary is a replica: a libvirt domain on another host that only receives its disk writes. In a COLO pair
// the secondary runs in lock-step, and a replicated pair consists of two guests that replicate their own data.

// Role is the role of an instance in its pair.
type Role uint8

// The roles. RoleUnset means none.
const (
	RoleUnset Role = iota
	RolePrimary
	RoleSecondary
)

var roleNames = enum.Names{"", "primary", "secondary"}

func (r Role) String() string { return roleNames.Text(int(r)) }

// MarshalText returns the same text as String.
func (r Role) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText accepts primary and secondary.
func (r *Role) UnmarshalText(b []byte) error { return enum.Parse(roleNames, "role", b, r) }

// PairMetadata is the pair membership stored in a libvirt domain's metadata (docs/formats.md,
// "Metadata of a guest").
type PairMetadata struct {
	Name       string    `json:"name"`
	Role       Role      `json:"role"`
	Mechanism  Mechanism `json:"mechanism"`
	Separation Level     `json:"separation,omitzero"`
	// SeparateBy replaces the policy's separation for this pair.
	SeparateBy SeparateBy `json:"separate_by,omitempty"`

	Pinned bool `json:"pinned,omitempty"`
	// Replication holds the additional metadata of a mirrored guest, its replica, or an instance of a COLO pair. It is nil for
	// replicated pairs.
	Replication *Replication `json:"colo,omitempty"`
	// Migration has the pair's own migration options, which override the configuration.
	Migration *MigrationOptions `json:"migration,omitempty"`
}

// GuestState is the state of a guest as reported by the hypervisor.
type GuestState uint8

// The states of a guest. A guest that is migrating away is still GuestRunning. GuestIncoming is the
// paused copy on the destination during a migration, or on the source after a post-copy has switched
// over.
const (
	GuestUnknown GuestState = iota
	GuestRunning
	GuestPaused
	GuestIncoming
	GuestShutOff
)

var guestStateNames = enum.Names{"unknown", "running", "paused", "incoming", "shut-off"}

func (s GuestState) String() string { return guestStateNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s GuestState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts the names of the states.
func (s *GuestState) UnmarshalText(b []byte) error {
	return enum.Parse(guestStateNames, "guest state", b, s)
}

// Active reports whether the guest uses memory on its host.
func (s GuestState) Active() bool {
	return s == GuestRunning || s == GuestPaused || s == GuestIncoming
}

// HasProcess reports whether libvirt has finished starting the guest. Active is not enough for that, because libvirt lists a
// guest as active while its start can still fail.
func (s GuestState) HasProcess() bool { return s == GuestRunning || s == GuestPaused }

// Guest is a libvirt domain on the host that reports it.
type Guest struct {
	UUID  string     `json:"uuid"`
	Name  string     `json:"name"`
	State GuestState `json:"state"`
	// Demand is the resources that the guest needs: its vCPUs, its maximum memory, the space for its disks that are not shared,
	// and the inbound or outbound average bandwidth of its interfaces, whichever is larger.
	Demand Resources `json:"demand"`
	// Resident is true if the guest's memory is locked or preallocated, so that even a waiting replica occupies all of it.
	Resident bool `json:"resident,omitempty"`
	// BootSize is set for a replica. It is the size with which a failover would boot the guest, according to the guest's
	// persistent definition.
	BootSize Compute `json:"boot_size,omitzero"`
	// KeptMiB is the memory that a replica's process has kept since the guest left it in a switchover. The host frees it as soon
	// as an arriving guest needs it.
	KeptMiB int64 `json:"kept_mib,omitempty"`
	// CopyGiB is the amount of storage that a move must copy: the data on the disks that are not shared.
	CopyGiB int64 `json:"copy_gib,omitempty"`
	// DataGiB is the amount of data on the disks that are not shared, to a tenth of a GiB, for display.
	DataGiB float64 `json:"data_gib,omitempty"`
	// SizeGiB is the full size of the disks that are not shared. Omitted if they are not thin-provisioned.
	SizeGiB int64 `json:"size_gib,omitempty"`
	// Thin lists the unshared disks whose images can grow. It is used only on the guest's own host.
	Thin []ThinDisk `json:"-"`
	// Pair is nil for a guest that is not in a pair. ftagent never touches such a guest.
	Pair *PairMetadata `json:"pair,omitempty"`
	// PairError says what is wrong with malformed metadata in our namespace.
	PairError string `json:"pair_error,omitempty"`
	// PairNote says which part of the pair metadata was ignored, because a newer agent wrote it or a user made a mistake in it.
	PairNote string `json:"pair_note,omitempty"`
	// Sources is a digest of the images and volumes that a mirrored guest uses on shared storage. It is used only on the
	// guest's own host, for comparison with Replication.Sources.
	Sources string `json:"-"`
	// Disks lists the disks of a mirrored guest, such as vda. It is used only on the guest's own host, to find disks that are
	// not mirrored.
	Disks []string `json:"-"`
	// Images lists the images of the replicated disks of an instance of a mirrored or COLO pair.
	Images []DiskImage `json:"disk_images,omitempty"`
	// LoadedDrives names the CD and floppy drives of a mirrored guest, or of its replica, that have a medium.
	LoadedDrives []string `json:"loaded,omitempty"`
	// Uplinks lists the host's bridges and devices to which an instance of a mirrored or COLO pair is connected. It is used
	// only on that host, to compute NoLink.
	Uplinks []string `json:"-"`
	// MACs lists the MAC addresses of the guest's interfaces, in lower case. It is used only on the guest's own host.
	MACs []string `json:"-"`
	// AddressHook is the state of the guest's address hook on this host. It is nil if there is no hook, or if the guest has never
	// been protected.
	AddressHook *AddressHook `json:"address_hook,omitempty"`
	// Group is the metadata of the guest's group, or nil if the guest is not in a group.
	Group *GroupMetadata `json:"group,omitempty"`
	// GroupError says what is wrong with malformed metadata of a group.
	GroupError string `json:"group_error,omitempty"`
	// Health is the replication health of an instance of a mirrored or COLO pair. It is nil for other guests, and until the
	// instance's QEMU has been queried.
	Health *ReplicationHealth `json:"colo,omitempty"`
	// Stopped is why the primary of a mirrored or COLO pair is not running: `shut off`, `destroyed`, `saved`, `paused`,
	// `suspended` or `crashed`. Omitted if it is running, or if an agent or a disk error has paused it. For other guests, only
	// `crashed` is reported.
	Stopped Stop `json:"stopped,omitempty"`
	// StopUnknown is true if the reason for `shut off` is not known, because libvirt or the agent was restarted since, or a start has
	// failed.
	StopUnknown bool `json:"stop_unknown,omitempty"`
	// Exit says how the process of a guest that is `shut off` has ended. It is used only on the guest's own host.
	Exit Exit `json:"-"`
	// Breakdown is why a mirrored guest needs a new QEMU process: `hung`, `hung-in-job` or `io-error`. It stays set after the agent has
	// terminated the process, when the guest is reported as `crashed`.
	Breakdown Breakdown `json:"breakdown,omitempty"`
	// Lingers is true if the agent has killed the guest's QEMU, which cannot exit because it waits for a disk. Such a guest is
	// reported as `crashed`, unless it has shared disks.
	Lingers bool `json:"lingers,omitempty"`
	// Saving is true if libvirt has paused the guest to write its memory to disk, as for virsh managedsave, a dump or a snapshot.
	Saving bool `json:"saving,omitempty"`
	// Off is set for a mirrored guest that is shut off, if its host can copy and move it without starting it.
	Off *OffGuest `json:"off,omitempty"`
	// StartDue is true if a mirrored or COLO primary should start because its host has booted, and is waiting for the leader's
	// permission.
	StartDue bool `json:"due,omitempty"`
	// ImageMissing is true if a copy of a mirrored guest has no process and one of its images does not exist. The storage may
	// just not be mounted yet, so the copy is not outdated for this reason.
	ImageMissing bool `json:"image_missing,omitempty"`
	// ImageCheck says whether the images of a replica or former primary may be deleted. It is nil for a copy that runs and is not
	// outdated.
	ImageCheck *ImageCheck `json:"image_check,omitempty"`
	// Earlier is set for a replica whose unfinished resync has begun to overwrite a complete copy.
	Earlier *EarlierState `json:"earlier,omitempty"`
	// RollingBack is true if a rollback is about to stop the guest, or has stopped it and will start it again.
	RollingBack bool `json:"rolling_back,omitempty"`
	// StartFailure is set if libvirt has refused to start a mirrored or COLO primary that should be running. It is nil
	// otherwise.
	StartFailure *StartFailure `json:"start_failure,omitempty"`
	// NeverAlone applies to the copy on a former primary host. It is true if the guest never ran from this copy without its
	// last replica, so that the replica had all of this copy's acknowledged writes.
	NeverAlone bool `json:"never_alone,omitempty"`
	// RanAlone is true if an operator has let the guest run from this copy without its last replica, as with `ftctl standalone`.
	RanAlone bool `json:"ran_alone,omitempty"`
	// Autostart is true if libvirt's own autostart is enabled for a protected guest or a replica. The agent is about to replace
	// it with its own autostart.
	Autostart bool `json:"autostart,omitempty"`
	// BootsWithHost is true if libvirt's autostart is enabled for any other guest that is shut off.
	BootsWithHost bool `json:"boots_with_host,omitempty"`
	// Transient is true for a guest that libvirt forgets when it stops. It is not reported for replicas or replicated pairs.
	Transient bool `json:"transient,omitempty"`
	// AgentConnected is true if the QEMU guest agent in a mirrored or COLO primary has opened its channel.
	AgentConnected bool `json:"agent_connected,omitempty"`
	// HostCPU is set for a mirrored or COLO primary that has all features of its host's CPU.
	HostCPU *HostCPU `json:"host_cpu,omitempty"`
	// Switchover is set while the memory of a mirrored guest is sent to its replica's host.
	Switchover *SwitchoverProgress `json:"switchover,omitempty"`
	// Unready is why the host of a mirrored guest's replica could not start the guest now. For a guest that is shut off, it
	// names a missing image.
	Unready string `json:"unready,omitempty"`
	// Reopen is true if a replica is waiting for the guest's host to reopen it, which makes the replica load new certificates.
	Reopen bool `json:"reopen,omitempty"`
	// Adapted lists the settings of a protected guest that were replaced to fit its host, or that would be replaced on the host
	// of its secondary.
	Adapted []string `json:"adapted,omitempty"`
	// LeftOut lists the disks of a replica that are not in the definition that a failover would use.
	LeftOut []string `json:"left_out,omitempty"`
	// LiveOnly lists the mirrored disks of a primary without a process that its persistent definition does not have. A restart on
	// this host would leave them out.
	LiveOnly []string `json:"live_only,omitempty"`
	// Unfit is why ftctl protect would now refuse a running mirrored or COLO primary. It is empty if the guest would be accepted.
	Unfit string `json:"unfit,omitempty"`
	// HoldsResources is true if a replica's process occupies something that other guests on the host may need, such as a port or memory,
	// and is waiting to be restarted.
	HoldsResources bool `json:"holds,omitempty"`
	// Heavy is true if a replica's process occupies so much memory that restarting it may be slow. It is nil for any other guest.
	Heavy *bool `json:"heavy,omitempty"`
	// ReplicationAddress is the current replication address of the host of an outdated replica.
	ReplicationAddress string `json:"listens,omitempty"`
	// Verification is the latest verification that the agent of a mirrored guest has started, or nil if there is none.
	Verification *Verification `json:"verification,omitempty"`
	// NoLink lists the host's bridges and interfaces that an instance of a mirrored or COLO pair needs and that have no link.
	NoLink []string `json:"no_link,omitempty"`
	// NoLinkUnneeded is true if a primary has networks without a link, and all of these are in the setting protect.no_clients.
	NoLinkUnneeded bool `json:"no_link_unneeded,omitempty"`
	// DeadEnds names the networks of a replica that end at its host, such as a bridge without an uplink, unless the guest has an
	// address hook. It omits the networks in the setting protect.no_clients.
	DeadEnds []string `json:"dead_ends,omitempty"`
	// LocalNetworks names the networks of a mirrored or COLO primary that end at its host, unless the guest has an address hook.
	// It is also set for any other running guest except a replica or a COLO secondary. It omits the networks in the setting protect.no_clients.
	LocalNetworks []string `json:"local_networks,omitempty"`
	// NoClients is true if all networks of a mirrored or COLO primary are in the setting protect.no_clients.
	NoClients bool `json:"no_clients,omitempty"`
	// LibvirtSnapshots lists the snapshots and backup checkpoints of a mirrored guest or its replica on this host. It is nil if
	// there are none.
	LibvirtSnapshots *LibvirtSnapshots `json:"restore_points,omitempty"`
	// Promotion is the program with which the host would promote the secondary of a replicated pair. It is empty if there is
	// none.
	Promotion string `json:"promotion,omitempty"`
	// PromotionError is why the host refuses to run a promotion program that exists.
	PromotionError string `json:"promotion_error,omitempty"`
}

// StartsWithHost reports whether a protected guest has autostart enabled, either in libvirt or in its pair metadata.
func (g *Guest) StartsWithHost() bool {
	return g.Autostart || g.Pair != nil && g.Pair.Settings().Autostart
}

// IsReplica reports whether the domain only holds the data of a guest that runs elsewhere. That is the case for the secondary
// of a mirrored guest or a COLO pair, unless a user has started it.
func (g *Guest) IsReplica() bool {
	if g.Pair == nil || !g.Pair.Mechanism.IsMirroredOrCOLO() {
		return false
	}
	started := g.Health != nil && g.Health.Runs
	return g.Pair.Role == RoleSecondary && !started
}

// ResourcesUsed returns the resources that an active guest uses on its host.
func (g Guest) ResourcesUsed() Resources {
	if g.Pair != nil && g.Pair.Mechanism.Has(LockStep) && g.Pair.Role == RoleSecondary {
		return g.Demand.OfSecondary()
	}
	return g.Demand
}

// NodeFacts is what a hypervisor reports about its machine.
type NodeFacts struct {
	Hypervisor string `json:"hypervisor"` // "libvirt 9.0.0, QEMU 7.2.22"
	Threads    int64  `json:"threads"`
	MemoryMiB  int64  `json:"memory_mib"`
	// HugePages are the reserved huge pages, by size.
	HugePages []HugePages `json:"huge_pages,omitempty"`
	// InHugePages is the amount of each guest's memory that is in huge pages, in MiB, by UUID.
	InHugePages map[string]int64 `json:"-"`
	Pools       []Pool           `json:"pools,omitempty"`
	Unable      Unable           `json:"unable,omitzero"`        // the kinds of pairs that the host cannot run
	CPU         CPUFeatures      `json:"cpu_features,omitempty"` // the CPU features that QEMU can provide to a guest
}

// HugePages are reserved pages of one size.
type HugePages struct {
	SizeKiB     int64 `json:"size_kib"`
	Total, Free int64
	// FreeOf is the number of free pages in each NUMA cell that has any.
	FreeOf map[int]int64 `json:",omitempty"`
}

// Pool is an active storage pool.
type Pool struct {
	Name        string `json:"name"`
	Path        string `json:"path,omitempty"` // its target directory, for a pool of files
	CapacityGiB int64  `json:"capacity_gib"`
	FreeGiB     int64  `json:"free_gib"`
	Shared      bool   `json:"shared"` // several hosts see the same storage
	// FileSystem identifies the file system that the pool is on. Pools on the same file system share its free space. It is
	// empty if the pool has its own space.
	FileSystem string `json:"file_system,omitempty"`
}

// Migration has the parameters for sending a guest away by peer-to-peer live migration
// (virDomainMigrateToURI3 with VIR_MIGRATE_PEER2PEER).
type Migration struct {
	UUID         string        `json:"uuid"`
	DestURI      string        `json:"dest_uri"` // the destination's libvirt, as reached from the source's libvirt
	MigrateURI   string        `json:"migrate_uri,omitempty"`
	BandwidthMiB int64         `json:"bandwidth_mib_per_s,omitempty"` // 0 for no limit
	DowntimeMax  time.Duration `json:"downtime_max,omitempty"`        // 0 for QEMU's default
	AutoConverge bool          `json:"auto_converge,omitempty"`
	// The percentage by which auto-converge slows the guest down at first, and the step by which it
	// increases. The value 0 selects QEMU's defaults, 20 and 10.
	ConvergeInitial   int `json:"converge_initial,omitempty"`
	ConvergeIncrement int `json:"converge_increment,omitempty"`

	Connections int      `json:"connections,omitempty"`  // parallel connections for memory; values below 2 mean one
	PostCopy    bool     `json:"post_copy,omitempty"`    // the migration may be switched to post-copy while it runs
	TLS         bool     `json:"tls,omitempty"`          // encrypts the memory stream
	CopyStorage bool     `json:"copy_storage,omitempty"` // copies disks that are not shared
	Shared      []string `json:"shared,omitempty"`       // more disks that are shared: see Reservation
	Unsafe      bool     `json:"unsafe,omitempty"`       // VIR_MIGRATE_UNSAFE: the operator guarantees that the disks are shared
	// TLSName is the name that the certificate of the destination's QEMU must have. If it is empty, libvirt expects the name
	// or address to which it sends the memory.
	TLSName string `json:"tls_name,omitempty"`
	// InQEMU makes QEMU itself handle the guest's packets at the destination, instead of vhost.
	InQEMU bool `json:"in_qemu,omitempty"`
	// Resume continues an interrupted post-copy. The other fields are as in the first attempt.
	Resume bool `json:"resume,omitempty"`
}

// Progress is the progress of a migration, or its final figures.
type Progress struct {
	Elapsed time.Duration `json:"elapsed"` // time since the migration began
	// How long the guest pauses at the end, as estimated by QEMU, or did pause.
	Downtime       time.Duration `json:"downtime,omitempty"`
	TotalBytes     uint64        `json:"total_bytes"`     // size of memory and disks; 0 during the first half second
	RemainingBytes uint64        `json:"remaining_bytes"` // the bytes that remain to be sent
	// The bytes sent so far, including data that was sent again because the guest had changed it.
	DoneBytes      uint64 `json:"done_bytes"`
	Iteration      uint64 `json:"iteration"`   // number of the pass over the guest's memory
	BytesPerSecond uint64 `json:"bytes_per_s"` // current transfer rate
	// Broken says that the connection of a post-copy broke: the guest runs at the destination, part of its
	// memory is still at the source, and the migration can be resumed.
	Broken bool `json:"-"`
}

// Fraction returns the part that is done, from 0 to 1.
func (p Progress) Fraction() float64 {
	if p.TotalBytes == 0 || p.RemainingBytes > p.TotalBytes {
		return 0
	}
	return 1 - float64(p.RemainingBytes)/float64(p.TotalBytes)
}
