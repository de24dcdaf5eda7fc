package ft

import (
	"ftagent/internal/base/enum"
)

// A Snapshot is the planner's input: a description of the hosts and of the protected guests at one moment. It has nothing to do
// with libvirt's disk snapshots. Each protected guest is a Pair of a primary and a secondary (or replica), which should be in
// different fault domains, such as different racks. RA is a host's free resources as one number (see Weights).

// Snapshot is everything that a decision of the planner depends on. Its form in a file is snapshot.Dump.
type Snapshot struct {
	Version int `json:"version"`
	// The requirements from the leader's configuration ([policy]).
	Policy Policy `json:"policy"`
	Hosts  []Host `json:"hosts"`           // every host that the leader knows, including dead ones
	Pairs  []Pair `json:"pairs"`           // every pair
	Rules  []Rule `json:"rules,omitempty"` // the placement rules of the configuration ([[rules]])
	// Guests of which a certain number must survive the loss of any one fault domain.
	Groups []Group `json:"groups,omitempty"`
}

// SnapshotVersion is the version that this program writes and reads.
const SnapshotVersion = 1

// Policy is the operator's requirements for the cluster.
type Policy struct {
	Separation Level `json:"separation"` // the level at which the fault domains of a pair's instances must differ
	// Keys are other labels, such as power, in which the hosts of a pair's instances must also differ.
	Keys     []string `json:"keys,omitempty"`
	Approach Approach `json:"approach"` // how moves are chosen
	Weights  Weights  `json:"weights"`  // weights of the resources in RA, which is used to compare hosts
	Limits   Limits   `json:"limits"`   // how many migrations run at once
	// The expected rate at which memory is copied to a COLO secondary, in MiB/s. The default is 1000.
	SyncBandwidthMiB int64 `json:"colo_bandwidth_mib_per_s,omitempty"`
	// The bandwidth limit of one migration in MiB/s, which is used to estimate times. Omitted if there is no limit.
	BandwidthMiB int64 `json:"bandwidth_mib_per_s,omitempty"`
	// How much memory and how many vCPUs a host keeps free for failovers. Omitted if it is `each-replica`.
	Reserve ReserveMode `json:"reserve,omitzero"`
}

// DefaultSyncBandwidthMiB is roughly the rate at which a 10 Gbit/s network copies memory, in MiB/s.
const DefaultSyncBandwidthMiB = 1000

// DefaultPolicy returns the policy of a snapshot or configuration that does not set one.
func DefaultPolicy() Policy {
	return Policy{Separation: LevelRack, Approach: ApproachAuto, Weights: DefaultWeights, Limits: DefaultLimits}
}

// Approach is a planning method.
type Approach uint8

// The approaches. The zero value is ApproachAuto, which chooses by how unevenly the free resources are spread over the hosts.
const (
	ApproachAuto    Approach = iota
	ApproachSwap             // two pairs exchange the hosts of their secondaries (Fig. 3 of the patent)
	ApproachMove             // a secondary moves to a host with free capacity (Fig. 7 of the patent)
	ApproachOptimal          // the plan has the fewest migrations
)

var approachNames = enum.Names{"auto", "swap", "move", "optimal"}

func (a Approach) String() string { return approachNames.Text(int(a)) }

// MarshalText returns the same text as String.
func (a Approach) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText accepts auto, swap, move and optimal.
func (a *Approach) UnmarshalText(b []byte) error { return enum.Parse(approachNames, "approach", b, a) }

// Limits is how many migrations may run at the same time.
type Limits struct {
	Cluster int `json:"cluster"`  // in the whole cluster
	HostOut int `json:"host_out"` // out of one host
	HostIn  int `json:"host_in"`  // into one host
	// Out of one fault domain. Omitted if there is no limit.
	DomainOut *int `json:"domain_out,omitempty"`
	DomainIn  *int `json:"domain_in,omitempty"` // Into one fault domain. Omitted if there is no limit.
}

