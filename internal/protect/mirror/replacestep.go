package mirror

import (
	"slices"

	"ftagent/internal/ft"
)

// replaceFacts are what decides the next step of an order. An order that was interrupted, by a crash of the agent or of the guest,
// continues from them: it has no other memory.
type replaceFacts struct {
	To ft.HostID // the host on which the order wants the replica; empty: it ends the pair

	// From the metadata.
	Standalone bool      // the guest is to have no replica
	Generation int       // of the replica that they name; 0: there never was one
	Peer       ft.HostID // its host
	Next       ft.HostID // where an order was making another one
	Suspended  bool      // the mirroring is suspended, or was since the last replica
	Resumable  bool      // that suspension has ended

	// From QEMU.
	Attached  []int // the generations that receive each write
	Partial   []int // those that have nodes, but do not
	Newest    int   // the highest generation that may have been used
	OnQuorums bool  // all disks are on quorums
	DiskGone  bool  // a disk was detached, and has left a gap in the numbers of the quorums

	// Taken are the steps of this run. None is taken twice: some leave no trace, and a node that QEMU refuses to delete must not
	// block the order.
	Taken []replaceStep
}

// replaceStep is a step of an order. DESIGN.md describes them.
type replaceStep string

// The steps that clear the way, and those that end the order.
const (
	stepLeaveAll        replaceStep = "leave all"
	stepDetachLeftovers replaceStep = "detach leftovers"
	stepUnsuspend       replaceStep = "unsuspend"
	stepRenumber        replaceStep = "renumber"
	stepAbortPartial    replaceStep = "abort partial"
	stepRollBack        replaceStep = "roll back"
	stepInsertQuorums   replaceStep = "insert quorums"
	stepOutdateUnseen   replaceStep = "outdate unseen"
	stepOutdateLost     replaceStep = "outdate lost"

	stepUnprotect replaceStep = "unprotect"
	stepRefuse    replaceStep = "refuse"
	stepCleanUp   replaceStep = "clean up"
	stepCommit    replaceStep = "commit"
	stepSync      replaceStep = "sync"
)

// nextReplaceStep returns the first step that is due, and has not been taken.
func nextReplaceStep(f replaceFacts) replaceStep {
	ends, pending := f.To == "", f.uncommitted() > 0
	for _, rule := range []struct {
		step replaceStep
		due  bool
	}{
		{stepLeaveAll, f.Standalone && len(f.Attached) > 0},
		{stepDetachLeftovers, !f.Standalone && len(f.leftovers()) > 0},
		{stepRefuse, !ends && f.Suspended && !f.Resumable},
		{stepUnsuspend, !ends && f.Suspended},
		{stepRenumber, !ends && f.DiskGone},
		{stepAbortPartial, len(f.Partial) > 0},
		{stepUnprotect, ends},
		{stepRollBack, pending && (f.Next != f.To || !f.OnQuorums)},
		{stepInsertQuorums, !f.OnQuorums},
		{stepOutdateUnseen, !f.protected() && f.Next != "" && f.Newest == f.Generation},
		{stepOutdateLost, !f.protected() && f.Generation > 0 && f.Peer != ""},
		{stepCleanUp, f.protected() && f.Peer == f.To},
		{stepCommit, pending},
	} {
		if rule.due && !slices.Contains(f.Taken, rule.step) {
			return rule.step
		}
	}
	return stepSync
}

// protected reports whether the guest writes to the replica that its metadata name.
func (f replaceFacts) protected() bool {
	return !f.Standalone && slices.Contains(f.Attached, f.Generation)
}

// uncommitted returns the generation of a new replica that is attached, but that the metadata do not name yet; 0: there is none. Its
// host may have been told that it is in sync.
func (f replaceFacts) uncommitted() int {
	if newest := slices.Max(append([]int{0}, f.Attached...)); newest > f.Generation && f.Next != "" {
		return newest
	}
	return 0
}

// leftovers returns the attached generations that are outdated already: those that were replaced, and those that were rolled back.
func (f replaceFacts) leftovers() (all []int) {
	for _, g := range f.Attached {
		if g < f.Generation && f.protected() || g > f.Generation && f.Next == "" {
			all = append(all, g)
		}
	}
	return all
}
