package mirror

import (
	"slices"

	"ftagent/internal/ft"
)

// replaceFacts are the facts that determine the next step of an order: the leader's instruction to create, move or remove a
// guest's replica. An order keeps no other state, so after a crash of the agent, the relay or the guest it continues from these
// facts alone.
//
// The relay is the process that forwards the guest's writes to the replicas. Each new replica gets a higher number, its
// generation. A new replica first joins the relay and is filled, then becomes required, and is finally committed to the
// metadata.
type replaceFacts struct {
	To ft.HostID // To is the host on which the order wants a replica. It is empty if the order ends the protection.

	// These facts come from the metadata.
	Generation int       // Generation is the highest one that the guest has used. It is 0 if there never was a replica.
	Current    []int     // Current lists the generations of the replicas that the metadata name as current.
	Protected  bool      // Protected means that the guest relies on those replicas.
	Next       ft.HostID // Next is the host on which an order was creating a new replica, or empty.
	Suspended  bool      // Suspended means that an operator has suspended the mirroring.

	// These facts come from QEMU and the relay.
	Attached bool // Attached means that the relay has a record of the guest's current process.
	Replicas []joinedReplica
}

// joinedReplica is a replica that has joined the relay.
type joinedReplica struct {
	Generation int
	Host       ft.HostID
	// Required means that the relay waits for the replica, and that it receives every write to the disks that it was created
	// for.
	Required bool
	// Syncing means that its resync is running or was only interrupted, and that it has all disks.
	Syncing bool
}

// replaceStep is a step of an order. DESIGN.md describes the steps.
type replaceStep string

// The first two steps clean up, after which the order decides again. Each of the other steps ends the order.
const (
	stepOutdateUnseen replaceStep = "outdate unseen" // Mark as outdated a replica that was being created when the guest's QEMU exited.
	stepDiscard       replaceStep = "discard"        // Remove an unwanted replica.

	stepUnprotect       replaceStep = "unprotect"
	stepRefuseSuspended replaceStep = "refuse: suspended"
	stepCleanUp         replaceStep = "clean up" // The destination already has the replica: remove the previous one.
	stepCommit          replaceStep = "commit"   // Declare the filled replica in sync, and name it in the metadata.
	stepResume          replaceStep = "resume"   // Continue filling the new replica.
	stepSync            replaceStep = "sync"     // Create and fill a new replica.
)

// nextReplaceStep returns the first step of an order that is due. It is a pure function of the facts.
func nextReplaceStep(facts replaceFacts) replaceStep {
	switch {
	case facts.To == "":
		return stepUnprotect
	case facts.Suspended:
		return stepRefuseSuspended
	case facts.Next != "" && !facts.Attached:
		return stepOutdateUnseen
	case facts.find(facts.unwanted) != nil:
		return stepDiscard
	case facts.find(facts.uncommitted) != nil:
		return stepCommit
	case facts.find(facts.unfinished) != nil:
		return stepResume
	case facts.find(func(r joinedReplica) bool { return facts.protects(r) && r.Host == facts.To }) != nil:
		return stepCleanUp
	}
	return stepSync
}

// find returns the oldest replica that matches, or nil.
func (f replaceFacts) find(matches func(joinedReplica) bool) *joinedReplica {
	if i := slices.IndexFunc(f.Replicas, matches); i >= 0 {
		return &f.Replicas[i]
	}
	return nil
}

// protects reports whether the guest relies on a replica: it is required, and the metadata name it as current.
func (f replaceFacts) protects(r joinedReplica) bool {
	return f.Protected && r.Required && slices.Contains(f.Current, r.Generation)
}

// wanted reports whether a replica is the new one that the order is creating, which the metadata do not list as current yet.
func (f replaceFacts) wanted(r joinedReplica) bool {
	return r.Generation > f.Generation && r.Host == f.Next && r.Host == f.To
}

// uncommitted reports whether a replica is the new one and is already required. Its host may have been told that it is in sync.
func (f replaceFacts) uncommitted(r joinedReplica) bool { return f.wanted(r) && r.Required }

// unfinished reports whether a replica is the new one and its resync can continue.
func (f replaceFacts) unfinished(r joinedReplica) bool { return f.wanted(r) && r.Syncing }

// unwanted reports whether a replica neither protects the guest nor is a usable new one.
func (f replaceFacts) unwanted(r joinedReplica) bool {
	return !f.protects(r) && !f.uncommitted(r) && !f.unfinished(r)
}
