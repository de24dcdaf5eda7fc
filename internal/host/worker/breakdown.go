package worker

import "ftagent/internal/ft"

// The agent terminates the process of a guest that has broken down (see ft.Breakdown), and the guest then counts as crashed.
// libvirt would report such a guest as destroyed, like one that an operator has stopped, so the worker corrects its descriptions.

// Termination is how far the agent has got in terminating a process that has broken down.
type Termination uint8

// The stages of a termination.
const (
	notTerminated Termination = iota
	// Terminating means that libvirt has been asked to destroy the process.
	Terminating
	// Lingering means that the process was killed and runs no code, but cannot exit, because a thread waits for a disk.
	Lingering
	// terminated means that the process has exited.
	terminated
)

// breakdown is what a worker knows about the breakdown of its guest's process. The zero value means that there is none.
type breakdown struct {
	cause       ft.Breakdown
	termination Termination
}

// SetBreakdown records why a guest's process has broken down, or with ft.BreakdownNone that it works again. It reports whether
// that is a change. The record lasts until the process exits, or until the next start if the agent has terminated the process.
func (p *Pool) SetBreakdown(uuid string, cause ft.Breakdown) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.of(uuid)
	if w.breakdown.cause == cause || w.breakdown.termination > Terminating {
		return false
	}
	w.breakdown = breakdown{cause: cause}
	w.guest.Breakdown = cause
	return true
}

// SetTermination records the progress of terminating a guest's process. It does nothing unless that process has broken down.
func (p *Pool) SetTermination(uuid string, t Termination) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := &p.of(uuid).breakdown; b.cause != ft.BreakdownNone {
		b.termination = max(b.termination, t)
	}
}

// after returns what is known once libvirt has described the guest as g.
func (b breakdown) after(g ft.Guest) breakdown {
	switch {
	case g.Pair == nil, g.Pair.Role != ft.RolePrimary:
	case !g.State.Active() && b.termination != notTerminated:
		return breakdown{cause: b.cause, termination: terminated}
	case g.State.HasProcess() && b.termination != terminated:
		return b
	}
	return breakdown{}
}

// applyTo adds the breakdown to libvirt's description of the guest.
//
// A lingering process counts as crashed, because it can neither serve clients nor write to a replica. Its pending writes may
// still reach its images, however. A guest with shared disks therefore stays active until the process has exited.
func (b breakdown) applyTo(g ft.Guest) ft.Guest {
	b = b.after(g)
	g.Breakdown = b.cause
	g.Lingers = g.Lingers || b.termination == Lingering
	if b.termination == terminated || b.termination == Lingering && !hasSharedDisks(g) {
		g.State = ft.GuestShutOff
		g.Stopped = ft.StopCrashed
		g.StopUnknown = false
	}
	return g
}

func hasSharedDisks(g ft.Guest) bool {
	return g.Pair.Replication != nil && len(g.Pair.Replication.Shared) > 0
}
