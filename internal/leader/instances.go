package leader

import (
	"iter"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// reportedInstance is a libvirt domain as its host last reported it, usually the primary or a secondary of a pair (a protected
// guest with its secondaries). It points into the report, which must not be modified. The zero value is not valid: see notReported.
//
// Its methods draw on three sources: the metadata that ftagent stores in the domain's definition, the health that the host
// obtains from QEMU, and the ledger, which is the replicated cluster state.
type reportedInstance struct {
	host  *ft.HostView
	guest *ft.Guest
}

// notReported stands for a domain that no host has reported. It has no host, and a guest whose fields are all zero.
var notReported = reportedInstance{guest: &ft.Guest{}}

// noReplication and noHealth stand for the parts that a domain's report does not have.
var (
	noReplication ft.Replication
	noHealth      ft.ReplicationHealth
)

// state returns the replication state of an instance of a mirrored guest or COLO pair, according to both its metadata and the
// ledger. It does not check whether a suspension has expired.
func (s reportedInstance) state(record *pairOwnership) ft.ReplicationState {
	return ft.StateOf(ft.Ruling{Record: *record.FailoverRecord, Stale: s.staleIn(record.ownership)}, *s.guest.Pair, s.guest.Observed(s.host.Host, time.Time{}))
}

// isSuperseded reports whether the instance is a primary whose state is ft.Superseded. It costs much less than state.
func (s reportedInstance) isSuperseded(record *pairOwnership) bool {
	return isPrimary(s.guest) && s.staleIn(record.ownership)
}

// storedState returns the instance's replication state according to its metadata alone.
func (s reportedInstance) storedState() ft.ReplicationState { return s.guest.Pair.State() }

// has reports whether the mechanism of the instance's pair has the given trait.
func (s reportedInstance) has(t ft.Trait) bool { return s.guest.Pair.Mechanism.Has(t) }

// isReported reports whether a host has reported the domain, that is, whether s is not notReported.
func (s reportedInstance) isReported() bool { return s.host != nil }

// metadata returns the replication part of the instance's metadata. It returns the zero value if the domain has no metadata, or
// if hand-written metadata omit that part. The caller must not modify the result.
func (s reportedInstance) metadata() *ft.Replication {
	if metadata := s.guest.Pair; metadata != nil && metadata.Replication != nil {
		return metadata.Replication
	}
	return &noReplication
}

// health returns the replication health that the host obtained from the instance's QEMU, or the zero value if there is none.
// The caller must not modify the result.
func (s reportedInstance) health() *ft.ReplicationHealth {
	if s.guest.Health == nil {
		return &noHealth
	}
	return s.guest.Health
}

func (s reportedInstance) generation() int { return generationOf(s.guest) }

// generationOf returns the generation in an instance's metadata, a number that is higher for each new secondary of the guest.
// Zero means that no secondary was ever created.
func generationOf(g *ft.Guest) int {
	if r := g.Pair.Replication; r != nil {
		return r.Generation
	}
	return 0
}

// hostIsAlive reports whether the instance's host is alive.
func (s reportedInstance) hostIsAlive() bool { return s.host.State == ft.StateAlive }

// isStarted reports whether the instance has a process that is not waiting for an incoming migration.
func (s reportedInstance) isStarted() bool {
	return s.guest.State.Active() && s.guest.State != ft.GuestIncoming
}

// disconnectedFor returns how long a replica has been disconnected from its guest, as far as its host knows.
func (s reportedInstance) disconnectedFor() time.Duration { return s.health().DisconnectedFor }

// inSyncWith reports whether a primary says that it writes to an in-sync replica on the given host.
func (s reportedInstance) inSyncWith(host ft.HostID) bool {
	listsReplica := s.metadata().CurrentOn(host).Host != ""
	return s.storedState() == ft.Protected && listsReplica && s.health().Mode == "primary"
}

// setMembers returns the replicas that a primary's metadata list, or nil if the guest has no replica set.
func (s reportedInstance) setMembers() ft.Replicas {
	if !s.metadata().HasSet() {
		return nil
	}
	return s.metadata().Listed()
}

// listsInSet reports whether the primary's metadata list the given replica as a current member of its replica set.
func (s reportedInstance) listsInSet(replica reportedInstance) bool {
	r := s.setMembers().Current().On(replica.host.Host) // the zero value if the set has no current replica on that host
	return r.Host != "" && r.Generation == replica.generation()
}

// isMirroredOrCOLO reports whether a domain belongs to a mirrored guest or a COLO pair. All instances of such a pair are the same
// guest, with the same UUID.
func isMirroredOrCOLO(g *ft.Guest) bool { return g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO() }

func (s reportedInstance) crashed() bool { return s.guest.Stopped == ft.StopCrashed }

// likelihood ranks the domains of one guest by how likely each is to be the real guest. A running domain ranks highest, then one on
// a live host. A crashed domain ranks above one that is merely shut off, which may be an old definition.
func (s reportedInstance) likelihood() int {
	if !s.isReported() {
		return -1
	}
	return 4*oneIf(s.isStarted()) + 2*oneIf(s.hostIsAlive()) + oneIf(s.crashed() && !s.isStarted())
}

// likelierOf returns the domain with the greater weight, or a if the weights are equal.
func likelierOf(a, b reportedInstance) reportedInstance {
	if b.likelihood() > a.likelihood() {
		return b
	}
	return a
}

// findInstance returns the instance with the host and UUID of instance, or notReported if there is none.
func findInstance(all []reportedInstance, instance ft.Instance) reportedInstance {
	if i := slices.IndexFunc(all, func(s reportedInstance) bool { return s.host.Host == instance.Host && s.guest.UUID == instance.UUID }); i >= 0 {
		return all[i]
	}
	return notReported
}

// allDomains yields all domains of all hosts.
func allDomains(v *ft.View) iter.Seq[reportedInstance] {
	return func(yield func(reportedInstance) bool) {
		for i := range v.Hosts {
			for j := range v.Hosts[i].Guests {
				if !yield(reportedInstance{&v.Hosts[i], &v.Hosts[i].Guests[j]}) {
					return
				}
			}
		}
	}
}

// pairInstances returns the reported instances of a pair of any kind.
func (d *decision) pairInstances(pair string) []reportedInstance {
	return d.ownerships().instances(pair)
}

// instances returns the reported instances of a pair that belong to a mirrored guest or a COLO pair.
func (d *decision) instances(pair string) []reportedInstance {
	all := d.pairInstances(pair)
	if areAllSameGuest(all) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(s reportedInstance) bool { return !isMirroredOrCOLO(s.guest) })
}
