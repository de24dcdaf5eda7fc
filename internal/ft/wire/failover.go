package wire

import "ftagent/internal/ft"

// This file has the leader's API for running, failing over and protecting a guest. A protected guest is a pair of a primary,
// which serves (runs the guest), and a secondary or replica on another host. Each new secondary gets a higher serial number,
// its generation, and is outdated once it may be missing writes. The ledger is the replicated cluster state.

// LeaseRequest asks the leader whether a primary may serve.
type LeaseRequest struct {
	Instance ft.LeaseHolder `json:"half"`
	// Standalone is true if the primary runs without a secondary. No secondary up to its generation may ever be promoted, so
	// the primary does not have to pause when it loses contact with the leader.
	Standalone bool `json:"alone,omitempty"`
	// Down is true if the instance is not serving, in which case the leader writes nothing to the ledger. A primary uses this
	// to ask whether it is outdated, and a secondary to ask whether it is the one being promoted. The only exception is
	// Instance.StartNote, which the leader stores.
	Down bool `json:"down,omitempty"`
	// Started is set with the end of Instance.StartNote if the guest has a process. The leader keeps the note open until the host has
	// reported that process.
	Started bool `json:"started,omitempty"`
}

// PassedLease is a LeaseRequest that is forwarded through another host, because the leader did not respond to the guest's host
// directly.
type PassedLease struct {
	By      ft.HostID    `json:"by"` // first the guest's host, then the host that forwards the request
	Request LeaseRequest `json:"request"`
}

// LeaseAnswer is the leader's reply to a LeaseRequest.
type LeaseAnswer struct {
	Decision ft.LeaseDecision  `json:"may"`
	Record   ft.FailoverRecord `json:"word"`
	// NotYet tells a primary that is down why it must wait before it starts with its host. It is empty if the primary need not
	// wait.
	NotYet string `json:"not_yet,omitempty"`
	// Stalled is true if the guest is being failed over from the requesting host and the target host cannot start it.
	Stalled bool `json:"stalled,omitempty"`
	// Fenced is true if the ledger still records the requesting host as powered off, so a failover may open the guest's shared
	// disks.
	Fenced bool `json:"fenced,omitempty"`
	// Automatic is true if failover.mode is auto and the cluster is not paused.
	Automatic bool `json:"automatic,omitempty"`
	// Resyncs is true if a replica on the requesting host would be resynced there immediately if it became outdated now.
	Resyncs bool `json:"resyncs,omitempty"`
	// Terminate is true if the requesting host may terminate the guest's process, which it has reported as broken down.
	Terminate bool `json:"terminate,omitempty"`
}

// FailoverRequest asks the leader to fail a pair over.
type FailoverRequest struct {
	Pair string `json:"pair"`
	// Force executes a failover that is safe but would otherwise be refused, because failover.mode is off,
	// failover.promote_after has not elapsed, or the guest would lose work.
	Force bool `json:"force,omitempty"`
	// Outdated allows the use of a mirrored guest's outdated replica if there is no current one. It also allows a replica that
	// is missing changes to the guest's definition.
	Outdated bool `json:"outdated,omitempty"`
	// Drill fails over a pair whose primary is serving. The primary is paused first.
	Drill bool `json:"drill,omitempty"`
	// Switch asks for a switchover, in which the primary and the secondary swap roles while the guest keeps running. For a
	// mirrored guest, only the memory is sent to the replica's host. For a COLO pair, a switchover is a drill.
	Switch bool `json:"switch,omitempty"`
	// Prefer makes the destination of a switchover the guest's preferred host, once the guest is there. Only an explicit
	// `ftctl switch` sets it.
	Prefer bool `json:"prefer,omitempty"`
	// To is the host of the replica that should take over, if the guest has several. If it is empty, the leader picks the best
	// replica.
	To     ft.HostID `json:"to,omitempty"`
	Reason string    `json:"reason,omitempty"`
	By     string    `json:"by,omitempty"`
}

