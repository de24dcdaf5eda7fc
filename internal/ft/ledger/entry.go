package ledger

import (
	"time"

	"ftagent/internal/base/enum"
	"ftagent/internal/ft"
	"ftagent/internal/ft/uptime"
)

// Every change to the cluster state is one Entry in the Raft log. The entries are about four things: runs (a run is one
// execution of a plan, which moves replicas between hosts), operators' controls such as a pause, permissions to run a guest and
// failovers, and the cluster itself. An agent rejects a kind that it does not know, so a new kind needs a new ledger version (see
// Entry.Needs).

// EntryKind is the kind of a ledger entry.
type EntryKind uint8

// The kinds of ledger entries. Each comment says what the entry means, and names the fields of Entry that it uses.
const (
	EntryUnset          EntryKind = iota
	EntryRun                      // Run starts, which requires that the previous run has ended. If the entry names a run, the moves join that run instead.
	EntryIntent                   // The leader is about to order Move, under Term, as attempt number Attempt.
	EntryResult                   // Move has reached Phase, with Code and Detail. The phase MoveWaiting means that it will be retried.
	EntryEnd                      // The run has ended with Outcome.
	EntryCancel                   // No further moves start, and no run follows. With Abort, running migrations are aborted too.
	EntryPlan                     // Plan is stored, so that an operator can apply it.
	EntryPause                    // No new moves start, until the time Until or an EntryResume.
	EntryResume                   // The pause ends.
	EntryCordon                   // The host Target gets no more secondaries.
	EntryUncordon                 // The host Target may get secondaries again.
	EntryDrain                    // Target, a host or LEVEL=DOMAIN, is to be emptied of its secondaries.
	EntryUndrain                  // The drain of Target ends.
	EntryObserved                 // The status of Pairs has changed, and Summary is the new total. This kind also carries many optional changes.
	EntryServe                    // The primary in Instance may serve, that is, run the guest.
	EntryStandalone               // The primary in Instance serves alone, so no secondary up to its generation may be promoted.
	EntryOffer                    // The failover in the field Failover is possible, and waits for an operator's decision.
	EntryFailover                 // The target of Failover is about to be promoted.
	EntryFailoverResult           // Failover has ended, with the outcome that it contains.
	EntryForget                   // The pair Target is no longer protected, and its failover record is deleted.
	EntryForgetHost               // The host Target is gone for good, so the leader stops waiting for information that only it has.
	EntryHostBack                 // The host Target is online again. Detail describes anything unusual about its return.
	EntryFence                    // The host Target is about to be powered off by its fence devices.
	EntryFenceResult              // The device in Detail has powered Target off. If Seen is nil, Detail says why the host may still be on.
	EntryLedger                   // The leader's Ledger replaces every voter's, at Version. Target becomes the cluster ID if there is none yet.
	EntryMaintain                 // Maintenance is the new state of the maintenance.
	EntryNotified                 // Notified records which notifications a receiver has got.
	EntryVoters                   // Voters are the hosts that should vote. With Auto, the leader changes them automatically.
	EntryCommit                   // The target of Failover is about to run the guest, which outdates the guest's other replicas.
)

var entryKindNames = enum.Names{
	"", "run", "intent", "result", "end", "cancel", "plan", "pause", "resume", "cordon", "uncordon", "drain", "undrain", "observed",
	"serve", "alone", "offer", "failover", "failover-result", "forget", "forget-host", "host-back", "fence", "fence-result", "ledger", "maintain", "told", "voters", "commit",
}

func (k EntryKind) String() string { return entryKindNames.Text(int(k)) }

