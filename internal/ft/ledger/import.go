package ledger

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

// An ownership record lists a guest's copies, and says which are current (have every write), behind (may be resynced) or stale.
// A ledger whose version has just been raised may have no such records, and neither has a ledger that was lost or recovered.
// Import then infers one from the failover record and from the hosts' reports of their copies (sightings). All guesswork about a
// guest's copies is in this file.
//
// The failover record knows replicas only by generation, the serial number that each new replica gets. A generation that it has
// outdated is called spent in the ownership record: a replica with that number can never be current again.

// Guest returns the ownership record of a guest, updated with the copies that hosts have reported (seen). If the ledger stores
// no record, Guest imports one. pair is the pair name in the guest's metadata.
func (l *Ledger) Guest(uuid, pair string, seen []ownership.Sighting) ownership.Guest {
	g, stored := l.StoredGuest(uuid)
	if !stored {
		return l.Import(uuid, pair, seen)
	}
	g, _ = g.Observe(seen) // If Observe fails, it returns the stored record unchanged.
	return g
}

// Import infers the ownership record of a guest for which the ledger stores none. It does not change the ledger.
func (l *Ledger) Import(uuid, pair string, seen []ownership.Sighting) ownership.Guest {
	record, hasRecord := l.recordOf(uuid, pair)
	evidence := importer{record: record, seen: seen, ended: l.endedPairOf(uuid)}
	evidence.nameTaken = !hasRecord && (isLive(l.FailoverRecord(pair)) || l.belongsToProtectedGuest(l.FailoverRecord(pair)))
	g := ownership.Guest{UUID: uuid, Pair: record.Pair, PrimaryHost: evidence.primaryHost(), HighestGeneration: evidence.highestGeneration(), Spent: record.OutdatedSet()}
	g.Spec.Protected = evidence.wantsProtection()
	if !hasRecord {
		g.Spent.UpTo = evidence.ended.Generation
	}
	if record.FailoverInProgress() {
		g.Takeover = new(takeoverOf(*record.Failover))
	}
	// The copies on former primary hosts are stale, which is the zero State.
	for _, h := range slices.Concat(evidence.ended.FormerPrimaries, oldPrimaries(record)) {
		g = g.With(ownership.Copy{Host: h})
	}
	g = evidence.withPrimaries(g)
	g = evidence.withReplicas(g)
	g = evidence.withTarget(g)
	return evidence.withPrimaryHost(g)
}

// recordOf returns the failover record of a guest's newest pair, and whether the guest has one. A guest that was renamed may
// have records under several pair names, of which a live one is preferred.
func (l *Ledger) recordOf(uuid, pair string) (ft.FailoverRecord, bool) {
	belongsToGuest := func(record ft.FailoverRecord) bool { return record.UUID == uuid && !record.Replicated }
	best := l.FailoverRecord(pair)
	if belongsToGuest(best) && isLive(best) {
		return best, true
	}
	for _, candidate := range l.FailoverRecords {
		if belongsToGuest(candidate) && (isLive(candidate) || !belongsToGuest(best)) {
			best = candidate
		}
	}
	if !belongsToGuest(best) {
		return ft.FailoverRecord{Pair: pair}, false
	}
	return best, true
}

// isLive reports whether a failover record belongs to a mirrored or COLO guest whose protection has not ended.
func isLive(record ft.FailoverRecord) bool {
	if record.UUID == "" || record.Replicated {
		return false
	}
	return !endedForGood(record) && !record.LastKnown.ProtectionEnded()
}

// endedForGood reports whether an operator has ended the protection in a way that holds even if the guest still has its pair
// metadata.
func endedForGood(record ft.FailoverRecord) bool {
	return record.Unprotected || record.LastKnown.EndIsFinal && !record.LastKnown.Protected()
}

// importer holds the evidence from which Import infers one guest's ownership record.
type importer struct {
	record ft.FailoverRecord // record is the guest's failover record. Its UUID is empty if the ledger has none.
	ended  EndedPair         // ended describes the guest's earlier pairs. Its UUID is empty if there were none.
	seen   []ownership.Sighting
	// nameTaken is true if another guest owns the failover record of this pair name. The ledger could not have outdated a
	// replica of this guest then, so none of its replicas can be trusted.
	nameTaken bool
}

// reportFrom returns what a host has reported about the guest. If it has reported nothing, the result's Host is empty.
func (in importer) reportFrom(host ft.HostID) ownership.Sighting {
	if i := slices.IndexFunc(in.seen, func(s ownership.Sighting) bool { return s.Host == host }); i >= 0 {
		return in.seen[i]
	}
	return ownership.Sighting{}
}

// primaryHost returns the host on which the guest may run. Normally that is the host in the failover record.
//
// The exception is a switchover that completed without any leader learning of it, followed by a failover back to the recorded
// host that was given up. If the reports confirm those roles, the source of that failover is the primary host.
func (in importer) primaryHost() ft.HostID {
	record := in.record
	f := record.Failover
	if f == nil || f.End() != ft.EndFailed || f.To != record.Host {
		return record.Host
	}
	reportsRole := func(host ft.HostID, role ft.Role) bool {
		return in.reportFrom(host).Role == role && in.reportFrom(host).Generation == f.TargetGeneration()
	}
	if reportsRole(f.From, ft.RolePrimary) && reportsRole(f.To, ft.RoleSecondary) {
		return f.From
	}
	return record.Host
}

