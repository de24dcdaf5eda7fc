package wire

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Checkup is what an agent observes about its own host and its connections to other hosts, for `ftctl doctor`. It contains only
// facts. Package doctor decides which of them are problems.
type Checkup struct {
	Host    ft.HostID `json:"host"`
	Version string    `json:"version"` // version of the agent
	Driver  string    `json:"driver"`
	// Hypervisor is the versions of libvirt and QEMU. It is empty if HypervisorError is set.
	Hypervisor      string    `json:"hypervisor,omitempty"`
	HypervisorError string    `json:"hypervisor_error,omitempty"`
	CPU             string    `json:"cpu,omitempty"` // the CPU model, as the kernel reports it
	Labels          ft.Labels `json:"labels"`
	// HostModel is the CPU that QEMU can give to a guest, as a <cpu> element of libvirt. It is empty if it is unknown.
	HostModel string `json:"host_model,omitempty"`
	// Chassis identifies the chassis by the kind and value of a number from the machine's firmware, such as "chassis serial
	// CZ123". It is empty if the firmware has no such number, or if ChassisError is set.
	Chassis      string `json:"chassis,omitempty"`
	ChassisError string `json:"chassis_error,omitempty"`
	// Switches lists the network switches that the host is connected to, according to lldpd. It is empty if they are unknown.
	Switches      []string `json:"switches,omitempty"`
	SwitchesError string   `json:"switches_error,omitempty"` // why lldpd could not be queried
	// Voters lists the voters, from the cluster state if Votes is true and otherwise from the configuration. It is empty in a
	// single-host cluster.
	Voters     []ft.HostID   `json:"voters"`
	Votes      bool          `json:"votes,omitempty"`
	Leadership ft.Leadership `json:"leadership"`
	Cluster    ft.ClusterID  `json:"cluster,omitempty"`
	Sees       []ft.HostID   `json:"sees"` // the hosts that it sees alive, including itself
	TLS        bool          `json:"tls"`  // [tls] is set
	Level      ft.Level      `json:"level"`
	// LeaderSettings is a digest like Settings that excludes the notify settings.
	LeaderSettings string `json:"leader_settings,omitempty"`
	// Receivers maps the name of each notification receiver to a digest of its settings.
	Receivers map[string]string `json:"receivers,omitempty"`
	// Overridden lists the settings for which the cluster overrides a different value in this host's ftagent.toml.
	Overridden []Setting `json:"overridden,omitempty"`
	// Settings is a digest of the settings that must be identical on all voters: policy, auto, failover, fence, rules, notify,
	// verify, and the parts of protect that the leader uses.
	Settings           string     `json:"settings"`
	SharedPaths        []string   `json:"shared_paths,omitempty"`
	Files              []FileFact `json:"files,omitempty"`   // keys and certificates
	Hook               FileFact   `json:"hook"`              // libvirt's hook script
	ProtectedInstances int        `json:"colo"`              // the number of instances created by ftctl protect
	Mirrors            int        `json:"mirrors,omitempty"` // how many protected instances belong to mirrored guests
	// HookFault describes how libvirt's hook failed its test with a temporary guest. It is empty if the hook passed or was not
	// tested.
	HookFault string `json:"hook_fault,omitempty"`
	// OtherHooks lists the paths of the other hooks that libvirt calls for guests.
	OtherHooks []string `json:"other_hooks,omitempty"`
	// Workers is max_workers in the configuration of the host's libvirt, or zero if unknown.
	Workers int `json:"workers,omitempty"`
	// Unable says which kinds of pairs the host's QEMU or libvirt cannot run.
	Unable ft.Unable `json:"unable,omitzero"`
	// ResumesGuests is the path of the libvirt-guests settings file if that service starts guests at boot. Otherwise it is
	// empty.
	ResumesGuests string `json:"resumes_guests,omitempty"`
	// SavesGuests is the path of the libvirt-guests settings file if that service saves guests when the host shuts down.
	SavesGuests string `json:"saves_guests,omitempty"`
	// StopsInParallel is the path of the libvirt-guests settings file if that service shuts down several guests at once.
	StopsInParallel string `json:"stops_in_parallel,omitempty"`
	// AutoShutdown has the names of the settings in qemu.conf with which libvirt itself stops the guests when the host shuts down.
	AutoShutdown []string `json:"auto_shutdown,omitempty"`
	// ClosedDir is a directory of QEMU's certificates that only root may enter, or nil if there is none.
	ClosedDir *FileFact `json:"closed_dir,omitempty"`
	// CrashLibvirt lists the COLO guests whose QEMU has an I/O thread with a name that crashes libvirt.
	CrashLibvirt []string `json:"crash_libvirt,omitempty"`
	// ZFSWaits is true if a mirrored guest or a replica has an image on ZFS while zfs_dmu_offset_next_sync is 1.
	ZFSWaits bool `json:"zfs_waits,omitempty"`
	// Failover is the setting failover.mode, and FencesItself is the setting failover.fence.
	Failover     string `json:"failover,omitempty"`
	FencesItself bool   `json:"fences_itself,omitempty"`
	// ToleranceS is the setting failover.tolerate_silence, in seconds. It is omitted by an agent that supports only the
	// default.
	ToleranceS float64 `json:"tolerance_s,omitempty"`
	// ActivityLog is the setting replication.activity_log. It is omitted by an agent that does not support activity logs.
	ActivityLog string `json:"activity_log,omitempty"`
	// Silences lists up to two periods in which a replica of one of the host's guests did not respond: the longest period that
	// ended, and the most recent one that caused the loss of a replica. Only the last week, and only the time since the agent
	// started, are covered.
	Silences []Silence `json:"silences,omitempty"`
	// RelayError is why the host's relay does not respond.
	RelayError string `json:"relay_error,omitempty"`
	// QEMUDistrust is why the host's QEMU would reject the certificate of a relay.
	QEMUDistrust string `json:"qemu_distrust,omitempty"`
	// Keys describes problems with the host's keys. A host without certificates omits it.
	Keys *KeyFacts `json:"keys,omitempty"`
	// ReplicationAddress is the setting replication.address. It is omitted if that is not set.
	ReplicationAddress string `json:"replication_address,omitempty"`
	// Startable lists the mirrored guests on this host that another host may start only after a watchdog or a fence device has
	// stopped this host.
	Startable []string `json:"startable,omitempty"`
	// Watchdog is true if failover.watchdog is set. WatchdogError explains why the watchdog is nevertheless not armed.
	Watchdog      bool   `json:"watchdog,omitempty"`
	WatchdogError string `json:"watchdog_error,omitempty"`
	// SeverError is why the agent cannot close the connections between this host's QEMU processes and an unreachable host. It is
	// empty if the agent can.
	SeverError string `json:"sever,omitempty"`
	// OverlaysDenied is true if AppArmor denies QEMU access to the overlays of a COLO secondary.
	OverlaysDenied bool     `json:"overlays_denied,omitempty"`
	Warnings       []string `json:"warnings,omitempty"`
	// Fences lists the fence devices of the hosts that this host probes, queried in the way a voter would query them.
	Fences []FenceFact `json:"fences,omitempty"`
	// Promotions lists the host's methods for promoting replicated pairs: executables, and promotion.in_guest.
	Promotions []string `json:"promotions,omitempty"`
	// PromotionErrors explains why the agent does not run other promotion executables that it found.
	PromotionErrors []string `json:"promotion_errors,omitempty"`
	// Leaves lists the programs that decide whether a member of a group may be moved. LeaveErrors explains why the agent does
	// not run other such programs that it found.
	Leaves      []string `json:"leaves,omitempty"`
	LeaveErrors []string `json:"leave_errors,omitempty"`
	Probes      []Probe  `json:"visits,omitempty"`
}

