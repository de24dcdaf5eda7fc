package view

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/planner"
)

// This file builds the view of one mirrored guest or COLO pair, as part of Build: where its instances are, how well it is
// protected, and which alarms it raises. Hosts may report stale copies, so the code must choose among the instances. A primary is
// "superseded" if another host has taken over since, and a secondary is "outdated" if it is missing writes. Each new secondary
// gets a higher generation number.
//
// An order is the leader's request to the guest's host to create, move or remove a secondary. A guest has a replica set if more
// than one replica was ever requested for it; Pair.Replicas is zero otherwise.

// pairMaker builds the view of one mirrored guest or COLO pair from its reported instances.
type pairMaker struct {
	inputs *Inputs
	hosts  []ft.HostView
	name   string
	record *reported.Record
	move   *reported.MoveInProgress // the move of a secondary that is under way, or nil
}

// build builds a pair and its protection status from its instances. It ignores superseded primaries, and secondaries that are
// outdated, still wait for their primary, or belong to an earlier generation. It also returns the pair's alarms, such as those
// about stale instances.
func (c *pairMaker) build(all []reported.Instance) (ft.Pair, ft.PairView, []ft.Alarm) {
	p, view := c.combinedSettings(all), ft.PairView{Pair: c.name, UUID: c.record.UUID}
	if len(all) > 0 {
		view.UUID = all[len(all)-1].Guest.UUID
	}
	primaries, _ := c.primaries(all)
	recordConflict(&p, findConflict(primaries, nil))
	var primary *reported.Instance
	if len(primaries) > 0 {
		primary = &primaries[0]
		view.UUID = primary.Guest.UUID
		// the primary's settings win, because an instance on a lost host may have missed a change
		if m := primary.Guest.Pair; m.Separation != ft.LevelUnset || len(m.SeparateBy) > 0 {
			p.Separation, p.SeparateBy = m.Separation, m.SeparateBy
		}
	}
	set, secondary := c.placeAll(&p, all, primary)

	view.Protection = c.checkAgainstSecondary(c.reportedProtection(p, primary, secondary), primary, secondary)
	recordUncompared(&view, primary, secondary)
	view.Protection = c.withMembers(view.Protection, set, primary)
	view.Protection.Wanted = p.Replicas
	p.Lagging = planner.Lagging(&p, &view.Protection)
	view.Protection.LibvirtSnapshots, view.Protection.SnapshotsElsewhere = libvirtSnapshotsOf(all, primary)
	view.Protection.DiskFails = hasFailingDisk(*c.record.FailoverRecord, primary)
	view.Protection.SetChanged(reported.OfflineChangesReason(c.record, all))
	if p.Off != nil {
		view.Protection.Generation = reported.Find(all, *p.Off).Generation()
	}
	view.Protection.EmptyDrives = emptyDrives(primary, secondary)
	view.Protection.Crashes = c.record.LastKnown.Crashes
	view.Protection.Start = c.record.Start
	p.Priority = c.record.Start.Priority
	view.Protection.Hosts = c.record.Hosts
	c.recordRelay(&p, &view, primary)
	c.recordSwitchover(&p, &view.Protection, primary)
	metadata := &reported.NoReplication
	if primary != nil {
		metadata = primary.Metadata()
		view.Protection.RestartAfter = metadata.DiskGiB > 0
		view.Protection.Shared = len(metadata.Shared) > 0 && metadata.Copied() == 0
	}
	// Without a secondary, a guest is due for a resync when its suspension of replication is over, or its metadata were rewritten.
	switch lastKnown := c.record.LastKnown; {
	case p.Off != nil && len(p.Secondaries) == 0:
		view.Resync = reported.Find(all, *p.Off).Metadata().Suspended != nil
	case primary == nil || len(p.Secondaries) > 0:
	case metadata.Suspended == nil:
		view.Resync = lastKnown.MetadataRecreated && lastKnown.Protected()
	case metadata.Suspended.Over(c.inputs.Now):
		view.Resync = true
	default:
		p.Suspended, view.Protection.Suspended = metadata.Suspended.String(), metadata.Suspended
	}
	if primary == nil {
		p.Defined = c.stoppedGuestName(all)
		c.explainMissing(&view, all, secondary)
	}
	awaitsResync := metadata.Suspended != nil || view.Resync
	awaitsSecondary := awaitsResync || view.LostMetadata || c.shutOffHost(all) != ""
	isUseful := func(s reported.Instance) bool {
		host := s.Host.Host
		if secondary != nil && s.Host == secondary.Host {
			return true
		}
		if s.State(c.record) == ft.ReplicaUnconfirmed && p.HasSecondaryOn(host) { // for example, while the replica's process restarts
			return true
		}
		isSetMember := view.Protection.ReplicaOn(host).Host != ""
		return p.Replicas > 0 && (isSetMember || slices.Contains(p.Formers(), host))
	}
	alarms := c.staleInstanceAlarms(c.reportedSince(view.Protection.Since, all), isUseful, awaitsSecondary)
	recordActivityLog(&p, &view.Protection, all, primary)
	alarms = append(alarms, c.recordVerification(&view, all, cmp.Or(primary, c.offPrimary(all)))...)
	return p, view, append(alarms, c.noLinkAlarms(primary)...)
}

