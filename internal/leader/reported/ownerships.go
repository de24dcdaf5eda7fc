package reported

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader"
)

// Index combines the ownership records with the hosts' reports. The ledger (the replicated cluster state) has one such
// record for each guest. It lists the guest's copies, each with a generation that is higher for newer copies, and says which of
// them may run or take over. All other copies are "stale". Every question about a copy is answered through this index, so that
// the answers are consistent.
//
// The index is immutable once it is built, because all users of a view share it.
type Index struct {
	ledger *ledger.Ledger
	hosts  []ft.HostView
	guests map[string]*indexedGuest // by UUID, the mirrored and COLO guests that have a reported copy
	pairs  map[string]*indexedPair  // by name, the pairs of every kind that have a reported instance
	names  []string                 // the keys of pairs, sorted
	stale  []StaleCopy              // see staleCopies
}

// indexedGuest is a guest's ownership record with the domains that have its metadata.
type indexedGuest struct {
	record       ownership.Guest
	copies       []Instance
	ownsPairName bool // no other guest has the failover record with the name of this guest's pair
}

// indexedPair is a pair's records with its reported instances.
type indexedPair struct {
	record    Record
	instances []Instance
}

// NewIndex indexes the reported domains that have pair metadata, by UUID and by pair.
func NewIndex(l *ledger.Ledger, hosts []ft.HostView) *Index {
	size := 0
	for i := range hosts {
		size += len(hosts[i].Guests) / 2 // Most guests have two domains.
	}
	c := &Index{ledger: l, hosts: hosts, guests: make(map[string]*indexedGuest, size), pairs: make(map[string]*indexedPair, size)}
	domains := AllDomains(&ft.View{Hosts: hosts})
	for s := range domains {
		if !IsCopy(s.Guest) {
			continue
		}
		guest := c.guests[s.Guest.UUID]
		if guest == nil {
			guest = &indexedGuest{copies: make([]Instance, 0, 2)}
			c.guests[s.Guest.UUID] = guest
		}
		guest.copies = append(guest.copies, s)
	}
	for s := range domains {
		if IsCopy(s.Guest) {
			c.addCopy(s)
		} else if metadata := s.Guest.Pair; metadata != nil && !IsOfNewerVersion(metadata) && metadata.Name != "" {
			c.addInstance(metadata.Name, s)
		}
	}
	slices.Sort(c.names)
	for _, name := range c.names { // The ledger's records have this order too, so each search finds them in the CPU's cache.
		pair := c.pairs[name]
		pair.record = c.findRecord(name, pair.instances)
	}
	slices.SortStableFunc(c.stale, func(a, b StaleCopy) int { return cmp.Compare(a.Guest.UUID, b.Guest.UUID) })
	return c
}

func (c *Index) addInstance(name string, s Instance) {
	pair := c.pairs[name]
	if pair == nil {
		pair = &indexedPair{instances: make([]Instance, 0, 2)}
		c.pairs[name] = pair
		c.names = append(c.names, name)
	}
	pair.instances = append(pair.instances, s)
}

// addCopy adds a copy of a mirrored or COLO guest to its pair, and to the stale copies if it is one.
func (c *Index) addCopy(s Instance) {
	guest := c.guests[s.Guest.UUID]
	record := &guest.record
	if s == guest.copies[0] {
		*record = c.ledger.Guest(s.Guest.UUID, s.Guest.Pair.Name, Sightings(guest.copies))
		recordedUUID := c.FailoverRecord(record.Pair).UUID
		guest.ownsPairName = recordedUUID == record.UUID || recordedUUID == ""
	}
	isPaired := c.isPaired(s, guest)
	if isPaired {
		c.addInstance(record.Pair, s)
	}
	if s.StaleIn(*record) || s.StoredState().Outdated() {
		c.stale = append(c.stale, StaleCopy{s, *record, isPaired})
	}
}

// IsFor reports whether the index was built from these very hosts and records. A ledger never changes one of its lists in place.
func (c *Index) IsFor(l *ledger.Ledger, hosts []ft.HostView) bool {
	own := c.ledger
	return !slices.Contains([]bool{
		leader.IsSameSlice(c.hosts, hosts), leader.IsSameSlice(own.FailoverRecords, l.FailoverRecords), leader.IsSameSlice(own.Ownership, l.Ownership),
		leader.IsSameSlice(own.Ended, l.Ended), leader.IsSameSlice(own.PassedOver, l.PassedOver), leader.IsSameSlice(own.LeftClean, l.LeftClean),
		leader.IsSameSlice(own.LeftLossless, l.LeftLossless), leader.IsSameSlice(own.LeftUnconfirmed, l.LeftUnconfirmed),
	}, false)
}