// Witness reports whether the host is a witness, which only votes and deliberately has no libvirt.
func (c Checkup) Witness() bool { return c.Driver == "none" }

// KeyFacts describes keys that grant more access than they should.
type KeyFacts struct {
	// Exposed lists the key files that QEMU's user can read although agents or libvirt accept those keys.
	Exposed []string `json:"exposed,omitempty"`
	// Replacing describes what still uses the old certificates during or after a replacement of the cluster's CA.
	Replacing string `json:"replacing,omitempty"`
}

// FenceFact is what a host's fence devices report. Devices is empty if the host has none.
type FenceFact struct {
	Host    ft.HostID        `json:"host"`
	Devices []ft.FenceDevice `json:"devices,omitempty"`
}

// Clock is the time on a host's clock.
type Clock struct {
	Now time.Time `json:"now"`
}

// FileFact describes a file that the agent depends on.
type FileFact struct {
	Kind  string `json:"kind"` // ca, cert, key, gossip, qemu, hook
	Path  string `json:"path"`
	Error string `json:"error,omitempty"` // why the file cannot be used
	// Missing is true if the file does not exist.
	Missing bool   `json:"missing,omitempty"`
	Mode    uint32 `json:"mode,omitempty"` // permission bits
	// NotBefore and NotAfter are the validity period of the certificate that expires first among those in the file.
	NotBefore time.Time `json:"not_before,omitzero"`
	NotAfter  time.Time `json:"not_after,omitzero"`
}