// combinedSettings returns a pair with the combined settings from the metadata of all instances. The primary and secondaries are not
// filled in.
func (c *pairMaker) combinedSettings(all []reported.Instance) ft.Pair {
	p := ft.Pair{Name: c.name, Mechanism: c.record.Settings().Mechanism, Strict: c.inputs.COLOStrict}
	if len(all) > 0 {
		p.Mechanism = all[0].Guest.Pair.Mechanism
	}
	for _, s := range all {
		p.Separation = max(p.Separation, s.Guest.Pair.Separation)
		if len(p.SeparateBy) == 0 {
			p.SeparateBy = s.Guest.Pair.SeparateBy
		}
		p.Pinned = p.Pinned || s.Guest.Pair.Pinned
		p.Strict = p.Strict || s.Metadata().Strict
		if s.Guest.State.Active() || p.Demand == (ft.Resources{}) {
			p.Demand, p.CopyGiB = s.Guest.Demand, max(s.Guest.CopyGiB, s.Metadata().DiskGiB)
		}
	}
	return p
}

// placeAll fills in the locations of a pair's instances and old images. It returns the members of the replica set, if the guest
// has one, and the first secondary, if its host reports it.
func (c *pairMaker) placeAll(p *ft.Pair, all []reported.Instance, primary *reported.Instance) (set []member, secondary *reported.Instance) {
	if off := c.offPrimary(all); off != nil && primary == nil {
		return c.placeOff(p, all, off)
	}
	p.Replicas = c.wantedReplicas(p, primary)
	if p.Replicas == 0 {
		secondary = c.bestSecondary(all, primary)
	} else if set = c.members(all, primary); len(set) > 0 {
		secondary = set[0].instance
	}
	c.place(p, primary, secondary)
	placeSet(p, set)
	if primary == nil || reported.MissingSecondaries(p) <= 0 || !p.Mechanism.Has(ft.DiskReplica) {
		return set, secondary
	}
	if p.Replicas == 0 {
		p.Former = cmp.Or(primary.Metadata().Peer.Host, c.leftInFailover(p, primary))
	} else if hosts := c.formerHosts(p, all, primary); len(hosts) > 0 {
		p.Former, p.OtherFormers = hosts[0], append(p.OtherFormers, hosts[1:]...)
	}
	return set, secondary
}

