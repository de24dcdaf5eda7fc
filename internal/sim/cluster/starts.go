package cluster

import (
	"time"

	"ftagent/internal/host/lease"
)

// A new process of a mirrored guest does not write through the relay. Its agent pauses it on libvirt's start event, until its
// replica has been attached or outdated. The simulated hosts have no hook for starts, so each virsh start is one without consent.

// atOnce is how soon after a start or resume a guest must write in order to get ahead of its agent's pause.
const atOnce = 15 * time.Millisecond

// unannounced returns the documented limit under which a process that a user started with virsh may write before its replica is
// outdated. It returns nil if no limit applies.
func (x *instance) unannounced() *limit {
	h, record := x.at, x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	isAgentsProcess := x.procs.started != x.qemu() && x.dom.Metadata() != nil
	switch required, _ := x.qemu().RequiredReplicas(); {
	case x.runsEarly() && isAgentsProcess && record.Failover.StartNote.IsOpen():
		return limitForgotten
	case x.runsEarly() && !isAgentsProcess:
		return limitEarly
	case required == 0 && x.procs.byHand == x.qemu() && x.wasGivenUp():
		return limitByHand
	case required == 0 && x.procs.started != x.qemu() && x.procs.byHand == x.qemu() && record.StartNote.IsOpen(): // the owner has resumed it
		return limitForced
	case x.procs.started != x.qemu() || required > 0:
		return nil
	case x.dom.Metadata() == nil:
		return limitNoConsent
	case x.ownersDoing() && !x.isGuest():
		return limitByHand
	case x.s.now-x.startedAt < atOnce:
		return limitNoConsent
	case h.agent == nil || h.agent.proc.Frozen() || h.frozen || x.deaf():
		return limitNoConsent
	}
	noticed := max(ableFor, h.rate.Took(x.s.now, ableFor)) // a restarted agent polls by its own clock
	if x.s.now-max(h.ableSince, h.agent.began, h.agent.proc.FrozenUntil) < noticed {
		return limitNoConsent
	}
	return nil
}

// recordStop does what libvirt's hook does when a process has ended. It is the only part of the hook that the simulated hosts have.
func (h *host) recordStop(uuid string) {
	if h.up {
		_ = h.disk.Overwrite(lease.RunRecord(uuid), nil) // most guests have no record
	}
}

// wasGivenUp reports whether the ledger places the guest on another host, as after a failed failover to this instance.
func (x *instance) wasGivenUp() bool {
	g, here := x.s.truth.ledger.Guest(x.d.g.uuid, x.d.g.protected.pair, nil), x.at.name
	if g.PrimaryHost == "" || g.PrimaryHost == here {
		return false
	}
	if g.Takeover != nil {
		return g.Takeover.To != here
	}
	return g.Superseded(here, x.metadata().Replication.Generation)
}
