package ft

import (
	"slices"
	"time"

	"ftagent/internal/base/enum"
)

// This file defines the cluster status, which the leader computes and which ftctl, the web UI and the metrics display. A pair
// is a protected guest: a primary, and a secondary (or replica) that can take over. These two are its instances. The pair is
// compliant if they are in different fault domains, such as racks. The FDMatrix counts the pairs by the fault domains of their
// primaries and secondaries, so non-compliant pairs are on its diagonal.

// PairCompliance is the protection status of a pair.
type PairCompliance uint8

// The statuses of a pair (docs/formats.md, "Status").
const (
	PairUnknown PairCompliance = iota
	PairCompliant
	PairNonCompliant
	PairUnprotected
	PairConflict
)

var pairStatusNames = enum.Names{"unknown", "compliant", "non-compliant", "unprotected", "conflict"}

func (s PairCompliance) String() string { return pairStatusNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s PairCompliance) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts the names of the statuses.
func (s *PairCompliance) UnmarshalText(b []byte) error {
	return enum.Parse(pairStatusNames, "pair status", b, s)
}

// Lost says which instances of a pair are known to be on dead hosts.
type Lost uint8

// The possible losses.
const (
	LostNothing Lost = iota
	LostPrimary
	LostSecondary
	LostBoth // no instance of the pair is seen running
)

var lostNames = enum.Names{"", "primary", "secondary", "both"}

func (l Lost) String() string { return lostNames.Text(int(l)) }

// MarshalText returns the same text as String.
func (l Lost) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText accepts the names of the losses.
func (l *Lost) UnmarshalText(b []byte) error { return enum.Parse(lostNames, "loss", b, l) }

// Losses is what the cluster has lost because of dead hosts.
type Losses struct {
	DeadHosts   int `json:"dead_hosts"` // number of dead hosts
	OneInstance int `json:"one_half"`   // pairs with one instance on a dead host
	Whole       int `json:"whole"`      // pairs of which no instance is seen running
}