// MarshalText returns the same text as String.
func (k EntryKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText accepts the names of the kinds.
func (k *EntryKind) UnmarshalText(b []byte) error {
	return enum.Parse(entryKindNames, "ledger entry", b, k)
}

// Entry is one change to the ledger, as stored in the Raft log. Kind determines which of the other fields are used.
type Entry struct {
	Kind EntryKind `json:"kind"`
	// Term is the term of the leader that proposed the entry. An entry that is committed under another term is rejected, so
	// that a deposed leader cannot write.
	Term   ft.Term   `json:"term"`
	Leader ft.HostID `json:"leader,omitempty"` // the proposer
	// Applies is the newest ledger version that the proposer can apply. It is missing from some replayed entries (see replay.go).
	Applies int `json:"applies,omitempty"`
	// Release is the version of the proposer's agent. Stored entries may have none.
	Release string `json:"release,omitempty"`
	ft.AuditInfo
	Run     *ft.Run `json:"run,omitempty"`
	RunName string  `json:"of,omitempty"` // the name of the run that an intent, result, cancel or end belongs to
	Move    int     `json:"move,omitempty"`
	Attempt int     `json:"attempt,omitempty"`
	// CatchUp is copied from an EntryIntent to its move (ft.MoveRun.CatchUp).
	CatchUp bool           `json:"catch_up,omitempty"`
	Phase   ft.MovePhase   `json:"phase,omitempty"`
	Code    string         `json:"code,omitempty"`
	Detail  string         `json:"detail,omitempty"`
	Outcome ft.RunOutcome  `json:"outcome,omitempty"`
	Abort   bool           `json:"abort,omitempty"`
	Plan    *ft.StoredPlan `json:"plan,omitempty"`
	Until   time.Time      `json:"until,omitzero"` // Until is ft.Pause.Until.
	// EndsAfter is ft.Pause.EndsAfter. If an EntryResume has it, the entry ends only a pause with this time.
	EndsAfter time.Time       `json:"ends_after,omitzero"`
	Target    string          `json:"target,omitempty"`
	Pairs     []ft.PairChange `json:"pairs,omitempty"`
	Groups    []ft.PairChange `json:"groups,omitempty"` // Groups are the groups whose status has changed, by name (EntryObserved).
	// LastKnown updates what leaders last heard about guests from their own hosts (EntryObserved).
	LastKnown []ft.LastKnownChange `json:"notes,omitempty"`
	Starts    []ft.StartChange     `json:"starts,omitempty"` // Starts changes the start order of guests (EntryObserved).
	Summary   *ft.Compliance       `json:"summary,omitempty"`
	// Reached is copied from an EntryEnd to its run (ft.Run.Reached).
	Reached *ft.Compliance `json:"reached,omitempty"`
	// StoppedWithAll sets ft.FailoverRecord.StoppedWithAll for the pair Target (EntryObserved).
	StoppedWithAll *bool `json:"stopped_with_all,omitempty"`
	// Protect holds the guest's settings in the EntryStandalone that begins its protection.
	Protect *ft.PairSettings `json:"protect,omitempty"`
	// Hosts changes a guest's allowed or preferred hosts (EntryObserved). It can also accompany Protect, so that the guest is
	// never protected without its restriction.
	Hosts *HostsChange `json:"hosts,omitempty"`
	// Failbacks opens or ends the failbacks of guests, and HostFailures replaces the failure counts of hosts (EntryObserved).
	Failbacks    []FailbackChange  `json:"failbacks,omitempty"`
	HostFailures []ft.HostFailures `json:"host_failures,omitempty"`
	// Rule accompanies Protect if a standing rule, and not an operator, begins the protection. It is the rule's pattern.
	Rule string `json:"rule,omitempty"`
	// Rules changes the standing rules, or what they remember about guests (EntryObserved).
	Rules *RuleChange `json:"rules,omitempty"`
	// Tasks adds or updates operations (EntryObserved).
	Tasks []Task `json:"tasks,omitempty"`
	// Settings changes the cluster settings (EntryObserved, EntryLedger). An empty value removes a setting.
	Settings ft.ClusterSettings `json:"settings,omitempty"`
	// The next four fields change ownership records (EntryObserved). Unprotect ends a guest's protection. Imported stores
	// records that Import has inferred. Sighted applies what hosts have reported. Recovered says that the ledger may be missing
	// entries, so that all records must be imported again.
	Unprotect *Unprotect `json:"unprotect,omitempty"`
	Imported  []Imported `json:"imported,omitempty"`
	Sighted   []Sighted  `json:"sighted,omitempty"`
	Recovered bool       `json:"recovered,omitempty"`
	// Retired names the copies of a guest that a restore replaces (EntryObserved).
	Retired *PassedOver `json:"retired,omitempty"`
	// Specs opens requests for replicas, and Requests updates requests that are still open (EntryObserved).
	Specs    []ft.ReplicaSpec    `json:"wishes,omitempty"`
	Requests []ft.ReplicaRequest `json:"requests,omitempty"`
	// Unset is a group that an operator removes. Cleared is a removed group whose metadata no guest has any more. Both belong
	// to EntryObserved.
	Unset   *ft.GroupMetadata `json:"unset,omitempty"`
	Cleared *ft.GroupMetadata `json:"cleared,omitempty"`
	// Events are added to the event log as they are (EntryObserved). They record things for which no other kind of entry
	// exists.
	Events []ft.Event `json:"events,omitempty"`
	// ArchiveReports changes what the ledger stores about archives and test boots (EntryObserved).
	ArchiveReports ArchiveReports `json:"proofs,omitzero"`
	// Uptime changes and confirms the record of the guests (EntryObserved).
	Uptime *uptime.Update `json:"uptime,omitempty"`
	// UnprotectedMS is for how many milliseconds a COLO move left its pair unprotected, as measured by its host (EntryResult).
	UnprotectedMS int64 `json:"unprotected_ms,omitempty"`
	// Instance is the primary that asks to run its guest (EntryServe, EntryStandalone), or that reports a start (see NoteStart).
	Instance *ft.LeaseHolder `json:"half,omitempty"`
	// Called is the name that events use for the pair of Instance. If it is empty, they use the pair's own name.
	Called   string       `json:"called,omitempty"`
	Failover *ft.Failover `json:"failover,omitempty"`
	// Seen is the version of a fenced host's newest report at the time when the host was confirmed off. It is nil if the host
	// may still be on.
	Seen    *ft.ReportVersion `json:"seen,omitempty"`
	Version int               `json:"version,omitempty"` // Version is the version that Ledger gets (EntryLedger).
	Ledger  *Ledger           `json:"ledger,omitempty"`

	Maintenance *ft.Maintenance `json:"maintenance,omitempty"`
	Notified    *ft.Notified    `json:"told,omitempty"`
	Voters      []ft.HostID     `json:"voters,omitempty"`
	Auto        bool            `json:"auto,omitempty"` // Auto lets the leader change Voters automatically (EntryVoters).
}
