package ft

import "time"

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
	case AlarmHung, AlarmIOError, AlarmPause, AlarmNoStart, AlarmFrozen:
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
	// AlarmLibvirtHook reports a host on which libvirt could start a stale copy, because ftagent's hook does not work.
	AlarmLibvirtHook = "libvirt-hook"
	// AlarmNoStart reports a host on which no guest can start, because libvirt cannot execute a hook.
	AlarmNoStart = "no-start"
	// AlarmFrozen reports a guest whose file systems stay frozen after a backup.
	AlarmFrozen = "frozen"
	// AlarmReplicaState reports a replica whose disks are in sync, but whose other state is damaged or old.
	AlarmReplicaState = "replica-state"
	// AlarmUnsupported reports a host that has protected guests or replicas, although its QEMU or libvirt cannot run them.
	AlarmUnsupported = "unsupported"
	// AlarmMigrationTLS reports a host whose libvirt has the wrong certificates for live migrations.
	AlarmMigrationTLS = "migration-tls"
)