// DefaultLimits are the defaults of policy.limits.
var DefaultLimits = Limits{Cluster: 5, HostOut: 2, HostIn: 2}

// HostState is a host's state in the membership protocol. The zero value is StateAlive.
type HostState uint8

// The host states. Only an alive host can be a destination.
const (
	StateAlive HostState = iota
	StateSuspect
	StateDead
)

var hostStateNames = enum.Names{"alive", "suspect", "dead"}

func (s HostState) String() string { return hostStateNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s HostState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts alive, suspect and dead.
func (s *HostState) UnmarshalText(b []byte) error {
	return enum.Parse(hostStateNames, "host state", b, s)
}

// Host is a hypervisor in a snapshot.
type Host struct {
	Name     HostID    `json:"name"`     // the host's name
	Labels   Labels    `json:"labels"`   // the host's location
	Capacity Resources `json:"capacity"` // total resources for guests
	Free     Resources `json:"free"`     // resources not used by running guests, with each replica counted as its running guest
	// The memory and vCPUs that running guests and running secondaries use, without waiting replicas. It can exceed the
	// capacity. If it is omitted, it is calculated from `free` and the pairs.
	Used Compute `json:"used,omitzero"`
	// The host's state as seen by the other hosts. A `suspect` host has not responded for a while, and a `dead` host is
	// considered lost.
	State    HostState `json:"state"`
	Cordoned bool      `json:"cordoned"` // no guests are moved to the host; always true for a witness
	Draining bool      `json:"draining"` // plans move secondaries away from the host, and none to it
	// The kinds of pairs that the host's QEMU or libvirt cannot run. Plans put no secondary of these kinds on the host. Omitted
	// if it can run all kinds.
	Unable Unable `json:"unable,omitzero"`
	// CPU lists the features that the host's QEMU can provide to a guest. It is set only on the leader.
	CPU CPUFeatures `json:"-"`
	// Witness is true if the host is Cordoned because it has no libvirt. The field is not serialised. Outside the leader, use
	// HostFacts instead.
	Witness bool `json:"-"`
}

// Domain returns the host's fault domain at a level. It is empty if the host is unlabelled at that level.
func (h Host) Domain(at Level) Domain { return h.Labels.Domain(h.Name, at) }

// Mechanism is how the primary and the secondary of a pair are kept in sync. The zero value is MechanismReplicated.
type Mechanism uint8

// The mechanisms.
const (
	MechanismReplicated Mechanism = iota // two ordinary running guests
	MechanismCOLO                        // QEMU COLO
	MechanismMirror                      // one running guest, whose disks are mirrored to another host
	MechanismUnknown                     // from a newer version: such a pair is left alone
)

var mechanismNames = enum.Names{"replicated", "colo", "mirror", "unknown"}

// IsMirroredOrCOLO reports whether the primary and the secondary are the same guest, with one UUID, as for mirrored and COLO guests.
// The primary's host then creates the secondary, which is never migrated.
func (m Mechanism) IsMirroredOrCOLO() bool { return m.Has(LockStep) || m.Has(DiskReplica) }

func (m Mechanism) String() string { return mechanismNames.Text(int(m)) }

// MarshalText returns the same text as String.
func (m Mechanism) MarshalText() ([]byte, error) { return []byte(m.String()), nil }

// UnmarshalText accepts replicated, colo and mirror.
func (m *Mechanism) UnmarshalText(b []byte) error {
	return enum.Parse(mechanismNames[:MechanismUnknown], "mechanism", b, m)
}

// Instance is one guest of a pair: a libvirt domain on a host.
type Instance struct {
	Domain string `json:"domain"` // the guest, by its name in libvirt
	Host   HostID `json:"host"`   // the guest's host
	// The guest's UUID in libvirt. It may be omitted in files, because only orders need it.
	UUID string `json:"uuid,omitempty"`
}

// Pair is a protected guest: a primary, and a secondary that can take over.
type Pair struct {
	Name      string    `json:"name"`      // the pair's name
	Mechanism Mechanism `json:"mechanism"` // how the primary and the secondary are kept in sync
	// The instance that serves. It is nil if it was not seen on any host, in which case the pair's status is unknown.
	Primary *Instance `json:"primary"`
	// Secondaries lists the instances that can take over, the best first. Only a mirrored guest can have several, each on a
	// different host. If the list is empty, the pair is unprotected. Copies of a Pair share the list, so replace it instead of
	// writing to it. pairJSON has its JSON form.
	Secondaries []Instance `json:"-"`
	// Adding is true while the planner looks for a host for one more secondary, and leaves all of Secondaries where they are.
	Adding bool `json:"-"`
	// The location of a mirrored guest that an administrator has stopped, if it can be copied and moved while shut off. Omitted
	// for other guests.
	Off *Instance `json:"off,omitempty"`
	// Replicas is the desired number of replicas of a mirrored guest, 1 to 3. Omitted if the number is one and has never been
	// higher.
	Replicas int `json:"replicas,omitempty"`
	// Lagging lists the hosts of the replicas that could not take over, while the guest has more replicas than desired. It is
	// set only on the leader.
	Lagging []HostID `json:"-"`
	// CPU lists the features that a running guest with HostCPU has received from its host. It is set only on the leader.
	CPU CPUFeatures `json:"-"`
	// Defined is the libvirt name of a mirrored or COLO guest that has no Primary because it is not running. It is set only on
	// the leader.
	Defined string `json:"-"`
	// The hosts and labels to which a mirrored or COLO guest and its replicas are restricted. Omitted if all hosts are allowed.
	AllowedHosts AllowedHosts `json:"allowed_hosts,omitempty"`
	// Demand is the resources that the secondary uses on its host.
	Demand Resources `json:"demand"`
	// CacheMiB is the part of Demand that the secondary of a COLO pair frees when it takes over: a copy of
	// the guest's memory, not in huge pages.
	CacheMiB int64 `json:"cache_mib,omitempty"`
	// A level, wider than the policy's, at which the fault domains of the instances must differ. Omitted if the policy's level
	// applies.
	Separation Level `json:"separation,omitzero"`
	// The level and labels in which the hosts of the instances must differ. It overrides both the policy and the pair's
	// `separation`.
	SeparateBy SeparateBy `json:"separate_by,omitempty"`

	Pinned  bool  `json:"pinned"`             // the secondary must not be moved
	CopyGiB int64 `json:"copy_gib,omitempty"` // storage that must be copied to move the secondary, in GiB
	// The guest of a COLO pair is paused while memory is copied to a new secondary, so that it is never
	// unprotected.
	Strict bool `json:"strict,omitempty"`
	// Conflict is why the pair is frozen, such as two running primaries. Omitted if it is not frozen.
	Conflict string `json:"conflict,omitempty"`
	// SplitBrain is true if the conflict is that one guest runs on two hosts. It is set only on the leader.
	SplitBrain bool `json:"-"`
	// Unseen is why a pair without a visible secondary may still have one, such as a host that has not reported its guests. The
	// pair's status is then unknown. Omitted if there is no such doubt.
	Unseen string `json:"unseen,omitempty"`
	// Former is the host that may still have old disks of a mirrored guest that is missing a replica. If the new replica is
	// created there, only the changes are copied.
	Former HostID `json:"former,omitempty"`
	// OtherFormers lists more hosts like `former`, for a guest that should have several replicas.
	OtherFormers []HostID `json:"other_formers,omitempty"`
	// Namesakes lists other guests with the same name, and their copies. Their hosts cannot take a secondary of this pair.
	Namesakes []Namesake `json:"namesakes,omitempty"`
	// Suspended is why the pair must not get a secondary now: an operator has suspended its mirroring.
	Suspended string `json:"suspended,omitempty"`
	// Waits is why the replica of a mirrored guest cannot be created or moved now: the guest is waiting for an upgrade.
	Waits string `json:"waits,omitempty"`
	// If capacity is short, a pair with a higher priority gets a new secondary first. The default is 0.
	Priority int `json:"priority,omitempty"`
	// The memory of a mirrored guest is locked or preallocated, so it counts in full on the hosts of its replicas.
	Resident bool `json:"resident,omitempty"`
	// What a mirrored guest needs in addition to `demand` when a failover boots it, because its persistent definition is larger
	// than the running guest. Omitted if it is not.
	BootExtra Compute `json:"boot_extra,omitzero"`
	// LostOn is the host of a running guest that has no Primary only because that host has never reported to this leader. It is
	// set only on the leader.
	LostOn HostID `json:"-"`
	// The missing secondary has been newly requested, and does not replace a lost one. With the reserve `one-failure`, it is
	// then placed only on a host that can reserve the capacity to start the guest.
	FirstCopy bool `json:"first_copy,omitempty"`
}

// PairByName returns the pair with a name, or nil.
func PairByName(pairs []Pair, name string) *Pair {
	for i := range pairs { // slices.IndexFunc would copy each pair.
		if pairs[i].Name == name {
			return &pairs[i]
		}
	}
	return nil
}

// GuestMiB returns the memory of the pair's guest.
func (p *Pair) GuestMiB() int64 { return p.Demand.MemoryMiB - p.CacheMiB }

// MoveMiB returns how much a move of the secondary copies: the guest's memory, and storage that is not
// shared. The replica of a mirrored guest has no memory.
func (p *Pair) MoveMiB() int64 {
	if p.Mechanism.Has(DiskReplica) {
		return 1024 * p.CopyGiB
	}
	return p.GuestMiB() + 1024*p.CopyGiB
}

// Level returns the level at which the fault domains of the pair's instances must differ. It is the level in SeparateBy if that
// is set, and otherwise the wider of the policy's level and the pair's own.
func (p Pair) Level(policy Policy) Level {
	if len(p.SeparateBy) > 0 {
		level, _ := p.SeparateBy.Split()
		return level
	}
	return max(policy.Separation, p.Separation)
}

// Keys returns the labels, other than the level, in which the hosts of the pair's instances must differ.
func (p Pair) Keys(policy Policy) []string {
	if len(p.SeparateBy) > 0 {
		_, keys := p.SeparateBy.Split()
		return keys
	}
	return policy.Keys
}

// RuleType says whether a placement rule keeps guests together (affinity) or apart (anti-affinity).
type RuleType uint8

// The rule types.
const (
	RuleUnset RuleType = iota
	RuleAffinity
	RuleAntiAffinity
)

var ruleTypeNames = enum.Names{"", "affinity", "anti-affinity"}

func (t RuleType) String() string { return ruleTypeNames.Text(int(t)) }

// MarshalText returns the same text as String.
func (t RuleType) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText accepts affinity and anti-affinity.
func (t *RuleType) UnmarshalText(b []byte) error { return enum.Parse(ruleTypeNames, "rule type", b, t) }

// Scope selects the instances to which a rule applies. The zero value is ScopeSecondary.
type Scope uint8

// The scopes of a rule.
const (
	ScopeSecondary Scope = iota
	ScopePrimary
	ScopeBoth
)

var scopeNames = enum.Names{"secondary", "primary", "both"}

func (s Scope) String() string { return scopeNames.Text(int(s)) }

// MarshalText returns the same text as String.
func (s Scope) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText accepts primary, secondary and both.
func (s *Scope) UnmarshalText(b []byte) error { return enum.Parse(scopeNames, "scope", b, s) }

// Rule keeps guests together (affinity) or apart (anti-affinity) at a level.
type Rule struct {
	Name    string   `json:"name"`    // the rule's name
	Type    RuleType `json:"type"`    // `affinity` keeps the members together, `anti-affinity` apart
	Members []string `json:"members"` // names of the pairs
	Scope   Scope    `json:"scope"`   // the instances of the members to which the rule applies
	// Level of the fault domains that the members must share, or must not share.
	Level Level `json:"level"`
}
