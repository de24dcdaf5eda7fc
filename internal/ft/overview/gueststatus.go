package overview

import (
	"time"

	"ftagent/internal/ft"
)

// GuestStatus is the leader's assessment of one guest, as shown by `ftctl guests`, in the web UI and in the metrics. A pair
// counts as one guest. Newer agents may send values that are not listed here.
type GuestStatus struct {
	Name string `json:"name"`           // Name is the guest's name in libvirt. For a replicated pair, it is the name of the primary.
	UUID string `json:"uuid,omitempty"` // the guest's UUID in libvirt, if known
	// `running`; `paused`: an administrator has paused the guest, or it is suspended; `off`: it was shut off or saved on
	// purpose; `down`: it should be running but is not; `unknown`: no host reports it, and its host is not lost.
	State Service `json:"state"`
	// `none`: no protection was requested; `syncing`: the replica is being created; `protected`; `standby-only`: the guest has
	// a secondary, but no program is known to promote it; `degraded`: it may not come back automatically and complete;
	// `suspended`: it has no replica for a set time; `inactive`: it is paused or shut off, so it is not failed over.
	Protection ProtectionLevel `json:"protection"`
	Kind       string          `json:"kind,omitempty"`    // `mirror`, `colo`, `replicated` or `group`. Omitted if the guest has no protection.
	Pair       string          `json:"pair,omitempty"`    // the guest's pair, if it is in one
	Group      string          `json:"group,omitempty"`   // the guest's group, if it is not in a pair
	Host       ft.HostID       `json:"host,omitempty"`    // the host on which the guest runs or was last seen, if known
	Replica    ft.HostID       `json:"replica,omitempty"` // the host of the guest's replica or secondary, if it has one
	// PreferredHost is where the guest should normally run. Omitted unless the guest is mirrored or a COLO pair.
	PreferredHost ft.HostID `json:"preferred_host,omitempty"`
	// Failback is the latest request to return the guest to its preferred host. Omitted if there was none.
	Failback ft.Failback `json:"failback,omitzero"`
	// FailbackDetail is what an open failback is doing, or why `auto.failback` does not return the guest now, in a sentence.
	// Omitted if the guest is only waiting for its turn, or if no failback is expected.
	FailbackDetail string `json:"failback_detail,omitempty"`
	// AllowedHosts lists the hosts and labels to which the guest and its replicas are restricted. Omitted if all hosts are allowed.
	AllowedHosts ft.AllowedHosts `json:"allowed_hosts,omitempty"`
	// Method is how QEMU mirrors the guest's writes: `quorum`, or `job` where the quorum driver is not allowed. Omitted if
	// writes are not mirrored or the method is unknown.
	Method ft.Method `json:"method,omitempty"`
	// Wanted is the desired number of replicas. Omitted if the number is one and has never been higher.
	Wanted int `json:"replicas_wanted,omitempty"`
	// Replicas lists the replicas of a guest that has `replicas_wanted`, including one that is being created. The first is on
	// the host `replica`. The guest is `protected` as long as one replica is in sync.
	Replicas []ft.ReplicaStatus `json:"replicas,omitempty"`
	// ReplicaImages lists the images of the guest's replicas. Omitted if it has none.
	ReplicaImages []ft.ReplicaImage `json:"replica_images,omitempty"`
	// DataGiB is the amount of data that a new replica of a mirrored guest must receive, in GiB. Omitted if it is zero or
	// unknown.
	DataGiB float64 `json:"data_gib,omitempty"`
	// Copies lists the hosts that are not lost and have the current data of a mirrored guest that is shut off. Omitted for
	// other guests, and if all disks are on shared storage.
	Copies []ft.HostID `json:"copies,omitzero"`
	// Rule is the progress of the standing rule that matches the guest. Omitted if no rule matches, or if the guest has already
	// had a replica.
	Rule *RuleProgress `json:"rule,omitempty"`
	// FirstCopy is true while the first replica of a newly protected guest is being created. The guest has lost no protection.
	FirstCopy bool `json:"first_copy,omitempty"`
	// Planned is true while the guest has less protection than it should have only because a requested change is proceeding
	// normally, such as its first copy, a start or a switchover. This raises no warning.
	Planned bool `json:"planned,omitempty"`
	// SwitchingTo is the destination of a switchover, until both hosts have reported their new roles. Omitted if there is no
	// switchover or its replication is not healthy.
	SwitchingTo ft.HostID `json:"switching_to,omitempty"`
	// FailedOver is the failover that brought the guest to its current host. Omitted if it got there in another way.
	FailedOver *FailedOver `json:"failed_over,omitempty"`
	// Whether the guest starts with its host. Omitted if unknown. For a guest that is neither mirrored nor COLO, only true is
	// reported, and only while the guest is shut off.
	Autostart *bool `json:"autostart,omitempty"`
	// StoppedWithAll is true if `ftctl stop --all` stopped the guest, so that `ftctl start --all` will start it.
	StoppedWithAll bool `json:"stopped_with_all,omitempty"`
	// Booting is true if the guest is running but not up yet, so that later guests in the start order wait for it. Omitted if
	// it is up, or if no guest starts after it.
	Booting bool `json:"booting,omitempty"`
	// Expected is true if the guest is not running but is expected to start automatically, for example because its host has
	// booted. Omitted otherwise, or if no guest starts after it.
	Expected bool `json:"expected,omitempty"`
	// Ignored is true if the guest has no protection and the setting `ignore` of `protect` says that it needs none.
	Ignored bool `json:"ignored,omitempty"`
	// Reason is why the guest is not running, or what is wrong with its protection, in a sentence. Omitted if nothing is wrong.
	Reason string `json:"reason,omitempty"`
	// ReasonCodes has the codes of the reasons in `reason` and then in `detail`, so that scripts need not match their text. A
	// reason comes before its parts. Omitted if there are none.
	ReasonCodes []string `json:"reason_codes,omitempty"`
	// Explanation has the values of Reason and Detail, which only the leader knows. Use SetReason and SetDetail to change them.
	Explanation Explanation `json:"-"`
	// StartError is the error that libvirt returned when the guest's own host tried to start it. Omitted unless the guest is
	// down for that reason.
	StartError string `json:"start_error,omitempty"`
	// Cause is the host whose loss, or whose relay, causes the problem in `reason`. Omitted if the problem lies with the guest
	// itself.
	Cause ft.HostID `json:"cause,omitempty"`
	// Lost is set if no live host has a usable copy, and describes the conditions for a restore. Omitted if a usable copy
	// exists, or if no archive can have restore points of the guest.
	Lost *LostGuest `json:"lost,omitempty"`
	RecoveryStatus
	Help  Command   `json:"help,omitzero"`  // Help is the command that resolves the problem. Omitted if none is needed or none would help.
	Since time.Time `json:"since,omitzero"` // Since is when the guest entered this state, by the leader's clock. Omitted if unknown.
	// LagS is the number of seconds for which the replica has been disconnected, or since the last checkpoint of a COLO pair.
	// Omitted if 0 or unknown.
	LagS float64    `json:"lag_s,omitempty"`
	Sync *GuestSync `json:"sync,omitempty"` // Sync is the progress of the new replica. Omitted if none is being created or the progress is unknown.
	// Verified is the last verification of the replica against the guest's disks. Omitted if there was none.
	Verified *ft.Verification `json:"verified,omitempty"`
	// TestBoot is the last scheduled test boot from a replica. Omitted if there was none.
	TestBoot *ft.TestBootOutcome `json:"test_boot,omitempty"`
	// Archived summarises the guest's restore points on each archive that may read the guest. Omitted if there is no such
	// archive.
	Archived []ft.Archived `json:"archived,omitempty"`
	// NoPoints is why the guest gets no restore points, in a sentence. Omitted if an archive may read the guest, or if the
	// cluster has no archive.
	NoPoints string `json:"no_points,omitempty"`
	// LocalNetworks names the networks of a protected guest that end at its host, such as `the network default`. Omitted if
	// there are none, if the guest has an address hook, or if no client needs its address there.
	LocalNetworks []string `json:"local_networks,omitempty"`
	// NoClients is true if the owner has stated that no client needs the guest's address, for the guest or for all of its networks.
	NoClients bool `json:"no_clients,omitempty"`
	// AddressHooks has the state of the guest's address hook on its host and on the hosts of its replicas. Omitted if none of
	// these hosts has a hook for the guest.
	AddressHooks []ft.AddressHook `json:"address_hooks,omitempty"`
	// IfLost is what would happen if the guest's host failed now. Omitted if the guest is not running.
	IfLost IfLost `json:"if_host_dies,omitzero"`
}

