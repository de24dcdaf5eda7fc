package ft

import (
	"fmt"
	"slices"

	"ftagent/internal/base/enum"
)

// A pair is a protected guest: a primary, and a secondary (or replica) that can take over. It is compliant if the two are in
// different fault domains and break no placement rule. The planner computes a Plan, whose moves create, move or remove
// secondaries to make pairs compliant or to empty hosts. The leader executes it when an operator or the automatic mode applies
// it.

// Plan is an ordered set of moves with its reasons (docs/formats.md, "Plan").
type Plan struct {
	Version  int      `json:"version"`
	ID       string   `json:"id"`               // identifies the plan for `ftctl plan show` and `ftctl plan apply`
	Snapshot string   `json:"snapshot"`         // sha256 of the canonical snapshot
	Approach Approach `json:"approach"`         // the approach that found the moves
	Reason   string   `json:"reason,omitempty"` // why auto chose this approach
	// How many pairs are compliant before the plan and after all moves.
	Compliance BeforeAfter `json:"compliance"`
	// How many pairs are in which fault domains, before the plan and after all moves.
	Matrix PlanMatrix `json:"matrix"`
	// The moves, in order. Each starts as soon as the moves that it waits for have ended and the limits allow it. The list is
	// empty if there is nothing to move.
	Moves      []Move     `json:"moves"`
	Unresolved []Problem  `json:"unresolved"` // the pairs that will still have a problem afterwards
	Steps      []PlanStep `json:"steps"`      // the moves, grouped by the iterations that found them
	// Staying lists the primaries on hosts that are being drained.
	Staying []Staying `json:"staying,omitempty"`
	// Groups lists the groups that have a problem before or after the plan.
	Groups []GroupOutcome `json:"groups,omitempty"`
	// MemoryUse is the effect of a plan that balances memory use. Omitted if balancing was not requested.
	MemoryUse *MemoryUse `json:"memory_use,omitempty"`
	// Preflight is the hosts' checks of each move, if the dry run asked for them.
	Preflight []Preflight `json:"preflight,omitempty"`
	// The work that the command does in addition to `moves`. Omitted if there is none, and unless this is a dry run.
	OtherWork []Work `json:"other_work,omitempty"`
}

// Work is a transfer of data between hosts that a dry run predicts.
type Work struct {
	Guest string `json:"guest"` // the guest's name
	// `replica` if a replica or secondary is created on another host, `move` if the guest itself changes hosts.
	Kind    WorkKind `json:"kind"`
	CopyMiB int64    `json:"copy_mib"` // the data to transfer in MiB; for a `move`, the memory of a running guest
}

// WorkKind says what a Work transfers.
type WorkKind string

// The kinds of work.
const (
	WorkReplica WorkKind = "replica"
	WorkMove    WorkKind = "move"
)

// MemoryUse is the spread of the used share of memory between hosts, 0 to 1: the highest share minus
// the lowest, among the hosts that can take guests.
type MemoryUse struct {
	Bound  float64 `json:"bound"`  // the spread that was asked for
	Before float64 `json:"before"` // the spread before the plan
	After  float64 `json:"after"`  // the spread after all moves
}

// PlanVersion is the version that this program writes and reads.
const PlanVersion = 1

// BeforeAfter is the compliance before and after a plan.
type BeforeAfter struct {
	Before Compliance `json:"before"` // when the plan was made
	After  Compliance `json:"after"`  // after all moves
}

// Compliance is the number of pairs by status. A pair in conflict counts as unknown.
type Compliance struct {
	Pairs int `json:"pairs"` // all pairs
	// Pairs whose instances run in different fault domains, on hosts that are not dead, with no rule broken.
	Compliant int `json:"compliant"`
	// Pairs that would lose both instances with one fault domain, or that break a rule.
	NonCompliant int `json:"non_compliant"`
	Unknown      int `json:"unknown"`     // pairs whose status is not known, or that are in conflict
	Unprotected  int `json:"unprotected"` // pairs without a secondary
}

// PlanMatrix is the FDMatrix before and after the plan. Domains are the headings of its rows and
// columns.
type PlanMatrix struct {
	Level   Level    `json:"level"`   // level of the fault domains (policy.separation)
	Domains []Domain `json:"domains"` // the fault domains, in the order of the rows and columns
	// Number of pairs by fault domain before the plan: one row per domain of the primary, one column per
	// domain of the secondary.
	Before [][]int `json:"before"`
	After  [][]int `json:"after"` // the corresponding numbers after all moves
}