// Status is the output of `ftctl status` (docs/formats.md, "Status").
type Status struct {
	Version int     `json:"version"`
	Leader  *HostID `json:"leader"` // the leader; null with --from-dump
	// Number of the leader's term, which grows with each election; 0 with --from-dump.
	Term     Term    `json:"term"`
	ViewAgeS float64 `json:"view_age_s"` // age of the oldest report of an alive host, in seconds
	// True if the leader has received a report from every alive host, and most voters are alive. Otherwise the information
	// about pairs may be incomplete.
	Settled   bool   `json:"settled"`
	Unsettled string `json:"unsettled,omitempty"` // why the status is not settled
	// The level at which the fault domains of a pair's instances must differ (policy.separation). All fault domains in the
	// status are at this level.
	Level   Level        `json:"level"`
	Summary Compliance   `json:"summary"` // number of pairs by status
	Losses  Losses       `json:"losses"`  // what was lost with dead hosts
	Matrix  StatusMatrix `json:"matrix"`  // number of pairs by fault domain
	// Keys are the other labels in which the hosts of a pair's instances must differ.
	Keys  []KeyStatus  `json:"keys,omitempty"`
	Hosts []HostStatus `json:"hosts"` // every host that the leader knows, by name
	Pairs []PairStatus `json:"pairs"` // every pair, by name
	// The number of guests by state and protection.
	GuestCount *GuestCount   `json:"guest_count,omitempty"`
	Guests     []GuestStatus `json:"guests,omitempty"` // every guest, the worst first
	// The protected guests that an administrator has deleted, and whose replicas are still kept. They are not included in any
	// other list or count.
	Deleted []DeletedGuest `json:"deleted,omitempty"`
	// The stale copies of guests on reachable hosts, sorted by name and host.
	StaleCopies []StaleCopy `json:"leftovers,omitempty"`
	// The resyncs of new replicas that are in progress or planned. Omitted if there are none.
	Rebuilding *Rebuilding `json:"rebuilding,omitempty"`
	// The archives that pull restore points, by name.
	Archives []Archive `json:"archives,omitempty"`
	// The guests that are being restored from an archive, sorted by name.
	Restores []RestoreProgress `json:"restores,omitempty"`
	// The groups, of which a certain number of guests must survive the loss of any one fault domain.
	Groups   []GroupStatus `json:"groups,omitempty"`
	Alarms   []Alarm       `json:"alarms"`             // the problems that need an operator's attention; empty if there are none
	Run      *RunSummary   `json:"run,omitempty"`      // the current run of a plan, or the last one
	Controls *Controls     `json:"switches,omitempty"` // the settings that operators have made; an expired pause is omitted
	// The automatic mode, and what prevents it from acting. Omitted with --from-dump.
	Auto *AutoStatus `json:"auto,omitempty"`
	// Set while the mass-failure brake is engaged, which stops all moves and new replicas after many hosts were lost at once.
	// The text gives the reason, and says how to release it.
	Brake string `json:"brake,omitempty"`
	// What the leader does when a host is lost. Omitted with --from-dump.
	Failover *FailoverTerms `json:"failover,omitempty"`
	// The number of replicas that a new mirrored guest gets (protect.replicas). Omitted if it is one.
	DefaultReplicas int `json:"default_replicas,omitempty"`
	// The kind of protection that `ftctl protect` uses without `--kind` (protect.kind): `mirror` or `colo`. Omitted if unknown.
	DefaultKind Mechanism `json:"default_kind,omitzero"`
	// The number of seconds for which a guest waits for the guests that it starts after (protect.after_timeout). Omitted if no
	// guest starts after another.
	AfterTimeoutS int64 `json:"after_timeout_s,omitempty"`
	// The standing rules. The first one that matches a guest applies. Omitted if there are none.
	Rules []StandingRule `json:"rules,omitempty"`
	// True if all voters are upgraded, so that `ftctl cluster finish-upgrade` can move the cluster state to the new version.
	CanFinishUpgrade bool `json:"can_finish_upgrade,omitempty"`
	// The total size of the additional mirrored guests, with one replica each, that the cluster can hold and still survive the
	// loss of any one fault domain.
	Headroom *Compute `json:"headroom,omitempty"`
	// WorstLoss is the effect of losing the fault domain whose loss would be worst. Omitted if no guest would stop.
	WorstLoss *Outage `json:"worst_loss,omitempty"`
}

// AutoStatus is policy.mode and, if it is auto, what prevents automatic plans.
type AutoStatus struct {
	Mode string `json:"mode"` // `manual` or `auto` (policy.mode)
	// Held is why no automatic plan starts, such as "3 of 12 hosts lost in 20s (rack fd3)". Omitted if nothing prevents it.
	Held string `json:"held,omitempty"`
	// FailbackS is the setting `auto.failback`, in seconds. Omitted if guests do not return to their preferred hosts automatically.
	FailbackS float64 `json:"failback_s,omitempty"`
}

// KeyStatus is how the pairs are placed with respect to another label, such as power.
type KeyStatus struct {
	Key    string `json:"key"`    // the label
	Shared int    `json:"shared"` // number of pairs that would lose both instances with a single domain of this label
	// Number of pairs by domain. Hosts that no single domain takes down are not counted.
	Matrix StatusMatrix `json:"matrix"`
}

// StatusMatrix is the current FDMatrix.
type StatusMatrix struct {
	Domains []Domain `json:"domains"` // the fault domains, in the order of the rows and columns
	// Number of pairs by fault domain: one row per domain of the primary, one column per domain of the
	// secondary.
	Cells [][]int `json:"cells"`
}

// KnownDomains returns the fault domain of each host in s.Hosts at the policy's level. See the function KnownDomains.
func (s *Status) KnownDomains() []Domain {
	hosts := make([]Host, len(s.Hosts))
	for i := range s.Hosts {
		hosts[i] = s.Hosts[i].Host
	}
	return KnownDomains(hosts, s.Level)
}