// place fills in the locations of the primary and the secondary, either of which may be nil, and the resources that a secondary
// needs.
func (c *pairMaker) place(p *ft.Pair, primary, secondary *reported.Instance) {
	if primary != nil {
		p.Primary = reported.InstanceOf(*primary)
		p.Demand = primary.Guest.Demand
		p.SeparateBy = primary.Guest.Pair.SeparateBy
		p.CopyGiB = max(primary.Guest.CopyGiB, primary.Metadata().DiskGiB)
	}
	if p.Mechanism.Has(ft.LockStep) { // a COLO secondary also needs a cache as large as the guest's memory
		p.Demand, p.CacheMiB = p.Demand.OfSecondary(), p.Demand.MemoryMiB
	}
	if secondary != nil {
		p.Secondaries = []ft.Instance{*reported.InstanceOf(*secondary)}
	}
	switch {
	case primary == nil || p.Conflict != "", secondary == nil && p.Replicas > 0:
	case secondary == nil:
		if unreported := c.unreportedSecondary(*primary); unreported != nil {
			p.Secondaries = []ft.Instance{*unreported}
		}
	case secondary.Guest.UUID != primary.Guest.UUID:
		p.Conflict = reasons.UUIDsDiffer.With(primary.Guest.Name, primary.Host.Host, secondary.Guest.Name, secondary.Host.Host).String()
	}
}

// explainMissing sets the reason why no host reports a running primary, if the reason is known.
func (c *pairMaker) explainMissing(view *ft.PairView, all []reported.Instance, secondary *reported.Instance) {
	why := view.Protection.Why()
	if s := c.guestNeedingMetadata(all); s != nil {
		why, view.LostMetadata = lostMetadataReason(c.record, s), true
	} else if host := c.shutOffHost(all); host != "" {
		why = ft.FirstReason(ft.Verbatim(c.record.LastKnown.Crashes.Text(host)), reasons.GuestShutOffOn.With(host))
	} else if at := c.deletedOn(secondary); at != "" {
		why, view.DeletedOn = reasons.GuestUndefined.With(at), at
		if secondary.State(c.record).CanTakeOver() && !secondary.Metadata().Uncompared && !secondary.Guest.ImageMissing {
			why = reasons.UndefinedButRecoverable.With(why, nameInCommands(c.hosts, secondary.Guest), secondary.Host.Host)
		}
	} else if len(all) > 0 && (c.runsWithoutMetadata(view.UUID, secondary) || c.runsUnrecorded(all[0])) {
		why, view.LostMetadata = reasons.MetadataLost.With(c.stoppedGuestName(all)), true
	}
	view.Protection.SetReason(why)
}

// runsWithoutMetadata reports whether a guest runs without metadata, and either still has a secondary or is gone from its
// primary host.
func (c *pairMaker) runsWithoutMetadata(uuid string, secondary *reported.Instance) bool {
	primaryHost := c.host(c.record.Host)
	moved := reported.IsReporting(primaryHost) && primaryHost.Guest(uuid) == nil
	return (secondary != nil || moved) && reported.ActiveOn(&ft.View{Hosts: c.hosts}, uuid, hasMetadata) != ""
}

// runsUnrecorded reports whether the guest of the copy s runs on its own host without metadata, and the ledger has no settings
// from which to rewrite them. That can happen after the loss of the ledger.
func (c *pairMaker) runsUnrecorded(s reported.Instance) bool {
	if !c.record.Ownership.Spec.Protected || c.record.Settings().Mechanism.IsMirroredOrCOLO() {
		return false
	}
	host := reported.ActiveOn(&ft.View{Hosts: c.hosts}, s.Guest.UUID, hasMetadata)
	return host != "" && host == cmp.Or(c.record.Host, s.Metadata().Peer.Host)
}

// guestNeedingMetadata returns the pair's guest if it is to be protected and has lost its metadata, or nil.
func (c *pairMaker) guestNeedingMetadata(all []reported.Instance) *reported.Instance {
	return guestNeedingMetadata(c.inputs.Now, c.hosts, c.record, all)
}

