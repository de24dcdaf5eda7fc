package gossip

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// deadHostRetention is how long a dead host is remembered. Its last known data is shown until then.
const deadHostRetention = 24 * time.Hour

// ReceivedAvailability is a host's availability and when this host received it.
type ReceivedAvailability struct {
	ft.Availability
	// At is the local time of arrival, minus the age that the sender reported.
	At time.Time
}

// state is the data that hosts exchange: each host's newest availability (its free resources), each host's newest goodbye, and
// the leadership with the highest term. An agent sends a goodbye when it stops normally, and an epoch numbers its starts.
// Merging is commutative, associative and idempotent, so the order of messages and duplicates do not matter.
type state struct {
	availabilities map[ft.HostID]ReceivedAvailability
	goodbyes       map[ft.HostID]uint64 // goodbyes has, for each host, the latest epoch in which its agent stopped normally.
	leadership     ft.Leadership
	cluster        ft.ClusterID // cluster is the leader's cluster.
}

func newState() state {
	return state{availabilities: map[ft.HostID]ReceivedAvailability{}, goodbyes: map[ft.HostID]uint64{}}
}

// mergeAvailability stores an availability if it is newer than the known one, and reports whether it was. A new host is ignored
// if hostsMax has been reached.
func (s *state) mergeAvailability(a ft.Availability, at time.Time) bool {
	old, known := s.availabilities[a.Host]
	if known && !a.ReportVersion.Newer(old.ReportVersion) {
		return false
	}
	if !known && len(s.availabilities) >= hostsMax {
		return false
	}
	s.availabilities[a.Host] = ReceivedAvailability{a, at}
	return true
}

// mergeGoodbye stores a goodbye if it is newer than the known one, and reports whether it was. A new host is ignored if
// hostsMax has been reached.
func (s *state) mergeGoodbye(host ft.HostID, epoch uint64) bool {
	old, known := s.goodbyes[host]
	if known && epoch <= old {
		return false
	}
	if !known && len(s.goodbyes) >= hostsMax {
		return false
	}
	s.goodbyes[host] = epoch
	return true
}

// mergeLeadership stores a leadership with the leader's cluster if it supersedes the known one, and reports whether it did.
func (s *state) mergeLeadership(l ft.Leadership, cluster ft.ClusterID) bool {
	if !supersedes(l, s.leadership) {
		return false
	}
	s.leadership = l
	s.cluster = cluster
	return true
}

// supersedes reports whether l replaces old. It does if it has a higher term, or names a leader for a term that had none. Raft has
// at most one leader per term. If there ever were two, all hosts would choose the one whose name sorts first.
func supersedes(l, old ft.Leadership) bool {
	if l.Term != old.Term {
		return l.Term > old.Term
	}
	return l.Leader != "" && (old.Leader == "" || l.Leader < old.Leader)
}

func (s *state) wireLeadership() wireLeadership {
	return wireLeadership{s.leadership.Leader, s.leadership.Term, s.cluster}
}

// sorted returns the availabilities sorted by host name.
func (s *state) sorted() []ReceivedAvailability {
	return slices.SortedFunc(maps.Values(s.availabilities), func(a, b ReceivedAvailability) int { return cmp.Compare(a.Host, b.Host) })
}

// wire returns the state for a push/pull, in which two hosts exchange all their data. It omits the availability of skipHost,
// which may be empty.
func (s *state) wire(now time.Time, skipHost ft.HostID) wireState {
	w := wireState{Leadership: s.wireLeadership()}
	for _, h := range s.sorted() {
		if h.Host != skipHost {
			w.Availabilities = append(w.Availabilities, toWire(h.Availability, now.Sub(h.At)))
		}
	}
	for _, host := range slices.Sorted(maps.Keys(s.goodbyes)) {
		w.Goodbyes = append(w.Goodbyes, wireGoodbye{host, s.goodbyes[host]})
	}
	return w
}

// forget deletes data older than deadHostRetention about hosts that are not members.
func (s *state) forget(now time.Time, isMember func(ft.HostID) bool) {
	maps.DeleteFunc(s.availabilities, func(h ft.HostID, v ReceivedAvailability) bool {
		return !isMember(h) && now.Sub(v.At) > deadHostRetention
	})
	maps.DeleteFunc(s.goodbyes, func(h ft.HostID, _ uint64) bool {
		_, known := s.availabilities[h]
		return !known && !isMember(h)
	})
}