// IsCopy reports whether a domain has metadata that make it a copy of a mirrored or COLO guest.
func IsCopy(g *ft.Guest) bool { return IsMirroredOrCOLO(g) && g.Pair.Role != ft.RoleUnset }

// Guest returns the ownership record of a guest. pair is the name in the guest's metadata.
func (c *Index) Guest(uuid, pair string) ownership.Guest {
	if guest := c.guests[uuid]; guest != nil {
		return guest.record
	}
	return c.ledger.Guest(uuid, pair, Sightings(nil))
}

// GuestOf returns the ownership record of the guest to which a copy belongs.
func (c *Index) GuestOf(s Instance) ownership.Guest {
	return c.Guest(s.Guest.UUID, s.Guest.Pair.Name)
}

// Copies returns the reported domains with the metadata of a mirrored or COLO guest.
func (c *Index) Copies(uuid string) []Instance {
	if guest := c.guests[uuid]; guest != nil {
		return guest.copies
	}
	return nil
}

// Instances returns the reported instances of a pair of any kind.
func (c *Index) Instances(name string) []Instance {
	if pair := c.pairs[name]; pair != nil {
		return pair.instances
	}
	return nil
}

// Record returns the records of a pair, which the caller must not modify.
func (c *Index) Record(name string) *Record {
	if pair := c.pairs[name]; pair != nil {
		return &pair.record
	}
	return new(c.findRecord(name, nil))
}

// Ledger returns the records from which the index was built.
func (c *Index) Ledger() *ledger.Ledger { return c.ledger }

// Hosts returns the hosts from which the index was built.
func (c *Index) Hosts() []ft.HostView { return c.hosts }

// PairNames returns a new, sorted list of the pairs that have a reported instance.
func (c *Index) PairNames() []string { return slices.Clone(c.names) }

// Guests yields the ownership records of the guests that have a reported copy, by UUID and in no particular order. The caller must
// not modify them.
func (c *Index) Guests() iter.Seq2[string, *ownership.Guest] {
	return func(yield func(string, *ownership.Guest) bool) {
		for uuid, guest := range c.guests {
			if !yield(uuid, &guest.record) {
				return
			}
		}
	}
}

// FailoverRecord is Ledger.FailoverRecord without a copy of the record.
func (c *Index) FailoverRecord(pair string) *ft.FailoverRecord {
	if i, exists := ft.FailoverRecordIndex(c.ledger.FailoverRecords, pair); exists {
		return &c.ledger.FailoverRecords[i]
	}
	return &ft.FailoverRecord{Pair: pair}
}

// findRecord returns the records of a pair. If no reported instance has the UUID that the ledger stores for the pair, the ownership
// record is that of the reported guest.
func (c *Index) findRecord(pair string, instances []Instance) Record {
	record := Record{FailoverRecord: c.FailoverRecord(pair)}
	var chosen Instance
	for _, s := range instances {
		switch {
		case !IsCopy(s.Guest):
			return record
		case s.Guest.UUID == record.UUID:
			record.Ownership = c.GuestOf(s)
			return record
		case !chosen.IsReported() || IsPrimary(s.Guest):
			chosen = s
		}
	}
	switch {
	case chosen.IsReported():
		record.Ownership = c.GuestOf(chosen)
	case record.UUID != "" && !record.Replicated:
		record.Ownership = c.Guest(record.UUID, pair)
	}
	return record
}