// Called returns the name that messages use for the guest. A replicated pair is shown under the pair name, which does not
// change in a failover.
func (g *GuestStatus) Called() string {
	if g.Kind == ft.MechanismReplicated.String() && g.Pair != "" {
		return g.Pair
	}
	return g.Name
}

// LosesData reports whether the guest is shut off and all of its Copies are on hosts for which lost is true.
func (g *GuestStatus) LosesData(lost func(ft.HostID) bool) bool {
	for _, host := range g.Copies {
		if !lost(host) {
			return false
		}
	}
	return len(g.Copies) > 0
}

// FailedOver is a failover that has succeeded.
type FailedOver struct {
	From ft.HostID `json:"from,omitempty"` // the guest's previous host, if known
	At   time.Time `json:"at"`             // when the failover ended, by the leader's clock
	// The guest was started from an outdated replica, so it may have lost writes.
	Outdated bool `json:"outdated,omitempty"`
	// All copies were lost, and the guest was restored from a restore point.
	Restored bool `json:"restored,omitempty"`
	// Seconds from the last sign of life of the lost host to the end of the failover. Omitted if the current leader does not
	// know.
	AfterS float64 `json:"after_s,omitempty"`
	// The guest's previous host has reported to the current leader since the failover.
	HostReturned bool `json:"host_returned,omitempty"`
	// OldPrimary is the libvirt name of the former primary of a replicated pair. Omitted if no host reports such a guest.
	OldPrimary string `json:"old_primary,omitempty"`
}