// FailoverView says whether and how a pair can be failed over.
type FailoverView struct {
	Pair       string             `json:"pair"`                 // the pair's name
	Mode       string             `json:"mode"`                 // `off`, `confirm` or `auto` (failover.mode)
	Protection *ft.PairProtection `json:"protection,omitempty"` // how well the guest is protected now
	Record     ft.FailoverRecord  `json:"word"`                 // the leader's failover record of the pair
	// To is the host that the guest could be failed over to. It is empty if there is none.
	To           ft.HostID `json:"to,omitempty"`
	UnsafeReason string    `json:"unsafe,omitempty"` // why the guest must not be failed over
	// ForceReason is why the failover needs `--force`. If neither this nor `unsafe` is set, the guest may be failed over.
	ForceReason string `json:"insist,omitempty"`
	// ReasonCodes has the codes of the reasons in `unsafe`, or else of those in `insist`. It is omitted if there are none.
	ReasonCodes []string `json:"reason_codes,omitempty"`
	// CheckFirst is what an operator should check first, because the primary is probably but not certainly down. It is empty if the
	// primary is certainly down.
	CheckFirst string `json:"look,omitempty"`
	// SideEffects is what a failover would change or lose, for example that it would start a guest that was shut off. It is omitted
	// if there is nothing to report.
	SideEffects string `json:"changes,omitempty"`
	// LosslessAdvice is how to recover the guest with all of its data when a failover may lose some. It is omitted if the failover
	// loses no data or there is no alternative.
	LosslessAdvice string `json:"lossless,omitempty"`
	// Outdated is the outdated replica that is the last resort for a mirrored guest without a current replica. It is omitted if
	// there is none.
	Outdated *ft.OutdatedReplica `json:"outdated,omitempty"`
	// UnsafeIsTemporary is true if `unsafe` is temporary: it clears after a waiting time, provided that the primary's host stays
	// unreachable or the guest stays deleted.
	UnsafeIsTemporary bool `json:"passes,omitempty"`
	// PrimaryIsServing is true if the primary is serving.
	PrimaryIsServing bool `json:"alive,omitempty"`
	// Trouble is why the guest does not start in a failover that is in progress. The leader keeps trying.
	Trouble string `json:"trouble,omitempty"`
	// The codes of the reasons in `trouble`. Omitted if it has none.
	TroubleCodes []string `json:"trouble_codes,omitempty"`
	// Job is the libvirt job that is running on a mirrored guest, such as `a backup`. A switchover must wait until the job
	// finishes.
	Job string `json:"job,omitempty"`
}

// ProtectRequest asks the leader to make a running guest the primary of a new pair without a
// secondary. A plan then creates the secondary.
type ProtectRequest struct {
	Guest string `json:"guest"` // its libvirt name, which becomes the pair's name; or the name of an existing pair
	// Kind is the kind of pair. The zero value, MechanismReplicated, means "not set" and selects the kind in protect.kind.
	Kind ft.Mechanism `json:"kind,omitzero"`
	// Host is the host that runs the guest. If it is empty, the leader searches for the guest.
	Host ft.HostID `json:"host,omitempty"`
	// For a guest that is already protected, Protect applies the start order and the hosts, and ChangeProtection the settings and the hosts.
	ft.OptionsChange
	// To is the host that will later be requested for the secondary, or empty for any host. This request only checks it.
	To ft.HostID `json:"to,omitempty"`
	// PreviewReplicas asks for the images that the guest's new replicas would have, if the guest gets this many replicas in all.
	// It requires Check.
	PreviewReplicas int `json:"preview_replicas,omitempty"`
	// Rule is the pattern of the standing rule that caused the request. Only the leader itself sets it.
	Rule string `json:"-"`
	// Check makes the request a dry run.
	Check bool   `json:"check,omitempty"`
	By    string `json:"by,omitempty"`
}

// Protecting is a guest that is the primary of a mirrored or COLO pair, or could become one.
type Protecting struct {
	Pair    string       `json:"pair"`              // the pair's name, which is the guest's
	Kind    ft.Mechanism `json:"kind,omitzero"`     // the guest's current or future kind of pair
	Host    ft.HostID    `json:"host"`              // the host on which the guest runs
	Restart bool         `json:"restart,omitempty"` // the guest must be restarted first
	Why     string       `json:"why,omitempty"`     // why the guest must be restarted
	Migrate ft.HostID    `json:"migrate,omitempty"` // a host to which the guest can be migrated instead
	Stays   string       `json:"stays,omitempty"`   // why the guest cannot be migrated
	// Secondary is the pair's secondary, if it already has one.
	Secondary *ft.Instance `json:"secondary,omitempty"`
	// Start is the guest's position in the start order, including the requested changes. It is omitted if the guest has none.
	Start ft.StartOrder `json:"start,omitzero"`
	// Images lists the images that the guest's new replicas would have. Omitted unless this is a dry run.
	Images []ft.ReplicaImage `json:"images,omitempty"`
	// Shortfall says why the guest would get fewer replicas than requested. Omitted unless this is a dry run.
	Shortfall *ReplicaShortfall `json:"shortfall,omitempty"`
	// LocalNetworks names the guest's networks that end at its host. Omitted if there are none, if the guest has an address hook,
	// or if no client needs its address.
	LocalNetworks []string `json:"local_networks,omitempty"`
	// Notes lists what the protection changes for the guest's administrator, one sentence per change.
	Notes []string `json:"notes,omitempty"`
}

// ReplicaShortfall says that no host can take one of the further replicas of a guest.
type ReplicaShortfall struct {
	Replicas int    `json:"replicas"`         // how many replicas the guest would have
	Why      string `json:"why"`              // why no host can take another one
	Remedy   string `json:"remedy,omitempty"` // how to fix the problem
}