// DomainsByHost returns the result of KnownDomains as a map by host name.
func (s *Status) DomainsByHost() map[HostID]Domain {
	all := make(map[HostID]Domain, len(s.Hosts))
	for i, d := range s.KnownDomains() {
		all[s.Hosts[i].Name] = d
	}
	return all
}

// DeadVoters returns the voters that are dead or forgotten.
func (s *Status) DeadVoters() (dead []HostID) {
	if s.Failover == nil {
		return nil
	}
	hosts := s.HostsByName()
	for _, h := range s.Failover.Voters {
		if hosts[h] != nil && hosts[h].State == StateDead {
			dead = append(dead, h)
		}
	}
	return dead
}

// HostsByName returns the hosts by name. It includes a forgotten voter as a dead host, even if the status does not list it.
func (s *Status) HostsByName() map[HostID]*HostStatus {
	all := make(map[HostID]*HostStatus, len(s.Hosts))
	if s.Failover != nil && s.Controls != nil {
		for _, h := range s.Failover.Voters {
			if s.Controls.Forgot(h) {
				all[h] = &HostStatus{Host: Host{Name: h, State: StateDead}}
			}
		}
	}
	for i := range s.Hosts {
		all[s.Hosts[i].Name] = &s.Hosts[i]
	}
	return all
}

// PairsByName returns an index of the pairs.
func (s *Status) PairsByName() map[string]*PairStatus {
	all := make(map[string]*PairStatus, len(s.Pairs))
	for i := range s.Pairs {
		all[s.Pairs[i].Name] = &s.Pairs[i]
	}
	return all
}

// Shown returns the matrix for display. It omits a domain that contains no pairs and whose hosts are all missing a label,
// because it is then unknown which domain those hosts are really in.
func (s *Status) Shown() (domains []Domain, cells [][]int) {
	known := map[Domain]bool{}
	unsure := map[Domain]bool{}
	for i, d := range s.KnownDomains() {
		known[d] = true
		unsure[s.Hosts[i].Domain(s.Level)] = d == ""
	}
	var keep []int
	for i, d := range s.Matrix.Domains {
		pairs := 0
		for j := range s.Matrix.Domains {
			pairs += s.Matrix.Cells[i][j] + s.Matrix.Cells[j][i]
		}
		if known[d] || !unsure[d] || pairs > 0 {
			keep = append(keep, i)
		}
	}
	if len(keep) == len(s.Matrix.Domains) {
		return s.Matrix.Domains, s.Matrix.Cells
	}
	for _, i := range keep {
		row := make([]int, 0, len(keep))
		for _, j := range keep {
			row = append(row, s.Matrix.Cells[i][j])
		}
		domains = append(domains, s.Matrix.Domains[i])
		cells = append(cells, row)
	}
	return domains, cells
}

// HostStatus is one host in the output of `ftctl hosts`.
type HostStatus struct {
	Host
	// The host's labels down to the level of policy.separation, such as dc1/r2. It is empty if the host has none, and such a
	// host is never a destination.
	FaultDomain Domain `json:"fault_domain"`
	// The host's free resources as one number, weighted by policy.weights. A higher value means more free capacity.
	RA float64 `json:"ra"`
	// The host is shutting down, or has gone offline in a shutdown during the last two minutes.
	ShutsDown bool `json:"shuts_down,omitempty"`
	// Detail is a problem with the host, such as a libvirt that does not answer.
	Detail string `json:"detail,omitempty"`
	// By name, the running guests without a replica whose networks end at the host, with those networks. Clients lose such a guest
	// if it is migrated. Omitted if there are none.
	LocalNetworks map[string][]string `json:"local_networks,omitempty"`
	// How the host's memory and vCPUs are divided. Omitted if its capacity is unknown.
	Usage *HostUsage `json:"usage,omitempty"`
	HostFacts
	Primaries   int `json:"primaries"`   // number of primaries on the host
	Secondaries int `json:"secondaries"` // number of secondaries on the host
	// Number of running guests on the host that are not in a pair, or that no pair shows because another guest has the same
	// role. Omitted if unknown.
	Others *int `json:"other_guests,omitempty"`
	// The number of seconds for which the host must be unreachable before its mirrored guests can start elsewhere, because its
	// watchdog may need that long to reset it. Omitted unless it exceeds `promote_after_s`.
	StartsAfterS float64 `json:"starts_after_s,omitempty"`
}

