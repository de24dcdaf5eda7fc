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
//
// The index is immutable once it is built, because all users of a view share it.
type ownerships struct {
	ledger *ledger.Ledger
	hosts  []ft.HostView
	guests map[string]*indexedGuest // by UUID, the mirrored and COLO guests that have a reported copy
	pairs  map[string]*indexedPair  // by name, the pairs of every kind that have a reported instance
	names  []string                 // the keys of pairs, sorted
	stale  []staleCopy              // see staleCopies
}

// indexedGuest is a guest's ownership record with the domains that have its metadata.
type indexedGuest struct {
	record       ownership.Guest
	copies       []reportedInstance
	ownsPairName bool // no other guest has the failover record with the name of this guest's pair
}

// indexedPair is a pair's records with its reported instances.
type indexedPair struct {
	record    pairOwnership
	instances []reportedInstance
}

// pairOwnership combines the ledger's two records of a protected guest: the failover record, which is stored under the pair's
// name, and the ownership record, which is stored under the guest's UUID. It points into the ledger, which must not be modified.
type pairOwnership struct {
	*ft.FailoverRecord
	ownership ownership.Guest
}

// newOwnerships indexes the reported domains that have pair metadata, by UUID and by pair.
func newOwnerships(l *ledger.Ledger, hosts []ft.HostView) *ownerships {
	size := 0
	for i := range hosts {
		size += len(hosts[i].Guests) / 2 // Most guests have two domains.
	}
	c := &ownerships{ledger: l, hosts: hosts, guests: make(map[string]*indexedGuest, size), pairs: make(map[string]*indexedPair, size)}
	domains := allDomains(&ft.View{Hosts: hosts})
	for s := range domains {
		if !isCopy(s.guest) {
			continue
		}
		guest := c.guests[s.guest.UUID]
		if guest == nil {
			guest = &indexedGuest{copies: make([]reportedInstance, 0, 2)}
			c.guests[s.guest.UUID] = guest
		}
		guest.copies = append(guest.copies, s)
	}
	for s := range domains {
		if isCopy(s.guest) {
			c.addCopy(s)
		} else if metadata := s.guest.Pair; metadata != nil && !isOfNewerVersion(metadata) && metadata.Name != "" {
			c.addInstance(metadata.Name, s)
		}
	}
	slices.Sort(c.names)
	for _, name := range c.names { // The ledger's records have this order too, so each search finds them in the CPU's cache.
		pair := c.pairs[name]
		pair.record = c.findRecord(name, pair.instances)
	}
	slices.SortStableFunc(c.stale, func(a, b staleCopy) int { return cmp.Compare(a.guest.UUID, b.guest.UUID) })
	return c
}

func (c *ownerships) addInstance(name string, s reportedInstance) {
	pair := c.pairs[name]
	if pair == nil {
		pair = &indexedPair{instances: make([]reportedInstance, 0, 2)}
		c.pairs[name] = pair
		c.names = append(c.names, name)
	}
	pair.instances = append(pair.instances, s)
}

// addCopy adds a copy of a mirrored or COLO guest to its pair, and to the stale copies if it is one.
func (c *ownerships) addCopy(s reportedInstance) {
	guest := c.guests[s.guest.UUID]
	record := &guest.record
	if s == guest.copies[0] {
		*record = c.ledger.Guest(s.guest.UUID, s.guest.Pair.Name, sightings(guest.copies))
		recordedUUID := c.failoverRecord(record.Pair).UUID
		guest.ownsPairName = recordedUUID == record.UUID || recordedUUID == ""
	}
	isPaired := c.isPaired(s, guest)
	if isPaired {
		c.addInstance(record.Pair, s)
	}
	if s.staleIn(*record) || s.storedState().Outdated() {
		c.stale = append(c.stale, staleCopy{s, *record, isPaired})
	}
}

// ownerships returns the ownership index for the decision's ledger and view. It builds one unless that of the view fits.
func (d *decision) ownerships() *ownerships {
	if d.ownership != nil {
		return d.ownership
	}
	d.ownership, _ = d.view.Index.(*ownerships)
	if d.ownership == nil || !d.ownership.isFor(&d.state.Ledger, d.view.Hosts) {
		d.ownership = newOwnerships(&d.state.Ledger, d.view.Hosts)
	}
	return d.ownership
}