// Probe is one host's test of its connections to another host.
type Probe struct {
	To        ft.HostID `json:"to"`
	Agent     string    `json:"agent,omitempty"`   // Agent is why the other host's agent does not respond. It is empty if the agent responds.
	Libvirt   *Reach    `json:"libvirt,omitempty"` // libvirt's port; nil if not tested
	Memory    *Reach    `json:"memory,omitempty"`  // a migration port; nil if not tested
	Secondary *Reach    `json:"colo,omitempty"`    // a port of replication.ports; nil if not tested
	// Further is the test of a port beyond the first 100 of replication.ports, or nil if not tested.
	Further *Reach       `json:"colo_further,omitempty"`
	Guests  []GuestProbe `json:"guests,omitempty"`
}

// Reach is the result of an attempt to connect to another host.
type Reach struct {
	Address string `json:"address"`
	From    string `json:"from,omitempty"` // the source IP address of the connection
	Error   string `json:"error,omitempty"`
	// DropsLarge is true if small packets from the probing host got through but full-sized packets did not.
	DropsLarge bool `json:"drops_large,omitempty"`
	// Proven is true if each side accepted the other's certificate. If the port responded and Proven is false, Note explains
	// why nothing more is known.
	Proven bool   `json:"proven,omitempty"`
	Note   string `json:"note,omitempty"`
	// NotAfter is when the certificate that the other host presented expires.
	NotAfter time.Time `json:"not_after,omitzero"`
}

// GuestProbe is a destination host's answer on whether a guest could be migrated there.
type GuestProbe struct {
	Domain string     `json:"domain"`
	Checks []ft.Check `json:"checks"`
}

// ProbeRequest asks a host to help test what a migration to it would need. The host briefly opens a migration port and checks
// the requirements of the given guests. One port is enough, because QEMU sends memory and disk blocks to ports of the same
// range.
type ProbeRequest struct {
	From   ft.HostID    `json:"from"`
	Guests []GuestQuery `json:"guests,omitempty"`
	// Secondary also asks for a port of replication.ports, because the requesting host has or will have mirrored guests or COLO
	// pairs.
	Secondary bool `json:"colo,omitempty"`
}

// GuestQuery is a guest and its requirements.
type GuestQuery struct {
	Domain string        `json:"domain"`
	Needs  ft.GuestNeeds `json:"needs"`
}

// ProbeAnswer is the response to a ProbeRequest.
type ProbeAnswer struct {
	MigrationURI string `json:"migration_uri"`
	// Memory is one of the migration ports; nil if there is no network to test.
	Memory *ProbePort `json:"memory_door,omitempty"`
	// Secondary is a port of replication.ports; nil if not requested.
	Secondary *ProbePort `json:"colo_door,omitempty"`
	// Further is a port beyond the first ft.PreferredPorts of replication.ports, or nil if there is none.
	Further *ProbePort   `json:"colo_further_door,omitempty"`
	Guests  []GuestProbe `json:"guests,omitempty"`
}

// ProbePort is an address on which a host listens until a client connects or a few seconds pass. The host sends Token to the
// client. If the host could not listen, Error says why.
type ProbePort struct {
	Address string `json:"address,omitempty"`
	Token   string `json:"token,omitempty"`
	Error   string `json:"error,omitempty"`
}

// Round contains the checkups that one agent has collected from all hosts that it knows.
type Round struct {
	Version int           `json:"version"`
	By      ft.HostID     `json:"by"` // the host that queried the others
	At      time.Time     `json:"at"` // by the clock of the querying host
	Hosts   []RoundAnswer `json:"hosts"`
	// Status is the leader's status. It is nil if there is no leader, or if StatusError is set.
	Status      *overview.Status `json:"status,omitempty"`
	StatusError string           `json:"status_error,omitempty"`
	// CommonCPU is nil if the querying host is a witness.
	CommonCPU *CommonCPU `json:"common_cpu,omitempty"`
}

// RoundAnswer is one host's response in a Round.
type RoundAnswer struct {
	Host    ft.HostID    `json:"host"`
	State   ft.HostState `json:"state"`
	Checkup *Checkup     `json:"checkup,omitempty"`
	Error   string       `json:"error,omitempty"` // why there is no checkup
	// Clock is how far the host's clock is ahead of the querying host's, with an error of up to Within. It is nil if it was not
	// measured.
	Clock  *time.Duration `json:"clock_ns,omitempty"`
	Within time.Duration  `json:"within_ns,omitempty"`
}