// stoppedGuestName returns the name of a guest that is not running. It prefers the name in the guest's own definition, then that in a
// secondary's, and then the last known name.
func (c *pairMaker) stoppedGuestName(all []reported.Instance) string {
	own := slices.IndexFunc(all, func(s reported.Instance) bool { return reported.IsPrimary(s.Guest) && !s.IsSuperseded(c.record) })
	if s := c.guestNeedingMetadata(all); s != nil {
		return s.Guest.Name
	} else if len(all) > 0 {
		return all[max(own, 0)].Guest.Name
	}
	return c.record.LastKnown.Name
}

// shutOffHost returns the host that has the primary's definition but does not run it, or an empty string.
func (c *pairMaker) shutOffHost(all []reported.Instance) ft.HostID {
	for _, s := range all {
		if !reported.IsPrimary(s.Guest) || s.Guest.State.Active() {
			continue
		}
		if s.HostIsAlive() && !s.IsSuperseded(c.record) {
			return s.Host.Host
		}
	}
	return ""
}

// deletedOn returns the host of a secondary's primary if that host is reporting and does not have the guest any more. Otherwise
// it returns an empty string.
func (c *pairMaker) deletedOn(secondary *reported.Instance) ft.HostID {
	if secondary == nil || secondary.Guest.Pair.Replication == nil {
		return ""
	}
	host := secondary.Guest.Pair.Replication.Peer.Host
	i := slices.IndexFunc(c.hosts, func(h ft.HostView) bool { return h.Host == host })
	if i < 0 || !reported.IsReporting(&c.hosts[i]) || c.hosts[i].Guest(secondary.Guest.UUID) != nil {
		return ""
	}
	return host
}

func hasMetadata(s reported.Instance) bool { return s.Guest.Pair != nil }

// primaries returns the active primaries, and separately the superseded ones. If any primary is on a live host, those on
// unreachable hosts are dropped, because their reports are out of date.
func (c *pairMaker) primaries(all []reported.Instance) (primaries, superseded []reported.Instance) {
	for _, s := range all {
		switch {
		case !reported.IsPrimary(s.Guest) || !s.IsStarted():
		case s.IsSuperseded(c.record):
			superseded = append(superseded, s)
		default:
			primaries = append(primaries, s)
		}
	}
	if slices.ContainsFunc(primaries, reported.Instance.HostIsAlive) {
		primaries = slices.DeleteFunc(primaries, func(s reported.Instance) bool { return !s.HostIsAlive() })
	}
	return primaries, superseded
}

// isUsableSecondary reports whether the instance s is a secondary that protects the pair, or could do so. A replica without a process
// counts only if the primary is missing or unreachable, because a running primary is about to drop that replica.
func (c *pairMaker) isUsableSecondary(s, primary *reported.Instance) bool {
	if s.Guest.Pair.Role != ft.RoleSecondary {
		return false
	}
	switch state := s.State(c.record); {
	case state.Outdated():
		return false
	case primary != nil && s.Generation() < primary.Generation() && !primary.ListsInSet(*s):
		return false
	case state == ft.ReplicaStopped:
		return primary == nil || !primary.HostIsAlive()
	}
	return s.IsStarted()
}

// bestSecondary returns the secondary that the primary's metadata list, or else the newest usable one, or nil.
func (c *pairMaker) bestSecondary(all []reported.Instance, primary *reported.Instance) *reported.Instance {
	var best *reported.Instance
	for i := range all {
		if s := &all[i]; c.isUsableSecondary(s, primary) && (best == nil || c.compareSecondaries(s, best, primary) < 0) {
			best = s
		}
	}
	if primary == nil || best == nil {
		return best
	}
	if c.move == nil && primary.HostIsAlive() && needsOrder(primary) {
		return nil
	}
	return best
}