// RecoveryStatus says how and when a guest recovers from its current problem.
type RecoveryStatus struct {
	// How a guest that is down can be recovered. `automatic`: the leader starts it; `waits`: it can be failed over after
	// `until`; `confirm`: it can be failed over now; `check`: it can be failed over once you have made sure that its host is
	// powered off; `force`: only a forced failover is possible; `outdated`: a failover would lose writes; `repair`: something
	// on its host must be repaired; `blocked`: it cannot be recovered now, see `detail`; `manual`: its application or an
	// operator must promote the secondary; `restore`: it must be restored from a restore point; `none`: it returns only with
	// its host. For a running guest, `resync`: the leader creates a new replica at `until`.
	Recovery Recovery `json:"recovery,omitempty"`
	Detail   string   `json:"detail,omitempty"` // the leader's explanation of `recovery`, in a sentence
	// MayBeOn is true if `detail` only says that it is unknown whether the guest's host is powered off.
	MayBeOn bool `json:"host_may_be_on,omitempty"`
	// LosslessAdvice is how to recover the guest with all of its data, if the command in `help` may lose some. Omitted if that
	// command loses nothing, or if there is no alternative.
	LosslessAdvice string `json:"lossless,omitempty"`
	// Until is when the wait or the suspension ends, by the leader's clock. Omitted if there is none or the time is unknown.
	Until time.Time `json:"until,omitzero"`
}

// Service is the run state of a guest from the operator's point of view. GuestStatus.State explains the values.
type Service string

// The states of a guest.
const (
	ServiceRunning Service = "running"
	ServicePaused  Service = "paused"
	ServiceOff     Service = "off"
	ServiceDown    Service = "down"
	ServiceUnknown Service = "unknown"
)

// Rests reports whether the guest is intentionally not running: it is paused or shut off.
func (s Service) Rests() bool { return s == ServicePaused || s == ServiceOff }

// ProtectionLevel summarises the protection of a guest, whatever the kind of protection. GuestStatus.Protection explains the
// values.
type ProtectionLevel string

// The protections of a guest.
const (
	ProtectionLevelNone        ProtectionLevel = "none"
	ProtectionLevelSyncing     ProtectionLevel = "syncing"
	ProtectionLevelProtected   ProtectionLevel = "protected"
	ProtectionLevelStandbyOnly ProtectionLevel = "standby-only"
	ProtectionLevelDegraded    ProtectionLevel = "degraded"
	ProtectionLevelSuspended   ProtectionLevel = "suspended"
	ProtectionLevelInactive    ProtectionLevel = "inactive"
)

// Recovery is how a guest that is down can be recovered. RecoveryStatus explains the values.
type Recovery string

// The values of Recovery.
const (
	RecoveryAutomatic Recovery = "automatic"
	RecoveryWaits     Recovery = "waits"
	RecoveryConfirm   Recovery = "confirm"
	RecoveryCheck     Recovery = "check"
	RecoveryForce     Recovery = "force"
	RecoveryOutdated  Recovery = "outdated"
	RecoveryRepair    Recovery = "repair"
	RecoveryBlocked   Recovery = "blocked"
	RecoveryManual    Recovery = "manual"
	RecoveryResync    Recovery = "resync"
	RecoveryRestore   Recovery = "restore"
	RecoveryNone      Recovery = "none"
)