// CountInstances sets the number of primaries and secondaries on each host.
func (s *Status) CountInstances() {
	hosts := s.HostsByName()
	for i := range s.Hosts {
		s.Hosts[i].Primaries = 0
		s.Hosts[i].Secondaries = 0
	}
	for i := range s.Pairs {
		if p := s.Pairs[i].Primary; p != nil && hosts[p.Host] != nil {
			hosts[p.Host].Primaries++
		}
		for _, p := range s.Pairs[i].Secondaries {
			if hosts[p.Host] != nil {
				hosts[p.Host].Secondaries++
			}
		}
	}
}

// InstanceStatus is a primary or a secondary, with its fault domain at the policy's level.
type InstanceStatus struct {
	Instance
	// The fault domain of the instance's host at the policy's level. It is empty if the host has no label at that level.
	FaultDomain Domain `json:"fault_domain"`
}

// PairStatus is one pair in the output of `ftctl pairs`.
type PairStatus struct {
	Name      string          `json:"name"`      // the pair's name
	Mechanism Mechanism       `json:"mechanism"` // how the primary and the secondary are kept in sync
	Primary   *InstanceStatus `json:"primary"`   // the instance that serves, or null if it was not seen on any host
	// Secondaries lists the instances that can take over, the best first. Copies of a PairStatus share the list, so replace it
	// instead of writing to it. pairStatusJSON has its JSON form.
	Secondaries []InstanceStatus `json:"-"`
	// The location of a mirrored guest that an administrator has stopped, if it can be copied and moved while shut off. Omitted
	// for other guests.
	Off *InstanceStatus `json:"off,omitempty"`
	// The libvirt name of a mirrored or COLO guest that is not running. If it is omitted, the name is in `primary` or
	// `secondary`.
	Defined string `json:"defined,omitempty"`
	// The pair's status. Only a `compliant` pair survives the loss of any one fault domain.
	Status PairCompliance `json:"status"`
	// The reason for the status, or another problem, in a sentence. It is empty if there is none.
	Reason string `json:"reason"`
	// The hosts on which the guest or one of its replicas is, although its allowed hosts exclude them. Omitted if there are none.
	DisallowedHosts []HostID `json:"disallowed_hosts,omitempty"`
	// Shorter forms of the reason. Omitted if there are none.
	Short *ShortReason `json:"short,omitempty"`
	Lost  Lost         `json:"lost,omitzero"` // which instance is on a dead host, if any
	// The `state` of the pair's guest if that is `down`, `paused` or `off`. Omitted otherwise.
	Stopped Service `json:"stopped,omitempty"`
	// How well a mirrored or COLO pair is currently protected. Omitted for other kinds of pairs, and with --from-dump.
	Protection *PairProtection `json:"protection,omitempty"`
	// The replicas whose hosts would not have enough memory or vCPUs to start the guest after the loss of one fault domain.
	// Omitted if there are none.
	Shortages []ReplicaShortage `json:"shortages,omitempty"`
	// Promotes says that the host of a replicated pair's secondary has a program to promote it.
	Promotes bool `json:"promotes,omitempty"`
	// How the secondary of a replicated pair is migrated. Omitted if the configuration of its host applies.
	Migration *MigrationOptions `json:"migration,omitempty"`
	// Confirm is true if a mirrored guest is not failed over automatically, although `mode` of `failover` is `auto`. The guest
	// requires a watchdog or a fence device that its host does not have, so an operator must check that the host is powered
	// off.
	Confirm bool `json:"confirm,omitempty"`
	// What would be wrong with a failover of the running guest, as in `flaw` of `if_host_dies`. Omitted if nothing would.
	Flaw Flaw `json:"flaw,omitempty"`
	// Seconds from the loss of the guest's host until the guest can start elsewhere, for a guest on local disks whose writes go
	// through the relay. If it is omitted, the host's value applies.
	StartsAfterS float64 `json:"starts_after_s,omitempty"`
}

