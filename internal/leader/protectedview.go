package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// allOneGuest reports whether the guests of a pair are halves of a COLO or mirrored pair. They then have
// the same UUID on several hosts, and are told apart by host, role and generation.
func allOneGuest(all []reportedHalf) bool {
	return !slices.ContainsFunc(all, func(s reportedHalf) bool { return !s.guest.Pair.Mechanism.OneGuest() })
}

// generation returns the generation in a half's mark; 0: no secondary was ever made.
func (s reportedHalf) generation() int {
	if c := s.guest.Pair.Replication; c != nil {
		return c.Generation
	}
	return 0
}

func (s reportedHalf) fenced() bool { c := s.guest.Pair.Replication; return c != nil && c.Outdated }

// complete reports whether a half is a mirrored guest's replica that was declared complete, and is not fenced.
func (s reportedHalf) complete() bool {
	m := s.guest.Pair
	return m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary && m.Replication != nil && m.Replication.State == ft.ProtectionProtected && !m.Replication.Outdated
}

// atRest reports whether a half is a current replica whose process has ended, such as with its host. It has every write that
// the guest has flushed. One that was made for another primary than the ledger's is left from before a failover.
func (s reportedHalf) atRest(w ft.ServeRecord) bool {
	if s.guest.State != ft.GuestShutOff || !s.complete() || s.generation() <= w.Generation {
		return false
	}
	return w.Host == "" || w.Host == s.guest.Pair.Replication.Peer.Host
}

// apart returns how long a replica has been disconnected from its guest, as far as its host knows.
func (s reportedHalf) apart() time.Duration {
	if s.guest.Health == nil {
		return 0
	}
	return s.guest.Health.Apart
}

// inSyncWith reports whether a primary says that it writes to a complete replica on a host.
func (s reportedHalf) inSyncWith(at ft.HostID) bool {
	m, h := s.guest.Pair.Replication, s.guest.Health
	return m != nil && m.Peer.Host == at && m.State == ft.ProtectionProtected && h != nil && h.Mode == "primary"
}

// pairMaker builds a COLO pair from its halves.
type pairMaker struct {
	in     Inputs
	hosts  []ft.HostView
	name   string
	record ft.ServeRecord
	move   *transit // the order that is under way, or nil
}