// highestGeneration returns the highest generation that is known to have been used for the guest.
func (in importer) highestGeneration() int {
	issued := max(newestGeneration(in.record), in.ended.Generation)
	// The failover of a guest with several replicas uses a new generation.
	if f := in.record.Failover; f != nil && f.ReplicaGeneration > 0 {
		issued = max(issued, f.Generation)
	}
	for _, s := range in.seen {
		issued = max(issued, s.Generation)
	}
	return issued
}

// wantsProtection infers whether the operator wants the guest to be protected. The ledger alone cannot always tell: a plan records
// the end of a protection before it is known that the end will happen, and a recovered ledger may be missing a later "ftctl
// protect". In those cases, the metadata that the hosts report decide.
func (in importer) wantsProtection() bool {
	record := in.record
	hasRecord := record.UUID != ""
	hadEarlierPair := in.ended.UUID != ""
	switch {
	case endedForGood(record):
		return false
	case record.LastKnown.ProtectionEnded():
		return slices.ContainsFunc(in.seen, in.mayHaveGuest)
	case !hasRecord && hadEarlierPair:
		return slices.ContainsFunc(in.seen, func(s ownership.Sighting) bool { return in.mayHaveGuest(s) && s.Generation > in.ended.Generation })
	case !hasRecord && len(in.seen) > 0:
		return slices.ContainsFunc(in.seen, func(s ownership.Sighting) bool { return !s.Discarded })
	}
	return true
}

// mayHaveGuest reports whether a sighting is of a primary that may be the real one, because the guest is not known to have been
// failed over away from that host.
func (in importer) mayHaveGuest(s ownership.Sighting) bool {
	record := in.record
	switch {
	case s.Role != ft.RolePrimary, record.Stale(s.Host, s.Generation):
		return false
	case s.Host == record.Host, record.Failover != nil && s.Host == record.Failover.To:
		return true
	}
	return !slices.Contains(in.ended.FormerPrimaries, s.Host)
}

// withPrimaries adds the primaries that hosts have reported. A superseded one is stale, and any other is a possible primary if
// the guest is protected.
func (in importer) withPrimaries(g ownership.Guest) ownership.Guest {
	for _, s := range in.seen {
		switch {
		case s.Role != ft.RolePrimary:
		case !in.mayHaveGuest(s):
			g = g.With(ownership.Copy{Host: s.Host, Generation: s.Generation, State: ownership.Stale})
		case g.Spec.Protected:
			g = g.With(ownership.Copy{Host: s.Host, Generation: s.Generation, State: ownership.MaybePrimary})
		}
	}
	return g
}

// withReplicas adds the replicas that hosts have reported. A replica is current only if it is in sync, has not been outdated,
// and receives its writes from a host on which the guest may really be running.
func (in importer) withReplicas(g ownership.Guest) ownership.Guest {
	for _, s := range in.seen {
		if s.Role != ft.RoleSecondary {
			continue
		}
		c := ownership.Copy{Host: s.Host, Generation: s.Generation}
		switch {
		case !g.Spec.Protected, in.nameTaken, !g.MayFeed(s.Source):
			c.State = ownership.Stale
		case g.Spent.Has(s.Generation):
			c.State = ownership.Behind
		case s.InSync:
			c.State = ownership.Current
		// The resync is still running. List the copy under the previous generation, so that it becomes current when this one
		// completes.
		default:
			c.State = ownership.Behind
			c.Generation = s.Generation - 1
		}
		g = g.With(c)
	}
	return g
}

// withTarget lists the target of a switchover that was called off as a possible primary, because the guest may have moved there
// anyway. It does not if the target's report rules that out.
func (in importer) withTarget(g ownership.Guest) ownership.Guest {
	f := in.record.Failover
	if f == nil || !f.Switch || f.End() != ft.EndVoid {
		return g
	}
	notReported := in.reportFrom(f.To).Host == "" && g.Spec.Protected && !g.Spent.Has(f.TargetGeneration())
	if notReported || g.MayTakeOver(f.To, f.TargetGeneration()) == nil {
		return g.With(ownership.Copy{Host: f.To, Generation: f.TargetGeneration(), State: ownership.MaybePrimary})
	}
	return g
}

// withPrimaryHost adds the copy on the primary host. That copy is stale if its disk has failed. It is also stale if the host
// reports it as a replica of an outdated generation: the failover record knows a replica only by its generation, so it would
// refuse those disks too.
func (in importer) withPrimaryHost(g ownership.Guest) ownership.Guest {
	if g.PrimaryHost == "" {
		return g
	}
	s := in.reportFrom(g.PrimaryHost)
	isOutdatedReplica := s.Role == ft.RoleSecondary && g.Spent.Has(s.Generation)
	state := ownership.Current
	if in.record.Diskless || isOutdatedReplica {
		state = ownership.Stale
	}
	return g.With(ownership.Copy{Host: g.PrimaryHost, State: state})
}
