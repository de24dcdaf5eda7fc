package ft

import "time"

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
	// The codes of the reasons in `unready`. Omitted if it has none.
	UnreadyCodes []string `json:"unready_codes,omitempty"`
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
	// Explanation, WhyUnready and WhyChanged are the values of which Reason, Unready and DefinitionChanges are the texts. Only the leader has them.
	Explanation Reason `json:"-"`
	WhyUnready  Reason `json:"-"`
	WhyChanged  Reason `json:"-"`
}

// SetUnready sets WhyUnready and its published text.
func (p *PairProtection) SetUnready(why Reason) {
	p.WhyUnready, p.Unready = why, why.String()
	p.UnreadyCodes = why.Codes()
}

// SetChanged sets WhyChanged and its published text.
func (p *PairProtection) SetChanged(why Reason) {
	p.WhyChanged, p.DefinitionChanges = why, why.String()
}

// SetReason sets what is wrong with the protection.
func (p *PairProtection) SetReason(r Reason) {
	p.Explanation = r
	p.Reason = r.String()
}

// Why returns Reason as a value. It has no codes if the text has come from a snapshot.
func (p PairProtection) Why() Reason { return FirstReason(p.Explanation, Verbatim(p.Reason)) }

// CanTakeOver reports whether the secondary can take over with all of the primary's data. It returns true if p is nil, because
// nothing is then known to prevent it.
func (p *PairProtection) CanTakeOver() bool {
	return p == nil || p.State.State().HasReplica()
}