// pair builds a pair from its halves. It ignores a primary that is out of date by the ledger, and a
// secondary that is fenced, still waits for its primary, or belongs to an earlier generation. It
// returns alarms for halves that were left behind.
func (c pairMaker) pair(all []reportedHalf) (ft.Pair, ft.PairView, []ft.Alarm) {
	p := ft.Pair{Name: c.name, Mechanism: c.record.Guest.Settings.Mechanism}
	if len(all) > 0 {
		p.Mechanism = all[0].guest.Pair.Mechanism
	}
	colo := ft.PairView{Pair: c.name, UUID: c.record.UUID}
	primaries, stale := c.primaries(all)
	p.Conflict, p.SplitBrain = conflict(primaries, nil)
	for _, s := range all {
		p.Separation = max(p.Separation, s.guest.Pair.Separation)
		if len(p.SeparateBy) == 0 {
			p.SeparateBy = s.guest.Pair.SeparateBy
		}
		p.Pinned = p.Pinned || s.guest.Pair.Pinned
		p.Strict = p.Strict || s.guest.Pair.Replication != nil && s.guest.Pair.Replication.Strict
		if s.guest.State.Active() || p.Demand == (ft.Resources{}) {
			p.Demand, p.CopyGiB = s.guest.Demand, s.guest.CopyGiB
			if m := s.guest.Pair.Replication; m != nil {
				p.CopyGiB = max(p.CopyGiB, m.DiskGiB)
			}
		}
		colo.UUID = s.guest.UUID
	}
	p.Strict = p.Strict || c.in.COLOStrict
	var primary *reportedHalf
	if len(primaries) > 0 {
		primary = &primaries[0]
		p.Primary, colo.UUID = halfOf(*primary), primary.guest.UUID
		p.Demand, p.SeparateBy = primary.guest.Demand, primary.guest.Pair.SeparateBy
	}
	if p.Mechanism == ft.MechanismCOLO {
		p.Demand, p.CacheMiB = p.Demand.OfSecondary(), p.Demand.MemoryMiB
	}
	secondary := c.secondary(all, primary)
	if secondary != nil {
		p.Secondary = halfOf(*secondary)
		if primary != nil && secondary.guest.UUID != primary.guest.UUID && p.Conflict == "" {
			p.Conflict = fmt.Sprintf("its halves are two guests, %s on %s and %s on %s: those of a COLO pair have one uuid; unset the pair, then ftctl protect",
				primary.guest.Name, primary.host.Host, secondary.guest.Name, secondary.host.Host)
		}
	} else if primary != nil && p.Conflict == "" {
		p.Secondary = c.named(*primary)
	}
	if primary != nil && p.Secondary == nil && p.Mechanism == ft.MechanismMirror && primary.guest.Pair.Replication != nil {
		p.Former = primary.guest.Pair.Replication.Peer.Host
	}
	colo.Protection = c.checked(c.protection(p, primary, secondary), primary, secondary)
	if primary != nil && primary.guest.Pair.Replication != nil {
		m := primary.guest.Pair.Replication
		colo.Protection.RestartAfter, colo.Protection.Shared = m.DiskGiB > 0, len(m.Shared) > 0 && m.Copied() == 0
	}
	note := c.record.Guest
	colo.Resync = note.Restored && note.Protected() && primary != nil && p.Secondary == nil
	colo.Protection.RestorePoints, colo.Protection.Left = restorePoints(all, primary)
	colo.Protection.EmptyDrives = emptyDrives(primary, secondary)
	if s := suspension(primary); s != nil && p.Secondary == nil {
		if colo.Resync = s.Over(c.in.Now); !colo.Resync {
			p.Suspended, colo.Protection.Suspended = s.String(), s
		}
	}
	if s := c.lostMetadata(all); s != nil {
		colo.Protection.Reason, colo.LostMetadata = lostMetadataReason(s), true
	} else if at := c.shutOff(all); primary == nil && at != "" {
		colo.Protection.Reason = fmt.Sprintf("its guest is shut off on %s", at)
	} else if at := c.deletedOn(secondary); primary == nil && at != "" {
		colo.Protection.Reason, colo.DeletedOn = fmt.Sprintf("its guest was deleted on %s", at), at
		if h := secondary.guest.Health; h != nil && h.Mode == "secondary" || secondary.atRest(c.record) { // it is complete
			colo.Protection.Reason += fmt.Sprintf(": ftctl failover %s --force starts it from its copy on %s", c.name, secondary.host.Host)
		}
	} else if primary == nil && secondary != nil && activeOn(&ft.View{Hosts: c.hosts}, secondary.guest.UUID, hasMetadata) != "" {
		colo.Protection.Reason, colo.LostMetadata = "its guest has lost ftagent's metadata: ftctl protect "+c.name+" writes them again", true
	}
	alarms := c.leftOver(stale, all, secondary, suspension(primary) != nil || colo.Resync || colo.LostMetadata)
	return p, colo, append(alarms, c.noLink(primary, secondary)...)
}

// lostMetadata returns the pair's guest if it is to be protected and has lost its metadata, or nil.
func (c pairMaker) lostMetadata(all []reportedHalf) *reportedHalf {
	if !c.record.Guest.Protected() {
		return nil
	}
	return withoutMetadata(c.hosts, c.record, all)
}

// suspension returns that of a guest's mirroring, or nil.
func suspension(primary *reportedHalf) *ft.Suspension {
	if primary == nil || primary.guest.Pair.Replication == nil {
		return nil
	}
	return primary.guest.Pair.Replication.Suspended
}

// shutOff returns the host that has the primary's definition but does not run it, or "".
func (c pairMaker) shutOff(all []reportedHalf) ft.HostID {
	for _, s := range all {
		if s.guest.Pair.Role == ft.RolePrimary && !s.guest.State.Active() && s.host.State == ft.StateAlive && !c.record.Stale(s.host.Host, s.generation()) {
			return s.host.Host
		}
	}
	return ""
}

