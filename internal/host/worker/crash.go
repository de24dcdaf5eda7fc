package worker

import "ftagent/internal/ft"

// ending is what a worker knows about the end of its guest's last process. libvirt forgets that when it restarts.
type ending uint8

const (
	endUnsuspicious ending = iota // libvirt has named another reason, or this agent has not seen the guest run
	endUntold                     // the guest ran when libvirt last knew
	endCrash
)

func (e ending) after(g ft.Guest) ending {
	switch {
	case g.Stopped == ft.StopCrashed:
		return endCrash
	case g.State.Active():
		return endUntold
	case g.StopUnknown:
		return e
	}
	return endUnsuspicious
}

// Crashed takes another witness's word that a guest has crashed. It counts only if libvirt ends before it can tell.
func (p *Pool) Crashed(uuid string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.workers[uuid]; w != nil && w.end == endUntold {
		w.end = endCrash
	}
}

// WithCrash adds to a guest that it has crashed, if libvirt has forgotten that in a restart.
func (p *Pool) WithCrash(g ft.Guest) ft.Guest {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of(g.UUID).withCrash(g)
}

func (w *worker) withCrash(g ft.Guest) ft.Guest {
	if g.StopUnknown && w.end == endCrash {
		g.Stopped, g.StopUnknown = ft.StopCrashed, false
	}
	return g
}