// needsOrder reports whether a primary stays unprotected until another order is executed, whatever remains of a secondary.
// Either it runs standalone, or its metadata do not list the replica that an order has created.
func needsOrder(s *reported.Instance) bool {
	health := s.Guest.Health
	if health == nil {
		return false
	}
	// The metadata are checked too, because after a switchover the health may still be that of the replica.
	syncUnfinished := s.Has(ft.DiskReplica) && s.StoredState() == ft.Syncing
	return health.Protection == ft.ProtectionUnprotected || health.Protection == ft.ProtectionSeeding && syncUnfinished
}

// compareSecondaries orders two secondaries: first the one that the primary's metadata list, then the newest.
func (c *pairMaker) compareSecondaries(a, b, primary *reported.Instance) int {
	isUnlisted := func(s *reported.Instance) int {
		return leader.OneIf(primary == nil || primary.Generation() != s.Generation() || primary.Metadata().Peer.Host != s.Host.Host)
	}
	return cmp.Or(cmp.Compare(isUnlisted(a), isUnlisted(b)), cmp.Compare(b.Generation(), a.Generation()), cmp.Compare(a.Host.State, b.Host.State), cmp.Compare(a.Host.Host, b.Host.Host))
}

// unreportedSecondary returns the secondary that a primary depends on although no host reports it, or nil. The secondary's host may be
// unreachable, or its report may be older than the primary's. Old or missing information must never be taken to mean that there
// is no secondary.
func (c *pairMaker) unreportedSecondary(primary reported.Instance) *ft.Instance {
	metadata, health := primary.Metadata(), primary.Guest.Health
	peerIsKnown := slices.ContainsFunc(c.hosts, func(o ft.HostView) bool { return o.Host == metadata.Peer.Host })
	dependsOnPeer := health != nil && health.Protection.State().HasReplica()
	hasDroppedPeer := primary.Has(ft.DiskReplica) && (primary.StoredState() == ft.Syncing || primary.StoredState().Standalone())
	switch {
	case !peerIsKnown || metadata.Generation == 0 || !primary.HostIsAlive():
		return nil
	case hasDroppedPeer, !dependsOnPeer && c.move == nil:
		return nil
	}
	return &ft.Instance{Domain: primary.Guest.Name, Host: metadata.Peer.Host, UUID: primary.Guest.UUID}
}

// reportedProtection returns the pair's protection status according to the primary's host. The state is unknown if no primary is seen
// or its host is not alive.
func (c *pairMaker) reportedProtection(p ft.Pair, primary, secondary *reported.Instance) (out ft.PairProtection) {
	switch {
	case primary == nil:
		out.SetReason(reasons.GuestNotFound.With(phrase.Primary(p.Mechanism)))
		if lastKnown := c.record.LastKnown; lastKnown.Stopped.Intentional() && lastKnown.Host == c.record.Host {
			out.SetReason(reasons.GuestWasStopped.With(lastKnown.Stopped, lastKnown.Host))
		}
		if secondary != nil {
			out.Generation = secondary.Generation()
		}
		return out
	case !primary.HostIsAlive():
		out.Generation = primary.Generation()
		out.SetReason(reasons.GuestHostUnreachable.With(primary.Host.Host, phrase.Primary(p.Mechanism), primary.Host.State))
		if primary.Host.Left {
			out.SetReason(reasons.GuestHostAgentStopped.With(primary.Host.Host, phrase.Primary(p.Mechanism)))
		}
		return out
	}
	out.Generation = primary.Generation()
	observed := primary.Guest.Observed(primary.Host.Host, time.Time{})
	observed.Successor = c.move != nil || secondary != nil
	out.State = ft.ProtectionOf(*c.record.FailoverRecord, *primary.Guest.Pair, observed)
	if health := primary.Guest.Health; health != nil && health.Protection != out.State { // the ledger or the metadata are newer than the reported health
		out.SetReason(ft.FirstReason(ft.Reported(health.ReasonCode, health.Reason), reasons.ReplicaOutdated.With(phrase.Secondary(p.Mechanism))))
		if primary.Has(ft.DiskReplica) && health.Mode == "secondary" { // the reported reason is from when the instance was the replica
			out.SetReason(reasons.JustTookOver.With())
		}
	} else if health != nil {
		out.SetReason(ft.Reported(health.ReasonCode, health.Reason))
		out.Since = c.inputs.Now.Add(-primary.Host.Age - health.For).Truncate(time.Second)
	} else if primary.Guest.State == ft.GuestPaused {
		out.SetReason(reasons.GuestPausedOn.With(primary.Host.Host))
	}
	if len(p.Secondaries) == 0 && (out.State == ft.ProtectionUnknown || out.State == ft.ProtectionProtected) {
		out.State = ft.ProtectionUnprotected
	}
	if len(p.Secondaries) == 0 && out.Why().IsZero() && out.State == ft.ProtectionUnprotected {
		out.SetReason(reasons.NoReplica.With(phrase.Secondary(p.Mechanism)))
	}
	return out
}

