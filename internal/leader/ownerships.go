package leader

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
)

// ownerships combines the ownership records with the hosts' reports. The ledger (the replicated cluster state) has one such
// record for each guest. It lists the guest's copies, each with a generation that is higher for newer copies, and says which of
// them may run or take over. All other copies are "stale". Every question about a copy is answered through this index, so that
// the answers are consistent.
type ownerships struct {
	ledger *ledger.Ledger
	hosts  []ft.HostView
	copies map[string][]reportedInstance // by UUID, the domains with the metadata of a mirrored or COLO guest
	guests map[string]ownership.Guest    // by UUID, a cache of the ownership records
	pairs  map[string][]reportedInstance // by name, the instances of pairs of every kind
	stale  []staleCopy                   // see staleCopies
}

// pairOwnership combines the ledger's two records of a protected guest: the failover record, which is stored under the pair's
// name, and the ownership record, which is stored under the guest's UUID.
type pairOwnership struct {
	ft.FailoverRecord
	ownership ownership.Guest
}

// newOwnerships indexes the reported domains that have pair metadata, by UUID and by pair.
func newOwnerships(l *ledger.Ledger, hosts []ft.HostView) *ownerships {
	size := len(l.FailoverRecords)
	c := &ownerships{
		ledger: l, hosts: hosts, copies: make(map[string][]reportedInstance, size),
		guests: make(map[string]ownership.Guest, size), pairs: make(map[string][]reportedInstance, size),
	}
	domains := allDomains(&ft.View{Hosts: hosts})
	for s := range domains {
		if isCopy(s.guest) {
			c.copies[s.guest.UUID] = append(c.copies[s.guest.UUID], s)
		}
	}
	for s := range domains {
		name := c.pairOf(s)
		if name != "" {
			c.pairs[name] = append(c.pairs[name], s)
		}
		if !isCopy(s.guest) {
			continue
		}
		if record := c.guestOf(s); s.staleIn(record) || s.storedState().Outdated() {
			c.stale = append(c.stale, staleCopy{s, record, name != ""})
		}
	}
	slices.SortStableFunc(c.stale, func(a, b staleCopy) int { return cmp.Compare(a.guest.UUID, b.guest.UUID) })
	return c
}

// ownerships returns the ownership index for the decision's ledger and view, and builds it on first use.
func (d *decision) ownerships() *ownerships {
	if d.ownership == nil {
		d.ownership = newOwnerships(&d.state.Ledger, d.view.Hosts)
	}
	return d.ownership
}

func (d *decision) record(pair string) pairOwnership { return d.ownerships().record(pair) }

// isCopy reports whether a domain has metadata that make it a copy of a mirrored or COLO guest.
func isCopy(g *ft.Guest) bool { return isMirroredOrCOLO(g) && g.Pair.Role != ft.RoleUnset }

// guest returns the ownership record of a guest. pair is the name in the guest's metadata.
func (c *ownerships) guest(uuid, pair string) ownership.Guest {
	record, known := c.guests[uuid]
	if !known {
		record = c.ledger.Guest(uuid, pair, sightings(c.copies[uuid]))
		c.guests[uuid] = record
	}
	return record
}

func (c *ownerships) guestOf(s reportedInstance) ownership.Guest {
	return c.guest(s.guest.UUID, s.guest.Pair.Name)
}

// record returns the records of a pair. If no reported instance has the UUID that the ledger stores for the pair, the ownership
// record is that of the reported guest.
func (c *ownerships) record(pair string) pairOwnership {
	record := c.ledger.FailoverRecord(pair)
	var chosen *reportedInstance
	for i, s := range c.pairs[pair] {
		switch {
		case !isCopy(s.guest):
			return pairOwnership{FailoverRecord: record}
		case s.guest.UUID == record.UUID:
			return pairOwnership{record, c.guestOf(s)}
		case chosen == nil || isPrimary(s.guest):
			chosen = &c.pairs[pair][i]
		}
	}
	switch {
	case chosen != nil:
		return pairOwnership{record, c.guestOf(*chosen)}
	case record.UUID == "" || record.Replicated:
		return pairOwnership{FailoverRecord: record}
	}
	return pairOwnership{record, c.guest(record.UUID, pair)}
}

// pairOf returns the name of the pair to which a domain belongs, or an empty string. The copies of an unprotected guest form a
// pair only until its host has removed the metadata. A copy never joins the pair of another guest with the same name.
func (c *ownerships) pairOf(s reportedInstance) string {
	if metadata := s.guest.Pair; metadata == nil || isOfNewerVersion(metadata) {
		return ""
	}
	if !isCopy(s.guest) {
		return s.guest.Pair.Name
	}
	record := c.guestOf(s)
	recordedUUID := ""
	if i, exists := ft.FailoverRecordIndex(c.ledger.FailoverRecords, record.Pair); exists { // This avoids a copy of the record.
		recordedUUID = c.ledger.FailoverRecords[i].UUID
	}
	ownsPairName := recordedUUID == record.UUID || recordedUUID == ""
	switch {
	case record.Spec.Protected && ownsPairName:
	case !record.Spec.Protected && !ownsPairName:
		return ""
	case !record.Spec.Protected && c.awaitsUnreportedHost(record, s):
	case record.Takeover == nil && !c.currentPrimary(record).isReported():
		return ""
	}
	return record.Pair
}

