package leader

import (
	"time"

	"ftagent/internal/ft"
)

// reportedHalf is a guest of a pair, on a host that reports it.
type reportedHalf struct {
	host  *ft.HostView
	guest ft.Guest
}

// state returns the state of a half of a mirrored guest or a COLO pair. It does not tell whether a suspension has expired.
func (s reportedHalf) state(w ft.ServeRecord) ft.ReplicationState {
	return ft.StateOf(w, *s.guest.Pair, s.guest.Observed(s.host.Host, time.Time{}))
}

// stored returns its state by its metadata alone.
func (s reportedHalf) stored() ft.ReplicationState { return s.guest.Pair.State() }

// has reports whether the kind of its pair has a trait.
func (s reportedHalf) has(t ft.Trait) bool { return s.guest.Pair.Mechanism.Has(t) }

// metadata returns what its metadata say about replication, which is nothing if a person wrote them.
func (s reportedHalf) metadata() ft.Replication {
	if r := s.guest.Pair.Replication; r != nil {
		return *r
	}
	return ft.Replication{}
}

func (s reportedHalf) generation() int { return generationOf(&s.guest) }

// generationOf returns the generation in the metadata of a half; 0: no secondary was ever made.
func generationOf(g *ft.Guest) int {
	if r := g.Pair.Replication; r != nil {
		return r.Generation
	}
	return 0
}

// alive reports whether its host is alive.
func (s reportedHalf) alive() bool { return s.host.State == ft.StateAlive }

// started reports whether it has a process, which is not waiting for a migration.
func (s reportedHalf) started() bool {
	return s.guest.State.Active() && s.guest.State != ft.GuestIncoming
}

// apart returns how long a replica has been disconnected from its guest, as far as its host knows.
func (s reportedHalf) apart() time.Duration {
	if s.guest.Health == nil {
		return 0
	}
	return s.guest.Health.Apart
}

// inSyncWith reports whether a primary says that it writes to a replica on a host, which is in sync.
func (s reportedHalf) inSyncWith(at ft.HostID) bool {
	h := s.guest.Health
	return s.stored() == ft.Protected && s.metadata().Peer.Host == at && h != nil && h.Mode == "primary"
}

// ofOneGuest reports whether a guest is half of a COLO or mirrored pair, whose halves are the same
// guest.
func ofOneGuest(g ft.Guest) bool { return g.Pair != nil && g.Pair.Mechanism.OneGuest() }

// halvesOf returns the halves of a COLO or mirrored pair, as reported by the hosts.
func halvesOf(v *ft.View, pair string) (all []reportedHalf) {
	for i := range v.Hosts {
		for _, g := range v.Hosts[i].Guests {
			if ofOneGuest(g) && g.Pair.Name == pair {
				all = append(all, reportedHalf{&v.Hosts[i], g})
			}
		}
	}
	return all
}

// halves is halvesOf with an index, for use on many pairs: it goes through the guests only once.
func (d *decision) halves(pair string) []reportedHalf {
	if d.halvesOf == nil {
		d.halvesOf = map[string][]reportedHalf{}
		for i := range d.view.Hosts {
			for _, g := range d.view.Hosts[i].Guests {
				if ofOneGuest(g) {
					d.halvesOf[g.Pair.Name] = append(d.halvesOf[g.Pair.Name], reportedHalf{&d.view.Hosts[i], g})
				}
			}
		}
	}
	return d.halvesOf[pair]
}

// evidence returns what is known about a pair in this Step.
func (d *decision) evidence(pair string) *evidence {
	return gather(d.now, d.state, d.view, pair, d.halves(pair))
}

// judge is Judge for a mirrored guest or a COLO pair, with the data of this Step.
func (d *decision) judge(pair string) Verdict { return d.evidence(pair).judge() }