// deletedOn returns the host of a secondary's primary if it is alive and does not have the guest any more, or "".
func (c pairMaker) deletedOn(secondary *reportedHalf) ft.HostID {
	if secondary == nil || secondary.guest.Pair.Replication == nil {
		return ""
	}
	at := secondary.guest.Pair.Replication.Peer.Host
	i := slices.IndexFunc(c.hosts, func(h ft.HostView) bool { return h.Host == at })
	if i < 0 || !tells(&c.hosts[i]) || c.hosts[i].Guest(secondary.guest.UUID) != nil {
		return ""
	}
	return at
}

// ended reports whether the pair no longer exists. Then only obsolete secondaries are left, and either the ledger has no
// record of the pair and none of them runs, or their guest is an ordinary one. A host that was lost when the pair ended
// keeps such a secondary until it is back.
func (c pairMaker) ended(all []reportedHalf) bool {
	if c.lostMetadata(all) != nil {
		return false
	}
	over, runs := true, false
	for _, s := range all {
		active := s.guest.State.Active()
		obsolete := s.fenced() || c.record.Count > 0 && s.generation() <= c.record.Generation
		over = over && s.guest.Pair.Role == ft.RoleSecondary && obsolete
		runs = runs || active
	}
	return over && (c.record.Count == 0 && !runs || !c.record.Guest.Protected() && c.ordinary(all[0].guest.UUID))
}

func hasMetadata(s reportedHalf) bool { return s.guest.Pair != nil }

// ordinary reports whether a host that is alive has the guest itself, in no pair.
func (c pairMaker) ordinary(uuid string) bool {
	return slices.ContainsFunc(c.hosts, func(h ft.HostView) bool {
		g := h.Guest(uuid)
		return h.State == ft.StateAlive && g != nil && g.Pair == nil
	})
}

// primaries returns the active primaries, and separately those that are out of date by the ledger. A
// primary on an alive host hides the last known one on a host that is not alive.
func (c pairMaker) primaries(all []reportedHalf) (primaries, stale []reportedHalf) {
	for _, s := range all {
		if s.guest.Pair.Role != ft.RolePrimary || !s.guest.State.Active() || s.guest.State == ft.GuestIncoming {
			continue
		}
		if c.record.UUID == s.guest.UUID && c.record.Stale(s.host.Host, s.generation()) {
			stale = append(stale, s)
			continue
		}
		primaries = append(primaries, s)
	}
	alive := func(s reportedHalf) bool { return s.host.State == ft.StateAlive }
	if slices.ContainsFunc(primaries, alive) {
		primaries = slices.DeleteFunc(primaries, func(s reportedHalf) bool { return !alive(s) })
	}
	return primaries, stale
}

// secondary returns the secondary that the primary names, or else the newest one. It returns nil if no
// secondary protects the pair or could do so.
func (c pairMaker) secondary(all []reportedHalf, primary *reportedHalf) *reportedHalf {
	var best *reportedHalf
	down := primary == nil || primary.host.State != ft.StateAlive // else the guest leaves a replica that has no process
	for i := range all {
		s := &all[i]
		there := s.guest.State.Active() || down && s.atRest(c.record)
		if s.guest.Pair.Role != ft.RoleSecondary || !there || s.guest.State == ft.GuestIncoming || s.fenced() ||
			s.generation() <= c.record.Generation && s.generation() > 0 {
			continue
		}
		if primary != nil && s.generation() < primary.generation() {
			continue // left behind
		}
		if best == nil || c.before(s, best, primary) < 0 {
			best = s
		}
	}
	if primary == nil || best == nil || c.move != nil || primary.host.State != ft.StateAlive {
		return best
	}
	// The primary reports that it runs alone, so whatever is left of its secondary does not count.
	if h := primary.guest.Health; h != nil && h.Protection == ft.ProtectionUnprotected {
		return nil
	}
	return best
}

// before orders two secondaries: first the one that the primary names, then the newest.
func (c pairMaker) before(a, b, primary *reportedHalf) int {
	named := func(s *reportedHalf) int {
		m := (*ft.Replication)(nil)
		if primary != nil {
			m = primary.guest.Pair.Replication
		}
		return one(m == nil || m.Generation != s.generation() || m.Peer.Host != s.host.Host)
	}
	return cmp.Or(cmp.Compare(named(a), named(b)), cmp.Compare(b.generation(), a.generation()), cmp.Compare(a.host.State, b.host.State), cmp.Compare(a.host.Host, b.host.Host))
}