// isPaired reports whether a copy belongs to the pair of its ownership record. The copies of an unprotected guest form a pair only
// until its host has removed the metadata. A copy never joins the pair of another guest with the same name.
func (c *Index) isPaired(s Instance, guest *indexedGuest) bool {
	record, ownsPairName := &guest.record, guest.ownsPairName
	if record.Pair == "" || IsOfNewerVersion(s.Guest.Pair) {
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
	return record.Takeover != nil || c.CurrentPrimary(*record).IsReported()
}

// awaitsUnreportedHost reports whether s is a replica of a guest whose host is dead, and has never reported to this leader. That
// host may not have removed the guest's metadata yet. Like a leader that has the host's last report, this one must then offer the
// replica as a last resort, unless the guest runs on another host.
func (c *Index) awaitsUnreportedHost(record ownership.Guest, s Instance) bool {
	if s.SourceHost() != record.PrimaryHost || s.MayHaveOwnWrites(c.ledger) {
		return false
	}
	hostIsUnreported := slices.ContainsFunc(c.hosts, func(host ft.HostView) bool {
		return host.Host == record.PrimaryHost && host.State == ft.StateDead && !host.Known
	})
	return hostIsUnreported && !c.isActiveAsOrdinaryGuest(record.UUID)
}

// isActiveAsOrdinaryGuest reports whether a host has reported the guest as active without pair metadata, for example after a
// migration that followed the end of its protection.
func (c *Index) isActiveAsOrdinaryGuest(uuid string) bool {
	for i := range c.hosts {
		guest := c.hosts[i].Guest(uuid)
		if guest != nil && guest.Pair == nil && guest.State.Active() {
			return true
		}
	}
	return false
}

// IsOfNewerVersion reports whether metadata have a role or a mechanism that this version does not know.
func IsOfNewerVersion(metadata *ft.PairMetadata) bool {
	return metadata.Role == ft.RoleUnset || metadata.Mechanism == ft.MechanismUnknown
}

// CurrentPrimary returns the guest's domain that has a primary's metadata and was not superseded by a takeover, or
// None.
func (c *Index) CurrentPrimary(record ownership.Guest) Instance {
	primary := None
	for _, s := range c.Copies(record.UUID) {
		if IsPrimary(s.Guest) && !s.StaleIn(record) {
			primary = LikelierOf(primary, s)
		}
	}
	return primary
}

// StaleCopy is a stale copy that a host has reported.
type StaleCopy struct {
	Instance
	Ownership ownership.Guest
	Paired    bool // the copy still counts as an instance of a pair
}

// StaleCopies returns all reported stale copies, ordered by UUID and host. They include replicas that have declared themselves
// outdated, which the ledger may not know yet.
func (c *Index) StaleCopies() []StaleCopy {
	return slices.Clone(c.stale)
}

// StaleIn reports whether the ownership record rules this copy out: it is a superseded primary, or a replica that must not
// take over. A replica that is still being synced is not stale.
func (s Instance) StaleIn(record ownership.Guest) bool {
	host, generation := s.Host.Host, s.Generation()
	switch {
	case s.Guest.UUID != record.UUID:
		return false
	case IsPrimary(s.Guest):
		return record.Superseded(host, generation)
	case host != record.PrimaryHost && !record.MayFeed(s.SourceHost()): // the replica gets its writes from a host that may not run the guest
		return true
	case generation == 0, record.MayTakeOver(host, generation) == nil: // generation zero comes from hand-written metadata
		return false
	}
	return s.ClaimsSync() || !record.Expects(host, generation)
}

// SourceHost returns the host from which a disk replica receives its writes, or an empty string for a COLO secondary.
func (s Instance) SourceHost() ft.HostID {
	if !s.Has(ft.DiskReplica) {
		return ""
	}
	return s.Metadata().Peer.Host
}

// ClaimsSync reports whether a replica is in sync according to its own host, regardless of the ledger.
func (s Instance) ClaimsSync() bool {
	state := ft.StateOf(ft.Ruling{}, *s.Guest.Pair, s.Guest.Observed(s.Host.Host, time.Time{}))
	return state.CanTakeOver() || state == ft.ReplicaUnconfirmed
}

// Sightings converts the reported copies of one guest into input for its ownership record.
func Sightings(copies []Instance) []ownership.Sighting {
	all := make([]ownership.Sighting, len(copies))
	for i, s := range copies {
		all[i] = ownership.Sighting{Host: s.Host.Host, Role: s.Guest.Pair.Role, Generation: s.Generation()}
		if IsPrimary(s.Guest) {
			continue
		}
		peer := s.Metadata().Peer.Host
		all[i].InSync = s.ClaimsSync()
		all[i].Discarded = s.StoredState().Outdated() && !s.Guest.State.Active()
		all[i].Source = s.SourceHost()
		if source := Find(copies, ft.Instance{Host: peer, UUID: s.Guest.UUID}); source.ListsAsCurrent(s) {
			all[i].NamedBy = peer
		}
	}
	return all
}

// ListsAsCurrent reports whether s is a primary whose metadata list the given replica as current.
func (s Instance) ListsAsCurrent(replica Instance) bool {
	return IsPrimary(s.Guest) && s.Metadata().CurrentOn(replica.Host.Host).Generation == replica.Generation()
}

// OwnershipOf returns the ownership record of a guest, updated with the hosts' reports. pair is the name that the guest's pair
// has or is about to get.
func OwnershipOf(l *ledger.Ledger, v *ft.View, uuid, pair string) ownership.Guest {
	return l.Guest(uuid, pair, Sightings(CopiesOf(v, uuid)))
}
