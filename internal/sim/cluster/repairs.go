package cluster

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/stale"
)

// A run with protected guests settles twice. The first time, some hosts are still offline, and every guest that can serve must
// do so. Then the hardware is repaired, and a missing host, a failed disk or insufficient capacity stops being an excuse.

const (
	countWaitedForRepair = "(guests that were down until the repairs)"
	countEndsProtected   = "(guests that are protected in the end)"
)

// needsRepairs reports whether the repairs are still to be done, and a host is offline or a guest is not fully protected.
func (s *Sim) needsRepairs(l *lead) bool {
	v := l.View()
	return s.shape.protects && !s.repaired && (slices.ContainsFunc(s.hosts, func(h *host) bool { return h.gone }) ||
		slices.ContainsFunc(s.guests, func(g *guest) bool { return g.protected != nil && !s.isFullyProtected(&v, g) }))
}

// isFullyProtected reports whether a guest serves and has the requested number of replicas.
func (s *Sim) isFullyProtected(v *ft.View, g *guest) bool {
	c := v.ProtectedPair(g.protected.pair)
	return s.served(g) && c != nil && c.Protection.State == ft.ProtectionProtected && len(s.protectors(g)) >= c.Protection.Wanted
}

// repair boots every lost host with its disks, uncordons all hosts and adds memory to them. If all hosts have ended up in one
// rack, they get their original labels back.
func (s *Sim) repair() {
	s.trace.add("repairs")
	for _, g := range s.guests {
		if g.protected != nil && !s.served(g) {
			s.fig.count(countWaitedForRepair)
		}
	}
	s.repaired = true
	oneRack := !slices.ContainsFunc(s.hosts, func(h *host) bool { return !h.absent && h.labelsNow() != s.hosts[0].labelsNow() })
	for _, h := range s.hosts {
		h.capacity.MemoryMiB *= 4
		if h.cordoned {
			h.cordoned, h.cordonedAt = false, s.now
		}
		if oneRack {
			h.labels = append(h.labels, labelling{s.now, h.labels[0].labels})
		}
		if h.gone {
			h.gone = false
			h.boot()
		} else if h.agent != nil {
			h.agent.kick()
		}
		s.truth.dirty(h)
	}
}

// awaitsRepair reports whether a guest has lost a host or its own disk, and these are not repaired yet.
func (s *Sim) awaitsRepair(g *guest) bool {
	return !s.repaired && (s.truth.ledger.FailoverRecord(g.protected.pair).Diskless ||
		slices.ContainsFunc(s.instances(g), func(x *instance) bool { return !x.at.up || x.pausedByDisk() }))
}

// pausedByDisk reports whether a guest is paused until its own disk is repaired, as it would be without protection.
func (x *instance) pausedByDisk() bool { return x.qemu() != nil && x.qemu().Run == "io-error" }

// revive does what docs/limits.md says about a guest whose own disk had failed, and reports whether there was something to do. A simulated
// disk works again once the guest's process has ended.
func (p *operator) revive(l *lead, g *guest) bool {
	s := p.s
	if !s.repaired {
		return false
	}
	for _, x := range s.instances(g) {
		if x.pausedByDisk() {
			s.trace.add("%s: operator destroys %s, and repairs its disk", x.at.name, g.name)
			s.others(g, x.at)
			return x.at.kvm.Destroy(context.Background(), g.uuid) == nil
		}
	}
	j := l.judge(g.protected.pair)
	last := j.Status.Outdated // the operator overrides failover.mode, but not doubts about the old host
	return j.Status.Record.Diskless && last != nil && p.request(l, j, wire.FailoverRequest{Outdated: true, Force: last.ForceReason == ""})
}

// discardUniqueCopies corresponds to ftctl discard for a stale copy that may hold unique writes, if its guest is still missing a
// replica after the repairs. It reports whether it has asked for a removal.
func (p *operator) discardUniqueCopies(l *lead) bool {
	s := p.s
	if !s.repaired {
		return false
	}
	v := l.View()
	for _, g := range s.guests {
		if g.protected == nil || !s.served(g) || s.isFullyProtected(&v, g) {
			continue
		}
		for _, unique := range v.UniqueCopies[g.uuid] {
			_, removal, err := stale.Discard(&l.a.voter.Ledger, &v, wire.DiscardRequest{UUID: g.uuid, Host: unique.Host})
			if err != nil {
				continue
			}
			s.trace.add("%s: operator discards the old copy of %s", unique.Host, g.name)
			l.a.run(context.Background(), "discard", func(ctx context.Context) {
				_ = peers{l.a}.DropSecondary(ctx, removal.At, removal.Request) // The operator tries again while the copy is listed.
			})
			return true
		}
	}
	return false
}