// ShortReason holds shorter forms of a pair's reason, for use in tables.
type ShortReason struct {
	Brief  string `json:"brief"`            // the reason without hosts and fault domains, such as `same rack`
	Common string `json:"common"`           // a wording common to all pairs with this problem, such as `both instances in one rack`
	Shared string `json:"shared,omitempty"` // the host or fault domain that contains both instances
}

// FirstSecondary returns the first of the pair's secondaries, or nil if it has none.
func (l *PairStatus) FirstSecondary() *InstanceStatus { return firstOf(l.Secondaries) }

// Suspended reports whether the pair is unprotected only because an operator has suspended its mirroring.
func (l *PairStatus) Suspended() bool {
	return l.Status == PairUnprotected && l.Protection != nil && l.Protection.Suspended != nil
}

// Critical reports whether the pair needs an operator immediately: it has lost all instances, is in conflict, or is unprotected
// without being suspended.
func (l *PairStatus) Critical() bool {
	if l.Lost == LostBoth || l.Status == PairConflict {
		return true
	}
	return l.Status == PairUnprotected && !l.Suspended()
}

// Exposed reports whether the loss of the primary may stop the guest even though the pair is compliant, because its secondary
// is not ready to take over. It returns false while mirroring is suspended.
func (l *PairStatus) Exposed() bool {
	if l.Status != PairCompliant || l.Protection == nil || l.Protection.Suspended != nil {
		return false
	}
	return !slices.Contains([]Protection{ProtectionUnknown, ProtectionProtected, ProtectionMoving}, l.Protection.State)
}

// Why returns the reason for a pair's status. For a mirrored or COLO pair that is not fully protected, it adds the state of the
// protection.
func (l *PairStatus) Why() string {
	protection := l.Protection
	if protection == nil || protection.State == ProtectionProtected {
		return l.Reason
	}
	primaryUnknown := l.Primary == nil || l.Status == PairUnknown
	if protection.State == ProtectionUnknown && l.Reason != "" && primaryUnknown { // The protection would only repeat the reason.
		return l.Reason
	}
	text := protection.State.String()
	if protection.Reason != "" {
		text += ": " + protection.Reason
	}
	if !protection.Since.IsZero() {
		text += ", since " + protection.Since.Format("15:04:05")
	}
	if l.Reason != "" && l.Status != PairUnprotected {
		text = l.Reason + "; " + text
	}
	return text
}

// RelayWait is the type of the key awaits_relay, which is always omitted. The schema keeps both for the programs that name them.
type RelayWait struct {
	// The hosts for which the guest waits.
	Hosts []HostID `json:"hosts"`
}

