package reported

import (
	"iter"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// Instance is a libvirt domain as its host last reported it, usually the primary or a secondary of a pair (a protected
// guest with its secondaries). It points into the report, which must not be modified. The zero value is not valid: see None.
//
// Its methods draw on three sources: the metadata that ftagent stores in the domain's definition, the health that the host
// obtains from QEMU, and the ledger, which is the replicated cluster state.
type Instance struct {
	Host  *ft.HostView
	Guest *ft.Guest
}

// None stands for a domain that no host has reported. It has no host, and a guest whose fields are all zero.
var None = Instance{Guest: &ft.Guest{}}

// NoReplication and noHealth stand for the parts that a domain's report does not have.
var (
	NoReplication ft.Replication
	noHealth      ft.ReplicationHealth
)

// State returns the replication state of an instance of a mirrored guest or COLO pair, according to both its metadata and the
// ledger. It does not check whether a suspension has expired.
func (s Instance) State(record *Record) ft.ReplicationState {
	return ft.StateOf(ft.Ruling{Record: *record.FailoverRecord, Stale: s.StaleIn(record.Ownership)}, *s.Guest.Pair, s.Guest.Observed(s.Host.Host, time.Time{}))
}

// IsSuperseded reports whether the instance is a primary whose state is ft.Superseded. It costs much less than state.
func (s Instance) IsSuperseded(record *Record) bool {
	return IsPrimary(s.Guest) && s.StaleIn(record.Ownership)
}

// StoredState returns the instance's replication state according to its metadata alone.
func (s Instance) StoredState() ft.ReplicationState { return s.Guest.Pair.State() }

// Has reports whether the mechanism of the instance's pair has the given trait.
func (s Instance) Has(t ft.Trait) bool { return s.Guest.Pair.Mechanism.Has(t) }

// IsReported reports whether a host has reported the domain, that is, whether s is not None.
func (s Instance) IsReported() bool { return s.Host != nil }

// Metadata returns the replication part of the instance's metadata. It returns the zero value if the domain has no metadata, or
// if hand-written metadata omit that part. The caller must not modify the result.
func (s Instance) Metadata() *ft.Replication {
	if metadata := s.Guest.Pair; metadata != nil && metadata.Replication != nil {
		return metadata.Replication
	}
	return &NoReplication
}

// Health returns the replication health that the host obtained from the instance's QEMU, or the zero value if there is none.
// The caller must not modify the result.
func (s Instance) Health() *ft.ReplicationHealth {
	if s.Guest.Health == nil {
		return &noHealth
	}
	return s.Guest.Health
}

// Generation returns the generation in the instance's metadata. See GenerationOf.
func (s Instance) Generation() int { return GenerationOf(s.Guest) }

// GenerationOf returns the generation in an instance's metadata, a number that is higher for each new secondary of the guest.
// Zero means that no secondary was ever created.
func GenerationOf(g *ft.Guest) int {
	if r := g.Pair.Replication; r != nil {
		return r.Generation
	}
	return 0
}

// HostIsAlive reports whether the instance's host is alive.
func (s Instance) HostIsAlive() bool { return s.Host.State == ft.StateAlive }

// IsStarted reports whether the instance has a process that is not waiting for an incoming migration.
func (s Instance) IsStarted() bool {
	return s.Guest.State.Active() && s.Guest.State != ft.GuestIncoming
}

// DisconnectedFor returns how long a replica has been disconnected from its guest, as far as its host knows.
func (s Instance) DisconnectedFor() time.Duration { return s.Health().DisconnectedFor }

// InSyncWith reports whether a primary says that it writes to an in-sync replica on the given host.
func (s Instance) InSyncWith(host ft.HostID) bool {
	listsReplica := s.Metadata().CurrentOn(host).Host != ""
	return s.StoredState() == ft.Protected && listsReplica && s.Health().Mode == "primary"
}

// SetMembers returns the replicas that a primary's metadata list, or nil if the guest has no replica set.
func (s Instance) SetMembers() ft.Replicas {
	if !s.Metadata().HasSet() {
		return nil
	}
	return s.Metadata().Listed()
}

// ListsInSet reports whether the primary's metadata list the given replica as a current member of its replica set.
func (s Instance) ListsInSet(replica Instance) bool {
	r := s.SetMembers().Current().On(replica.Host.Host) // the zero value if the set has no current replica on that host
	return r.Host != "" && r.Generation == replica.Generation()
}

// IsMirroredOrCOLO reports whether a domain belongs to a mirrored guest or a COLO pair. All instances of such a pair are the same
// guest, with the same UUID.
func IsMirroredOrCOLO(g *ft.Guest) bool { return g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO() }

// Crashed reports whether the domain's host has seen it crash.
func (s Instance) Crashed() bool { return s.Guest.Stopped == ft.StopCrashed }

// Likelihood ranks the domains of one guest by how likely each is to be the real guest. A running domain ranks highest, then one on
// a live host. A crashed domain ranks above one that is merely shut off, which may be an old definition.
func (s Instance) Likelihood() int {
	if !s.IsReported() {
		return -1
	}
	return 4*leader.OneIf(s.IsStarted()) + 2*leader.OneIf(s.HostIsAlive()) + leader.OneIf(s.Crashed() && !s.IsStarted())
}

// LikelierOf returns the domain with the greater weight, or a if the weights are equal.
func LikelierOf(a, b Instance) Instance {
	if b.Likelihood() > a.Likelihood() {
		return b
	}
	return a
}

// Find returns the instance with the host and UUID of instance, or None if there is none.
func Find(all []Instance, instance ft.Instance) Instance {
	if i := slices.IndexFunc(all, func(s Instance) bool { return s.Host.Host == instance.Host && s.Guest.UUID == instance.UUID }); i >= 0 {
		return all[i]
	}
	return None
}

// AllDomains yields all domains of all hosts.
func AllDomains(v *ft.View) iter.Seq[Instance] {
	return func(yield func(Instance) bool) {
		for i := range v.Hosts {
			for j := range v.Hosts[i].Guests {
				if !yield(Instance{&v.Hosts[i], &v.Hosts[i].Guests[j]}) {
					return
				}
			}
		}
	}
}

// Restored returns the outdated replica that an instance keeps as its earlier state, or else the instance itself.
func (s Instance) Restored() Instance {
	s.Guest = new(s.Guest.Restored())
	return s
}

// IsPrimary reports whether a domain exists and has the metadata of a primary.
func IsPrimary(g *ft.Guest) bool { return g != nil && g.Pair != nil && g.Pair.Role == ft.RolePrimary }

// IsPausedPrimary reports whether a domain is a paused primary, which its agent resumes only if the cluster state allows it.
func IsPausedPrimary(g *ft.Guest) bool {
	return IsMirroredOrCOLO(g) && g.Pair.Role == ft.RolePrimary && g.State == ft.GuestPaused
}

// ActiveOn returns a host that is not dead and reports the guest as active, or an empty string. It ignores replicas, and
// domains for which except returns true.
func ActiveOn(v *ft.View, uuid string, except func(Instance) bool) ft.HostID {
	for i := range v.Hosts {
		hv := &v.Hosts[i]
		if hv.State == ft.StateDead {
			continue
		}
		g := hv.Guest(uuid)
		if g == nil || !g.State.Active() || g.IsReplica() {
			continue
		}
		if !except(Instance{hv, g}) {
			return hv.Host
		}
	}
	return ""
}

// HoldsNoData reports whether a copy is a replica that was never completed. Missing images do not prove that a copy is empty, because its
// storage may only be unmounted.
func (s Instance) HoldsNoData() bool {
	return s.Guest.IsReplica() && !s.Restored().StoredState().WasInSync()
}

// CopiesOf returns the copies of one guest that the hosts report.
func CopiesOf(v *ft.View, uuid string) (copies []Instance) {
	for i := range v.Hosts {
		if g := v.Hosts[i].Guest(uuid); g != nil && IsCopy(g) {
			copies = append(copies, Instance{&v.Hosts[i], g})
		}
	}
	return copies
}

// InstanceOf returns the name, host and UUID of a reported domain.
func InstanceOf(s Instance) *ft.Instance {
	return &ft.Instance{Domain: s.Guest.Name, Host: s.Host.Host, UUID: s.Guest.UUID}
}

// AreAllSameGuest reports whether all the instances belong to a mirrored guest or a COLO pair. Such instances have the same UUID on
// several hosts, and are told apart by host, role and generation.
func AreAllSameGuest(all []Instance) bool {
	return !slices.ContainsFunc(all, func(s Instance) bool { return !s.Guest.Pair.Mechanism.IsMirroredOrCOLO() })
}

// DomainsOf returns every reported domain with the given UUID, with or without metadata.
func DomainsOf(v *ft.View, uuid string) (domains []Instance) {
	for i := range v.Hosts {
		if g := v.Hosts[i].Guest(uuid); g != nil {
			domains = append(domains, Instance{&v.Hosts[i], g})
		}
	}
	return domains
}