// named returns the secondary that a primary in COLO names although no host reports it. Its host may
// be silent, or may have reported earlier than the primary. Old or missing information never means
// that there is none.
func (c pairMaker) named(primary reportedHalf) *ft.Half {
	m, h := primary.guest.Pair.Replication, primary.guest.Health
	if m == nil || m.Peer.Host == "" || m.Generation == 0 || primary.host.State != ft.StateAlive {
		return nil
	}
	inCOLO := h != nil && (h.Protection == ft.ProtectionProtected || h.Protection == ft.ProtectionMoving || h.Protection == ft.ProtectionDegraded)
	known := slices.ContainsFunc(c.hosts, func(o ft.HostView) bool { return o.Host == m.Peer.Host })
	resyncs := primary.guest.Pair.Mechanism == ft.MechanismMirror && (m.State == ft.ProtectionSeeding || m.State == ft.ProtectionUnprotected)
	if !inCOLO && c.move == nil || !known || resyncs {
		return nil
	}
	return &ft.Half{Domain: primary.guest.Name, Host: m.Peer.Host, UUID: primary.guest.UUID}
}

// protection returns what the primary's host reports, as long as that host is heard.
func (c pairMaker) protection(p ft.Pair, primary, secondary *reportedHalf) (out ft.PairProtection) {
	switch {
	case primary == nil:
		out.Reason = "its primary is seen on no host"
		if n := c.record.Guest; n.Stopped.Wanted() && n.Host == c.record.Host {
			out.Reason = fmt.Sprintf("its guest was %s on %s", n.Stopped, n.Host)
		}
		if secondary != nil {
			out.Generation = secondary.generation()
		}
		return out
	case primary.host.State != ft.StateAlive:
		out.Generation = primary.generation()
		out.Reason = fmt.Sprintf("%s, where its primary runs, is %v", primary.host.Host, primary.host.State)
		return out
	}
	out.Generation = primary.generation()
	h, m := primary.guest.Health, primary.guest.Pair.Replication
	switch {
	case primary.guest.State == ft.GuestPaused && h == nil:
		out.State, out.Reason = ft.ProtectionUnprotected, fmt.Sprintf("its guest is paused on %s", primary.host.Host)
	case h != nil:
		out.State, out.Reason = h.Protection, h.Reason
		out.Since = c.in.Now.Add(-primary.host.Age - h.For).Truncate(time.Second)
	case m != nil:
		out.State = m.State
	}
	if p.Secondary == nil && (out.State == ft.ProtectionUnknown || out.State == ft.ProtectionProtected) {
		out.State = ft.ProtectionUnprotected
	}
	if p.Secondary == nil && out.Reason == "" && out.State == ft.ProtectionUnprotected {
		out.Reason = "it has no secondary"
	}
	return out
}

// leftOver returns alarms for halves that are out of date. During a move, and while the pair waits for its next
// secondary, some are normal.
func (c pairMaker) leftOver(stale, all []reportedHalf, secondary *reportedHalf, waits bool) []ft.Alarm {
	var out []ft.Alarm
	add := func(s reportedHalf, why string) {
		out = append(out, ft.Alarm{
			Code: ft.AlarmLeftover, Host: s.host.Host, Pair: c.name,
			Text: fmt.Sprintf("%s on %s is an old %v of %s (generation %d): %s", s.guest.Name, s.host.Host, s.guest.Pair.Role, c.name, s.generation(), why),
		})
	}
	for _, s := range stale {
		add(s, fmt.Sprintf("%s serves it since; its agent stops it", c.record.Host))
	}
	if c.move != nil || c.record.Failing() || waits {
		return out
	}
	for _, s := range all {
		if s.guest.Pair.Role == ft.RoleSecondary && s.guest.State.Active() && (secondary == nil || s.host != secondary.host) {
			add(s, "it protects nothing, and is removed when a secondary is made there")
		}
	}
	return out
}
