package worker

import (
	"slices"
	"time"
)

// Work that changes a guest must first wait in the guest's queue for a "turn", which is exclusive access to the guest (see
// Pool.Do). This file defines the kinds of work, which of them goes first, and which may cancel another.

// Kind is a kind of work on a guest, and also its priority. Among waiting turns, the kind with the lowest value begins first.
type Kind uint8

// The kinds of work.
const (
	Pause        Kind = iota + 1 // waiting for work that could resume a guest whose lease has expired; the pause itself needs no turn
	Resume                       // resuming a guest that writes through the relay, which changes nothing else
	Lease                        // other work for the lease: retiring a primary, leaving lock-step, restoring lost metadata
	Promotion                    // a failover to this host, or its withdrawal
	FailedDisk                   // letting the guest continue from its replica after a disk has failed
	LostReplica                  // letting the guest continue without its secondary
	Switchover                   // a switchover, on the host that the guest leaves
	Replica                      // work on a secondary, mostly at the request of its primary's host
	Unprotect                    // removing the guest's protection, without an order
	Rollback                     // writing a restore point to the images; the guest is off, so work on its last process is useless
	Order                        // the leader's order to create, move or remove a secondary
	Command                      // an operator's command that is not an order, such as ftctl suspend-mirror
	Group                        // writing the group metadata, which are separate from the pair metadata
	NewProcess                   // tracking the changes of a guest that has just started, and attaching its replicas
	Verification                 // beginning or ending the verification of a replica
	Upkeep                       // routine work, such as copying a changed definition or rotating bitmaps
	Trim                         // freeing discarded blocks, which relies on a pause of its own
)

// rule describes how one kind of work interacts with the other kinds.
type rule struct {
	name string // completes the error "the guest is busy with ..."
	// waitTimeout is how long the work waits for its turn before it fails with ErrBusy. With 0 it waits until its context ends.
	waitTimeout time.Duration
	// interrupts has the kinds whose context is cancelled when this work arrives. The work still waits until they have ended.
	interrupts []Kind
	// aborts has the kinds that are asked to roll back (see Pool.Aborted). The work still waits until they have ended.
	aborts []Kind
	// conflictsOnlyWith has the kinds that may not run at the same time as this work. Nil means all kinds. Only work that
	// excludes all kinds owns the guest (see Pool.Owns).
	conflictsOnlyWith []Kind
}

// rules is the one table that says which work waits for, interrupts or aborts which other work.
var rules = [...]rule{
	Pause:        {name: "a pause", waitTimeout: 4 * time.Second, interrupts: []Kind{Switchover, Unprotect, Order}, conflictsOnlyWith: []Kind{Switchover, Unprotect, Order}},
	Resume:       {name: "a resume", conflictsOnlyWith: []Kind{Trim}},
	Lease:        {name: "its lease", interrupts: []Kind{Switchover, Unprotect, Order, Upkeep}},
	Promotion:    {name: "a failover", interrupts: []Kind{Switchover, Unprotect, Order, Upkeep}},
	FailedDisk:   {name: "a failed disk", waitTimeout: 3 * time.Second, aborts: []Kind{Order}},
	LostReplica:  {name: "a lost replica", waitTimeout: time.Second, interrupts: []Kind{Upkeep}},
	Switchover:   {name: "a switchover"},
	Replica:      {name: "a change of its replica"},
	Unprotect:    {name: "the removal of its protection", waitTimeout: 20 * time.Second, aborts: []Kind{Order}},
	Rollback:     {name: "a rollback", waitTimeout: time.Minute, interrupts: []Kind{LostReplica, Order, NewProcess, Upkeep, Trim}},
	Order:        {name: "a resync or move of its replica"},
	Command:      {name: "another command", waitTimeout: 3 * time.Second},
	Group:        {name: "a change of its group", conflictsOnlyWith: []Kind{Promotion, Replica, Group}},
	NewProcess:   {name: "its start", interrupts: []Kind{Upkeep}},
	Verification: {name: "a verification", waitTimeout: 5 * time.Second},
	Upkeep:       {name: "an update of its replica", waitTimeout: time.Second},
	Trim:         {name: "TRIM"},
}

func (k Kind) String() string { return rules[k].name }

// excludes reports whether two kinds of work may not run at the same time. That requires the rules of both kinds to say so.
func (k Kind) excludes(other Kind) bool {
	conflicts := func(a, b Kind) bool {
		return rules[a].conflictsOnlyWith == nil || slices.Contains(rules[a].conflictsOnlyWith, b)
	}
	return conflicts(k, other) && conflicts(other, k)
}

// blocker returns the kind of work for which the turn t must wait, or 0 if t may begin. A turn waits for conflicting work that
// has already begun, has a higher priority, or has the same priority and arrived earlier.
func blocker(queue []*turn, t *turn) Kind {
	arrivedEarlier := true
	for _, other := range queue {
		if other == t {
			arrivedEarlier = false
			continue
		}
		goesFirst := other.kind < t.kind || other.kind == t.kind && arrivedEarlier
		if other.kind.excludes(t.kind) && (other.begun || goesFirst) {
			return other.kind
		}
	}
	return 0
}
