package wire

import "ftagent/internal/ft"

// PairSet is a request to make two guests a pair. The pair metadata is written on both hosts, to the live and to the persistent
// definition.
type PairSet struct {
	Name      string       `json:"name"`      // the pair's name
	Primary   ft.Instance  `json:"primary"`   // the guest that serves
	Secondary ft.Instance  `json:"secondary"` // the guest that takes over
	Mechanism ft.Mechanism `json:"mechanism"` // how the two are kept in sync
	// Separation is the level at which the two hosts must be in different fault domains, if it is wider than the policy's.
	Separation ft.Level `json:"separation,omitzero"`
	// SeparateBy lists what the two hosts must differ in. It replaces the policy's separation.
	SeparateBy ft.SeparateBy `json:"separate_by,omitempty"`
	Pinned     bool          `json:"pinned,omitempty"` // the secondary must not be moved
	// Migration is how the secondary is migrated. If it is omitted, the settings of the secondary's host apply.
	Migration *ft.MigrationOptions `json:"migration,omitempty"`
}

// PlanRequest asks the leader for a plan based on its current view.
type PlanRequest struct {
	// Approach overrides the policy's approach, unless it is nil.
	Approach *ft.Approach `json:"approach,omitempty"`
	// RepairRules also moves secondaries that break a placement rule.
	RepairRules bool `json:"repair_rules,omitempty"`
	// Drain lists hosts, or fault domains as rack=NAME, to be emptied of secondaries.
	Drain []string `json:"drain,omitempty"`
	// DrainOnly limits the plan to the secondaries that are drained and to those that must move to free capacity for them.
	DrainOnly bool `json:"drain_only,omitempty"`
	// LevelLoad also moves secondaries purely to balance the load, if a move removes at least this fraction (0 to 1) of the
	// imbalance. Zero disables such moves.
	LevelLoad float64 `json:"level_load,omitempty"`
	// Even moves as few secondaries as necessary to bring the hosts' memory utilization within this distance (0 to 1) of each
	// other. Zero disables such moves.
	Even float64 `json:"even,omitempty"`
	// Protect limits the plan to creating the secondary of one protected guest, and Unprotect limits it to dissolving one pair.
	// ftctl up to commit 4385de97 sends Protect and ProtectAll instead of WantReplicas.
	Protect   *ProtectSpec `json:"protect,omitempty"`
	Unprotect string       `json:"unprotect,omitempty"`
	// ProtectAll is like Protect for several pairs at once. A secondary is placed on the named host if that host has enough
	// capacity, and otherwise on another host.
	ProtectAll []ProtectSpec `json:"protect_all,omitempty"`
	// Relocate limits the plan to moving the replica of one mirrored guest.
	Relocate *Relocation `json:"relocate,omitempty"`
	// Migrate limits the plan to migrating one guest that is not in a pair.
	Migrate *MigrateSpec `json:"migrate,omitempty"`
	// Leave limits the plan to evacuating, from the given hosts, the guests that no other kind of plan moves.
	Leave *EvacuateSpec `json:"leave,omitempty"`
	By    string        `json:"by,omitempty"` // user@host, for the ledger
}

// ProtectSpec asks for a secondary for a protected guest.
type ProtectSpec struct {
	Pair string    `json:"pair"`           // the name of the guest's pair
	Host ft.HostID `json:"host,omitempty"` // if empty, the planner chooses
	// Restart allows the guest to be restarted, if that is necessary.
	Restart bool `json:"restart,omitempty"`
}

// Relocation names the host that a replica should move to.
type Relocation struct {
	Pair string    `json:"pair"`
	Host ft.HostID `json:"host"`
	// ReplicaOnly is true if no switchover is to follow.
	ReplicaOnly bool `json:"replica_only,omitempty"`
}

// MigrateSpec asks for the live migration of a guest that is not in a pair, so that it can be protected afterwards. See
// ft.Move.Unpaired.
type MigrateSpec struct {
	Guest string    `json:"guest"`
	Host  ft.HostID `json:"host"`
	Back  bool      `json:"back,omitempty"` // then migrate it back to its original host
	// Kind is the kind of pair that the guest will be in. It is mirror, or omitted for COLO.
	Kind ft.Mechanism `json:"kind,omitzero"`
	// Secondary, Separation and SeparateBy are the values that the later request to protect the guest will specify.
	Secondary  ft.HostID     `json:"secondary,omitempty"`
	Separation ft.Level      `json:"separation,omitzero"`
	SeparateBy ft.SeparateBy `json:"separate_by,omitempty"`
	// AllowedHosts is the restriction that the guest will get. It applies to the migration too.
	AllowedHosts ft.AllowedHosts `json:"allowed_hosts,omitempty"`
}

// ApplyRequest asks the leader to execute one of its stored plans.
type ApplyRequest struct {
	By string `json:"by"` // user@host, for the ledger
}

// VersionInfo is what an agent reports about itself.
type VersionInfo struct {
	Version    string        `json:"version"`           // version of the agent
	Host       ft.HostID     `json:"host"`              // the host on which the agent runs
	Hypervisor string        `json:"hypervisor"`        // versions of libvirt and QEMU, or why they are not known
	Driver     string        `json:"driver"`            // how the agent talks to libvirt: rpc or native
	Leadership ft.Leadership `json:"leadership"`        // the current leader, as far as the agent knows
	Cluster    ft.ClusterID  `json:"cluster,omitempty"` // the ID of the host's cluster; omitted if not yet known
	Ledger     ft.LedgerOf   `json:"ledger,omitzero"`   // the state of the host's copy of the cluster state
}

// EvacuateSpec asks for the live migration of guests on shared storage away from hosts that need maintenance. It covers guests
// that are in no pair and no group, and the primaries of replicated pairs. The plan's `unresolved` lists the guests that cannot
// be migrated.
type EvacuateSpec struct {
	Hosts []ft.HostID `json:"hosts"`
	Check bool        `json:"check,omitempty"` // a dry run, whose plan is not stored
}