// awaitsUnreportedHost reports whether s is a replica of a guest whose host is dead, and has never reported to this leader. That
// host may not have removed the guest's metadata yet. Like a leader that has the host's last report, this one must then offer the
// replica as a last resort, unless the guest runs on another host.
func (c *ownerships) awaitsUnreportedHost(record ownership.Guest, s reportedInstance) bool {
	if s.sourceHost() != record.PrimaryHost || s.mayHaveOwnWrites(c.ledger) {
		return false
	}
	hostIsUnreported := slices.ContainsFunc(c.hosts, func(host ft.HostView) bool {
		return host.Host == record.PrimaryHost && host.State == ft.StateDead && !host.Known
	})
	return hostIsUnreported && !c.isActiveAsOrdinaryGuest(record.UUID)
}

// isActiveAsOrdinaryGuest reports whether a host has reported the guest as active without pair metadata, for example after a
// migration that followed the end of its protection.
func (c *ownerships) isActiveAsOrdinaryGuest(uuid string) bool {
	for i := range c.hosts {
		guest := c.hosts[i].Guest(uuid)
		if guest != nil && guest.Pair == nil && guest.State.Active() {
			return true
		}
	}
	return false
}

func isOfNewerVersion(metadata *ft.PairMetadata) bool {
	return metadata.Role == ft.RoleUnset || metadata.Mechanism == ft.MechanismUnknown
}

// currentPrimary returns the guest's domain that has a primary's metadata and was not superseded by a takeover, or
// notReported.
func (c *ownerships) currentPrimary(record ownership.Guest) reportedInstance {
	primary := notReported
	for _, s := range c.copies[record.UUID] {
		if isPrimary(s.guest) && !s.staleIn(record) {
			primary = likelierOf(primary, s)
		}
	}
	return primary
}

// staleCopy is a stale copy that a host has reported.
type staleCopy struct {
	reportedInstance
	ownership ownership.Guest
	paired    bool // the copy still counts as an instance of a pair
}

// staleCopies returns all reported stale copies, ordered by UUID and host. They include replicas that have declared themselves
// outdated, which the ledger may not know yet.
func (c *ownerships) staleCopies() []staleCopy {
	return slices.Clone(c.stale)
}

// staleIn reports whether the ownership record rules this copy out: it is a superseded primary, or a replica that must not
// take over. A replica that is still being synced is not stale.
func (s reportedInstance) staleIn(record ownership.Guest) bool {
	host, generation := s.host.Host, s.generation()
	switch {
	case s.guest.UUID != record.UUID:
		return false
	case isPrimary(s.guest):
		return record.Superseded(host, generation)
	case host != record.PrimaryHost && !record.MayFeed(s.sourceHost()): // the replica gets its writes from a host that may not run the guest
		return true
	case generation == 0, record.MayTakeOver(host, generation) == nil: // generation zero comes from hand-written metadata
		return false
	}
	return s.claimsSync() || !record.Expects(host, generation)
}

// sourceHost returns the host from which a disk replica receives its writes, or an empty string for a COLO secondary.
func (s reportedInstance) sourceHost() ft.HostID {
	if !s.has(ft.DiskReplica) {
		return ""
	}
	return s.metadata().Peer.Host
}

// claimsSync reports whether a replica is in sync according to its own host, regardless of the ledger.
func (s reportedInstance) claimsSync() bool {
	state := ft.StateOf(ft.Ruling{}, *s.guest.Pair, s.guest.Observed(s.host.Host, time.Time{}))
	return state.CanTakeOver() || state == ft.ReplicaUnconfirmed
}

// sightings converts the reported copies of one guest into input for its ownership record.
func sightings(copies []reportedInstance) []ownership.Sighting {
	all := make([]ownership.Sighting, len(copies))
	for i, s := range copies {
		all[i] = ownership.Sighting{Host: s.host.Host, Role: s.guest.Pair.Role, Generation: s.generation()}
		if isPrimary(s.guest) {
			continue
		}
		peer := s.metadata().Peer.Host
		all[i].InSync = s.claimsSync()
		all[i].Discarded = s.storedState().Outdated() && !s.guest.State.Active()
		all[i].Source = s.sourceHost()
		if source := findInstance(copies, ft.Instance{Host: peer, UUID: s.guest.UUID}); source.listsAsCurrent(s) {
			all[i].NamedBy = peer
		}
	}
	return all
}

// listsAsCurrent reports whether s is a primary whose metadata list the given replica as current.
func (s reportedInstance) listsAsCurrent(replica reportedInstance) bool {
	return isPrimary(s.guest) && s.metadata().Replicas().Current().On(replica.host.Host).Generation == replica.generation()
}

// copiesOf returns the copies of one guest that the hosts report.
func copiesOf(v *ft.View, uuid string) (copies []reportedInstance) {
	for i := range v.Hosts {
		if g := v.Hosts[i].Guest(uuid); g != nil && isCopy(g) {
			copies = append(copies, reportedInstance{&v.Hosts[i], g})
		}
	}
	return copies
}

// OwnershipOf returns the ownership record of a guest, updated with the hosts' reports. pair is the name that the guest's pair
// has or is about to get.
func OwnershipOf(l *ledger.Ledger, v *ft.View, uuid, pair string) ownership.Guest {
	return l.Guest(uuid, pair, sightings(copiesOf(v, uuid)))
}