// reportedSince returns the instances whose hosts are alive, and have reported both since the given time and since the pair's last
// failover. An earlier report does not prove that an instance still exists, because a host that has just died counts as alive
// for a few seconds.
func (c *pairMaker) reportedSince(at time.Time, all []reported.Instance) []reported.Instance {
	if f := c.record.Failover; f != nil && f.Ended.After(at) && !f.Ended.After(c.inputs.Now) { // the clock of another leader may be ahead
		at = f.Ended
	}
	return slices.DeleteFunc(slices.Clone(all), func(s reported.Instance) bool { return !s.HostIsAlive() || c.inputs.Now.Add(-s.Host.Age).Before(at) })
}

// staleInstanceAlarms returns alarms for superseded primaries and for running secondaries that protect nothing. Such
// secondaries are normal, and raise no alarm, during a move or a failover, and while the pair awaits its next secondary. An
// outdated copy that a user has started raises an alarm even then, unless a move or a failover is under way.
func (c *pairMaker) staleInstanceAlarms(all []reported.Instance, isUseful func(reported.Instance) bool, awaitsSecondary bool) []ft.Alarm {
	var out []ft.Alarm
	add := func(s reported.Instance, why ft.Reason) {
		alarm := reasons.StaleCopyActive.With(s.Guest.Name, s.Host.Host, why)
		if !s.Has(ft.DiskReplica) {
			alarm = reasons.OldInstanceActive.With(s.Guest.Name, s.Host.Host, s.Guest.Pair.Role, c.name, s.Generation(), why)
		}
		out = append(out, ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.Host.Host, Pair: c.name, Text: alarm.String()})
	}
	primaries, superseded := c.primaries(all)
	for _, s := range superseded {
		if len(primaries) > 0 || !s.Has(ft.DiskReplica) {
			add(s, reasons.CopySuperseded.With(c.record.Host))
			continue
		}
		if !c.record.Ownership.Lists(s.Host.Host) {
			add(s, reasons.CopyUnlisted.With(c.record.Host))
			continue
		}
		add(s, reasons.CopyPausedUntilGuestRuns.With(c.record.Host, s.Guest.Name))
	}
	if c.move != nil || c.record.FailoverInProgress() {
		return out
	}
	for _, s := range all {
		switch {
		case s.Guest.Pair.Role != ft.RoleSecondary || !s.Guest.State.Active():
		case !s.Guest.IsReplica() && s.State(c.record).Outdated(): // it keeps the guest from starting, even if a resync could use its images
			add(s, reasons.CopyBlocksStart.With(s.Guest.Name, c.record.Host))
		case isUseful(s):
		case !awaitsSecondary && !c.record.ProtectionEnded():
			add(s, reasons.CopyProtectsNothing.With())
		}
	}
	return out
}