// PairProtection is how well a mirrored or COLO pair is protected, as reported by the primary's host.
type PairProtection struct {
	// In the states `protected` and `moving`, either instance may fail. In all other states, losing the primary may stop the
	// guest.
	State  Protection `json:"state"`
	Reason string     `json:"reason,omitempty"` // the reason, in a sentence
	Since  time.Time  `json:"since,omitzero"`   // Since is when this state began, by the leader's clock. Omitted if unknown.
	// When the leader stops waiting and creates a new secondary. Omitted if the leader is not waiting for a set time.
	NextAttempt time.Time `json:"next_attempt,omitzero"`
	// Why the guest could not currently serve on the host of its secondary. Omitted if it could.
	Unready string `json:"unready,omitempty"`
	// The replica is missing a disk that the guest may need, so only ftctl failover --force would start the guest there.
	NeedsForce bool `json:"needs_force,omitempty"`
	// The changes made since the guest was stopped that its replica does not have, in a sentence. Starting from that replica
	// requires --outdated.
	DefinitionChanges string `json:"differs,omitempty"`
	// The replica has caught up after a failover and receives every write, but has not been compared yet. The state is
	// `seeding` until then.
	Uncompared bool `json:"uncompared,omitempty"`
	// The generation of the pair's secondary. Generations start at 1, and each new secondary gets the next one. With
	// `replicas`, this is the highest generation used.
	Generation int `json:"generation,omitempty"`
	// The desired number of replicas of a mirrored guest. Omitted if the number is one and has never been higher.
	Wanted int `json:"replicas_wanted,omitempty"`
	// For a guest with `replicas_wanted`, the replicas that receive its writes, including one that is being created. The first
	// is the pair's secondary.
	Replicas []ReplicaStatus `json:"replicas,omitempty"`
	// Set while an operator has suspended mirroring, for example during a backup.
	Suspended *Suspension `json:"suspended,omitempty"`
	// The guest must be shut down and started again after the pair is ended, because libvirt does not know its disk until then.
	// This applies to a COLO pair whose disk is defined in QEMU's arguments.
	RestartAfter bool `json:"restart_after,omitempty"`
	// All disks of the guest are on storage that both hosts see, so none is replicated.
	Shared bool `json:"shared,omitempty"`
	// The guest's writes go through the relay, so it needs no leader, and can be failed over without a watchdog or a fence device.
	Required bool `json:"latched,omitempty"`
	// Always omitted.
	AwaitsRelay *RelayWait `json:"awaits_relay,omitempty"`
	// The guest was protected with --require-watchdog.
	RequireWatchdog bool `json:"require_watchdog,omitempty"`
	// The status of the guest's activity log.
	Log *LogStatus `json:"activity_log,omitempty"`
	// The work needed to protect the guest again if its host crashed now.
	CrashCost *CrashCost `json:"crash_cost,omitempty"`
	// When a replica was last resynced from the activity log, or adopted without a comparison. A verification follows within a
	// day.
	LogResync time.Time `json:"log_resync,omitzero"`
	// The latest verification of the replica that completed or found a difference. Omitted if there was none.
	Verified *Verification `json:"verified,omitempty"`
	// The latest verification, if it is still running or ended early, for as long as the guest's host remembers it.
	Verifying *Verification `json:"verifying,omitempty"`
	// The latest series of crashes of the guest's QEMU, and what is done about them. Omitted if there is none.
	Crashes Crashes `json:"crashes,omitzero"`
	// The guest's position among the guests that start together (--priority, --after). Omitted if neither is set.
	Start StartOrder `json:"start,omitzero"`
	// The guest's allowed hosts (--allowed-hosts) and its preferred host (--prefer).
	Hosts GuestHosts `json:"hosts,omitzero"`
	// The CD and floppy drives, such as hdc, that would be empty after a failover, because the replica's host does not have
	// their media. Omitted if there are none.
	EmptyDrives []string `json:"empty_drives,omitempty"`
	// The disks, such as vdb, that the replica has but that a failover would leave out, because the guest's host has sent a
	// definition without them. Omitted if there are none.
	LeftOut []string `json:"left_out_disks,omitempty"`
	// The settings that were replaced to fit the guest's host, such as the port of its console, with one sentence each. Omitted
	// if there are none.
	Adapted []string `json:"adapted,omitempty"`
	// The settings that would be replaced on the host of the secondary. Omitted if there are none.
	WouldAdapt []string `json:"would_adapt,omitempty"`
	// The replica hosts to which the guest can be failed over but not switched over, each with the CPU features that the host
	// is missing. Omitted if there are none.
	FailoverOnly map[HostID]CPUFeatures `json:"failover_only,omitempty"`
	// The progress of a switchover. Omitted unless memory is being sent.
	Switchover *SwitchoverProgress `json:"switchover,omitempty"`
	// The snapshots and backup checkpoints on the guest's host, as last reported. Omitted if there are none.
	LibvirtSnapshots *LibvirtSnapshots `json:"restore_points,omitempty"`
	// The snapshots and backup checkpoints that the guest has left on the hosts of its replicas, including outdated ones, by
	// host. Omitted if there are none.
	SnapshotsElsewhere map[HostID]*LibvirtSnapshots `json:"left_restore_points,omitempty"`
	// A local disk of the guest has failed, or does not accept writes.
	DiskFails bool `json:"disk_fails,omitempty"`
	// Unexplained is true if Reason only repeats that there is no secondary. It is set only on the leader.
	Unexplained bool `json:"-"`
}