// isFor reports whether the index was built from these very hosts and records. A ledger never changes one of its lists in place.
func (c *ownerships) isFor(l *ledger.Ledger, hosts []ft.HostView) bool {
	own := c.ledger
	return !slices.Contains([]bool{
		isSameSlice(c.hosts, hosts), isSameSlice(own.FailoverRecords, l.FailoverRecords), isSameSlice(own.Ownership, l.Ownership),
		isSameSlice(own.Ended, l.Ended), isSameSlice(own.PassedOver, l.PassedOver), isSameSlice(own.LeftClean, l.LeftClean),
		isSameSlice(own.LeftLossless, l.LeftLossless), isSameSlice(own.LeftUnconfirmed, l.LeftUnconfirmed),
	}, false)
}

// isSameSlice reports whether two slices are the same memory.
func isSameSlice[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// record returns the records of a pair, which the caller must not modify.
func (d *decision) record(pair string) *pairOwnership { return d.ownerships().record(pair) }

// isCopy reports whether a domain has metadata that make it a copy of a mirrored or COLO guest.
func isCopy(g *ft.Guest) bool { return isMirroredOrCOLO(g) && g.Pair.Role != ft.RoleUnset }

// guest returns the ownership record of a guest. pair is the name in the guest's metadata.
func (c *ownerships) guest(uuid, pair string) ownership.Guest {
	if guest := c.guests[uuid]; guest != nil {
		return guest.record
	}
	return c.ledger.Guest(uuid, pair, sightings(nil))
}

func (c *ownerships) guestOf(s reportedInstance) ownership.Guest {
	return c.guest(s.guest.UUID, s.guest.Pair.Name)
}

// copies returns the reported domains with the metadata of a mirrored or COLO guest.
func (c *ownerships) copies(uuid string) []reportedInstance {
	if guest := c.guests[uuid]; guest != nil {
		return guest.copies
	}
	return nil
}

// instances returns the reported instances of a pair of any kind.
func (c *ownerships) instances(name string) []reportedInstance {
	if pair := c.pairs[name]; pair != nil {
		return pair.instances
	}
	return nil
}

func (c *ownerships) record(name string) *pairOwnership {
	if pair := c.pairs[name]; pair != nil {
		return &pair.record
	}
	return new(c.findRecord(name, nil))
}

// failoverRecord is Ledger.FailoverRecord without a copy of the record.
func (c *ownerships) failoverRecord(pair string) *ft.FailoverRecord {
	if i, exists := ft.FailoverRecordIndex(c.ledger.FailoverRecords, pair); exists {
		return &c.ledger.FailoverRecords[i]
	}
	return &ft.FailoverRecord{Pair: pair}
}

// findRecord returns the records of a pair. If no reported instance has the UUID that the ledger stores for the pair, the ownership
// record is that of the reported guest.
func (c *ownerships) findRecord(pair string, instances []reportedInstance) pairOwnership {
	record := pairOwnership{FailoverRecord: c.failoverRecord(pair)}
	var chosen reportedInstance
	for _, s := range instances {
		switch {
		case !isCopy(s.guest):
			return record
		case s.guest.UUID == record.UUID:
			record.ownership = c.guestOf(s)
			return record
		case !chosen.isReported() || isPrimary(s.guest):
			chosen = s
		}
	}
	switch {
	case chosen.isReported():
		record.ownership = c.guestOf(chosen)
	case record.UUID != "" && !record.Replicated:
		record.ownership = c.guest(record.UUID, pair)
	}
	return record
}

// isPaired reports whether a copy belongs to the pair of its ownership record. The copies of an unprotected guest form a pair only
// until its host has removed the metadata. A copy never joins the pair of another guest with the same name.
func (c *ownerships) isPaired(s reportedInstance, guest *indexedGuest) bool {
	record, ownsPairName := &guest.record, guest.ownsPairName
	if record.Pair == "" || isOfNewerVersion(s.guest.Pair) {
		return false
	}
	switch {
	case record.Spec.Protected && ownsPairName:
		return true
	case !record.Spec.Protected && !ownsPairName:
		return false
	case !record.Spec.Protected && c.awaitsUnreportedHost(*record, s):
		return true
	}
	return record.Takeover != nil || c.currentPrimary(*record).isReported()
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
	for _, s := range c.copies(record.UUID) {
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
	return isPrimary(s.guest) && s.metadata().CurrentOn(replica.host.Host).Generation == replica.generation()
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