// MoveKind is the purpose of a move.
type MoveKind uint8

// The kinds of a move.
const (
	KindUnset MoveKind = iota
	// two pairs exchange the hosts of their secondaries
	KindSwap
	// several pairs pass the hosts of their secondaries on in a cycle
	KindRotate
	// the secondary moves to a host with free capacity
	KindMove
	// the move only frees capacity for another move; it has nothing to do with the relay process
	KindRelay
	// the move empties a host
	KindDrain
	KindProtect   // gives a mirrored or COLO pair its first or a new secondary: the move has no From
	KindUnprotect // ends a mirrored or COLO pair: the move has no To
	KindShrink    // removes the surplus replica on From; To is the host of a replica that stays
)

var kindNames = enum.Names{"", "swap", "rotate", "move", "relay", "drain", "protect", "unprotect", "shrink"}

func (k MoveKind) String() string { return kindNames.Text(int(k)) }

// MarshalText returns the same text as String.
func (k MoveKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText accepts the names of the kinds.
func (k *MoveKind) UnmarshalText(b []byte) error { return enum.Parse(kindNames, "move kind", b, k) }

// Move takes a pair's secondary from one host to another.
type Move struct {
	ID     int    `json:"id"`     // number of the move in its plan, from 1
	Pair   string `json:"pair"`   // the pair whose secondary moves
	Domain string `json:"domain"` // the guest that moves, by its name in libvirt
	From   HostID `json:"from"`   // From is the source host. It is empty if the pair gets a new secondary.
	// The destination host. It is empty if the pair is ended and its secondary removed.
	To HostID `json:"to"`
	// The purpose of the move: `swap` and `rotate` exchange places between pairs, `relay` only frees capacity for another move,
	// and `drain` empties a host.
	Kind  MoveKind `json:"kind"`
	With  string   `json:"with,omitempty"` // the other pair of a swap
	After []int    `json:"after"`          // IDs of the moves that must have ended before this one starts
	// The number of the move's wave, from 1. Moves of the same wave can run at once, within the limits.
	Wave   int    `json:"wave"`
	Reason string `json:"reason"` // the reason for the move, in a sentence
	// A shorter form of the reason that leaves out what other keys already say: the pair, the hosts, and the other pair of a
	// swap. Omitted if there is no shorter form or, for a swap, nothing to add.
	Brief string `json:"brief,omitempty"`
	// How long the move is expected to leave a COLO pair unprotected, in milliseconds.
	UnprotectedMS int64 `json:"unprotected_ms,omitempty"`
	// How long the guest is expected to be paused in strict mode, instead of being unprotected, in milliseconds.
	PausedMS int64 `json:"stands_ms,omitempty"`
	Restart  bool  `json:"restart,omitempty"` // the guest may be restarted if its protection requires that
	// Unpaired is true if the guest itself is migrated, not a secondary. If `kind` is `drain`, the guest is moved for
	// maintenance, and `pair` is its host and name, such as host-b/legacy. If `kind` is `move`, an operator wants to protect
	// the guest, so QEMU handles its packets from then on, and `pair` is the name that its pair will have.
	Unpaired bool `json:"unpaired,omitempty"`
	// Primary is the replicated pair whose primary an unpaired move migrates. Omitted if the guest is not in a pair.
	Primary string `json:"primary,omitempty"`
	// The group for which the guest is moved. `pair` is then the pair whose secondary it is or, for a
	// guest in no pair, the group and the guest, such as db/pg-1.
	Group string `json:"group,omitempty"`
	// The leader planned the move automatically, for a guest that has lost its secondary. It may have added the move to a plan
	// that was already running.
	Auto bool `json:"auto,omitempty"`
	// A switchover of the guest to this replica will follow, as with ftctl switch --to.
	BeforeSwitchover bool `json:"before_switchover,omitempty"`
}

// Bare returns the move without Brief, Auto and BeforeSwitchover, which are not part of an order and do not affect a plan's ID.
func (m Move) Bare() Move {
	m.Brief = ""
	m.Auto = false
	m.BeforeSwitchover = false
	return m
}

// ForProtection reports whether an unpaired guest is migrated so that it can be protected afterwards.
func (m Move) ForProtection() bool { return m.Unpaired && m.Group == "" && m.Kind != KindDrain }

// Destination returns the host on which the move puts an instance. It returns an empty ID if the move only removes instances.
func (m Move) Destination() HostID {
	if m.Kind == KindShrink {
		return ""
	}
	return m.To
}

// String describes the move in one line: "vm-1s host-b -> host-c", "web protected on host-c", "web
// unprotected, from host-c".
func (m Move) String() string {
	switch {
	case m.From == "":
		return fmt.Sprintf("%s protected on %s", m.Domain, m.To)
	case m.Kind == KindShrink:
		return fmt.Sprintf("%s gives up its replica on %s", m.Domain, m.From)
	case m.To == "":
		return fmt.Sprintf("%s unprotected, from %s", m.Domain, m.From)
	}
	return fmt.Sprintf("%s %s -> %s", m.Domain, m.From, m.To)
}

// OnlyMirrored reports whether at least one of the pairs is a mirrored guest, and every move is for a replica of a mirrored
// guest.
func OnlyMirrored(pairs []Pair, moves ...Move) bool {
	mirrored := func(p Pair) bool { return p.Mechanism.Has(DiskReplica) }
	if !slices.ContainsFunc(pairs, mirrored) {
		return false
	}
	for _, m := range moves {
		p := PairByName(pairs, m.Pair)
		if m.Unpaired || p == nil || !mirrored(*p) {
			return false
		}
	}
	return true
}

// ProblemCode is the reason why a violation remains.
type ProblemCode uint8

// The problem codes (docs/formats.md, "Problem").
const (
	ProblemUnset ProblemCode = iota
	ProblemNoCapacity
	ProblemNoFaultDomain
	ProblemPinned
	ProblemRule
	ProblemHostDown
	ProblemUnlabelled
	ProblemUnprotected
	ProblemConflict
	ProblemImmovable // the guest cannot be migrated live, or is waiting to be upgraded to the relay
)

var problemNames = enum.Names{"", "no-capacity", "no-fault-domain", "pinned", "rule", "host-down", "unlabelled", "unprotected", "conflict", "immovable"}

func (c ProblemCode) String() string { return problemNames.Text(int(c)) }

// MarshalText returns the same text as String.
func (c ProblemCode) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText accepts the names of the problem codes.
func (c *ProblemCode) UnmarshalText(b []byte) error {
	return enum.Parse(problemNames, "problem code", b, c)
}

// Problem is a pair that the plan cannot make compliant, and the reason.
type Problem struct {
	Pair   string      `json:"pair"`           // the pair's name
	Code   ProblemCode `json:"code"`           // the machine-readable cause
	Reason string      `json:"reason"`         // the cause in a sentence, with hosts and amounts
	Remedy string      `json:"remedy"`         // what an operator can do about the problem
	Rule   string      `json:"rule,omitempty"` // the placement rule that is the cause, if one is
	// Obstacle is the final part of Reason, which says why the secondary cannot leave a draining host. It is available only to
	// the planner's caller.
	Obstacle string `json:"-"`
	// NoFurtherHost is the final part of Reason, which says why a guest that has a replica gets no further one. It is available only
	// to the planner's caller.
	NoFurtherHost string `json:"-"`
	// Replicas is the number of replicas that Reason says the guest has, if NoFurtherHost is set.
	Replicas int `json:"-"`
}

// Staying is a primary on a host that is being drained. Plans never move primaries, so an operator
// must.
type Staying struct {
	Pair   string `json:"pair"`   // the pair's name
	Domain string `json:"domain"` // the libvirt name of the primary
	Host   HostID `json:"host"`   // the host that is being drained
	Remedy string `json:"remedy"` // how an operator can move the primary
}

// PlanStep is one iteration of the approach: the moves that it added and the resulting matrix.
type PlanStep struct {
	Moves []int `json:"moves"` // IDs of the moves that this step added
	// Number of pairs by fault domain after this step, as in the plan's `matrix`.
	Matrix [][]int `json:"matrix"`
}

// StoredPlan is a plan that may be applied.
type StoredPlan struct {
	Plan   Plan      `json:"plan"`            // the plan itself
	Pairs  []Pair    `json:"pairs"`           // the pairs that move, as the plan saw them
	Stored AuditInfo `json:"stored"`          // who proposed the plan, and when
	Drain  []string  `json:"drain,omitempty"` // the hosts and fault domains that the plan was asked to drain
}