// Command is a command for an operator to run.
type Command struct {
	Line string    `json:"command"`      // the shell command, with names quoted
	On   ft.HostID `json:"on,omitempty"` // On is the host on which to run the command. Omitted if any host will do.
}

// GuestSync is the progress of a resync.
type GuestSync struct {
	Percent int `json:"percent"` // the percentage of the guest's disks that the new replica has, 0 to 100
	// LeftS is the estimated number of seconds until the replica is in sync, at the current rate. Omitted if unknown.
	LeftS float64 `json:"left_s,omitempty"`
}

// IfLost is what would happen to a guest if its host were lost.
type IfLost struct {
	// `restarts`: the guest boots from its replica; `continues`: its secondary continues with the guest's memory; `promoted`: a
	// program promotes its secondary; `manual`: its application or an operator must promote the secondary; `group`: it stays
	// down, but its group has enough other members; `no-quorum`: nothing takes over, because the remaining voters are not a
	// majority; `no-memory`: it may stay down, because no replica's host has enough memory for it; `lost`: it stays down.
	Impact  FailureImpact `json:"fate"`
	Confirm bool          `json:"confirm,omitempty"` // Confirm is true if the failover is not automatic, so that an operator must run ftctl failover.
	// Seconds from the loss of the host until the failover can begin. Omitted if unknown.
	AfterS float64 `json:"after_s,omitempty"`
	// What would be wrong with the failover, which makes the guest `degraded`. `replica`: the secondary is behind or not ready;
	// `placement`: it is misplaced; `capacity`: its host has too little capacity; `recovery-instance`: the guest also runs on an
	// archive; `device`: a device or its data would be missing; `address`: clients would lose the guest; `libvirt-hook`: nothing
	// would keep a stale copy from starting; `host`: a fault of a host, such as a full disk, may prevent or spoil the failover;
	// `operator`: the failover would wait for a person, although `mode` of `failover` is
	// not `confirm`; `transient`: the guest would not come back after a crash or a hang of its QEMU. Omitted if nothing would be
	// wrong, or if the guest would stay down.
	Flaw Flaw `json:"flaw,omitempty"`
}

// FailureImpact is what happens to a guest whose host is lost. IfLost explains the values.
type FailureImpact string

// The values of FailureImpact.
const (
	ImpactRestarts   FailureImpact = "restarts"
	ImpactContinues  FailureImpact = "continues"
	ImpactPromoted   FailureImpact = "promoted"
	ImpactManual     FailureImpact = "manual"
	ImpactGroup      FailureImpact = "group"
	ImpactNoMajority FailureImpact = "no-quorum"
	ImpactNoMemory   FailureImpact = "no-memory"
	ImpactLost       FailureImpact = "lost"
)

// FailureImpact returns what the loss of the primary would do to the pair, assuming that a majority of the voters survives.
// secondarySurvives says whether a secondary survives the loss.
func (l *PairStatus) FailureImpact(secondarySurvives bool) FailureImpact {
	switch {
	case !secondarySurvives, !l.Protection.CanTakeOver():
		return ImpactLost
	case l.Protection != nil && (l.Protection.Unready != "" || l.Protection.NeedsForce):
		return ImpactLost
	case l.Mechanism.Has(ft.DiskReplica):
		return ImpactRestarts
	case l.Mechanism.Has(ft.LockStep):
		return ImpactContinues
	case l.Promotes:
		return ImpactPromoted
	}
	return ImpactManual
}

// Address returns the facts about the guest's address.
func (g *GuestStatus) Address() ft.GuestAddress {
	a := ft.GuestAddress{NoClients: g.NoClients, LocalNetworks: g.LocalNetworks, Hosts: []ft.HostID{g.Host}, Hooks: g.AddressHooks}
	for _, r := range g.Replicas {
		a.Hosts = append(a.Hosts, r.Host)
	}
	if g.Replica != "" && len(g.Replicas) == 0 {
		a.Hosts = append(a.Hosts, g.Replica)
	}
	return a
}

// RuleProgress is what a standing rule does about a guest that matches it and has had no replica yet.
type RuleProgress struct {
	Pattern string `json:"pattern"` // the rule's pattern
	// `left-out`: rules do not apply to this kind of guest; `waiting`: its protection begins later; `copying`: its first
	// replica is being created; `refused`: it cannot be protected, which causes a warning; `exempt`: an operator has
	// unprotected it.
	Stage ft.RuleStage `json:"stage"`
}
