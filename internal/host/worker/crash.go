package worker

import "ftagent/internal/ft"

// ending is what a worker knows about how its guest's last process ended. libvirt forgets the reason when it restarts, so
// the worker remembers whether it was a crash.
type ending uint8

const (
	endNoCrash     ending = iota // libvirt has given a reason other than a crash, or this agent has not seen the guest run
	endNotReported               // the guest was running when libvirt last knew its state
	endCrash                     // the guest has crashed
)

// after returns what is known once libvirt has described the guest as g.
func (e ending) after(g ft.Guest) ending {
	switch {
	case g.Stopped == ft.StopCrashed:
		return endCrash
	case g.State.Active():
		return endNotReported
	case g.StopUnknown, g.Exit == ft.ExitUnobserved:
		return e
	}
	return endNoCrash
}

// Crashed records that a source other than libvirt has seen a guest crash. That matters only if libvirt exits before it can
// report the reason itself.
func (p *Pool) Crashed(uuid string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.workers[uuid]; w != nil && w.end == endNotReported {
		w.end = endCrash
	}
}

// WithCrash returns g, marked as crashed if a signal has ended it, if it has crashed and libvirt has forgotten that in a restart, or
// if the agent has terminated it after a breakdown.
func (p *Pool) WithCrash(g ft.Guest) ft.Guest {
	g = p.withSignal(g)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.of(g.UUID).withCrash(g)
}

// withSignal marks a guest that a signal has ended as crashed. The signals of a host's shutdown are no crash, because systemd
// sends them to every process that is left. The caller does not hold p.mu.
func (p *Pool) withSignal(g ft.Guest) ft.Guest {
	if g.Exit == ft.ExitBySignal && (p.ShutsDown == nil || !p.ShutsDown()) {
		g.Stopped = ft.StopCrashed
	}
	return g
}

func (w *worker) withCrash(g ft.Guest) ft.Guest {
	isInDoubt := g.StopUnknown || g.Exit != ft.ExitExplained
	if isInDoubt && w.end == endCrash {
		g.Stopped, g.StopUnknown = ft.StopCrashed, false
	}
	return w.breakdown.applyTo(g)
}