// Alarm is a problem that needs an operator's attention.
type Alarm struct {
	// The machine-readable kind of problem, such as `silent`, `disk` or `seen-twice`.
	Code string `json:"code"`
	Host HostID `json:"host,omitempty"` // the host concerned
	Pair string `json:"pair,omitempty"` // the pair concerned
	Text string `json:"text"`           // what is wrong, in a sentence
	// The archive that reports a problem of its own, or whose backups are reduced. Omitted for other alarms.
	Archive string `json:"archive,omitempty"`
}

// Severity returns how urgent the alarm is.
func (a Alarm) Severity() Severity {
	switch a.Code {
	case AlarmSplitBrain, AlarmRoles, AlarmVoters, AlarmFailover, AlarmHypervisor, AlarmLink, AlarmAddress, AlarmRelay, AlarmRecoveryInstance, AlarmRestore:
		return SeverityCritical
	case AlarmHung, AlarmIOError:
		return SeverityCritical
	}
	return SeverityWarning
}

// CertificateEndsSoon is how long before its expiry a certificate causes an alarm.
const CertificateEndsSoon = 60 * 24 * time.Hour

// The codes of alarms.
const (
	AlarmMetadata   = "metadata"   // malformed metadata in our namespace
	AlarmSplitBrain = "seen-twice" // one guest is active on two hosts
	AlarmRoles      = "roles"      // a pair has two primaries or two secondaries
	AlarmUnlabelled = "unlabelled" // a host is missing a label
	AlarmSameName   = "same-name"  // two hosts have the same name
	AlarmHypervisor = "hypervisor" // a libvirt does not answer
	AlarmSilent     = "silent"     // a host is alive but has not reported
	AlarmRule       = "rule"       // a placement rule names an unknown pair, or a shut-off guest is outside its allowed hosts
	AlarmVoters     = "voters"     // a voter cannot use its copy of the ledger
	AlarmStaleCopy  = "left-over"  // a stale instance of a mirrored or COLO pair was left behind
	AlarmDisk       = "disk"       // the disk of an agent's data directory is full
	AlarmKeptImage  = "kept-image" // a host has an old image that no guest uses
	AlarmStuck      = "stuck"      // both hosts of a move are dead
	AlarmCluster    = "cluster"    // a message was received from the leader of another cluster
	AlarmVersion    = "version"    // a host's agent must be upgraded
	AlarmRevived    = "revived"    // a failover has started a guest that an administrator had deleted
	AlarmFailover   = "failover"   // a pair can be failed over, or is being failed over
	// AlarmPool reports a storage pool that thin disks are about to fill.
	AlarmPool = "pool"
	// AlarmLink reports a protected guest on a bridge or interface that has no link.
	AlarmLink = "link"
	// AlarmRelay reports a host whose relay does not answer, so that the writes of its mirrored guests wait.
	AlarmRelay = "relay"
	// AlarmCertificate reports certificates that expire soon.
	AlarmCertificate = "certificate"
	// AlarmHosts reports more hosts than are supported.
	AlarmHosts = "hosts"
	// AlarmKey reports a host for which the old gossip key is still kept.
	AlarmKey = "key"
)
