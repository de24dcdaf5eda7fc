package protocol

import (
	"errors"
	"fmt"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

const scenarioHosts = 3

var hostNames = [scenarioHosts]ft.HostID{"a", "b", "c"}

// plain is the role of a guest without metadata, which its owner starts without asking anybody.
const plain = primary + 1

// metadata are what a host stores about its copy, and reports.
type metadata struct {
	role       role
	generation uint8
	source     int8                 // the host from which a replica has its writes
	replicas   [scenarioHosts]uint8 // the generation on each host for which the guest's writes wait
}

type machine struct {
	metadata
	running  bool
	lacks    bool     // an acknowledged write
	reported metadata // the newest report that the leader has, which may be of any age
	ordered  bool     // the leader has ordered a replica on this host
}

// budget limits how often the steps happen that use up generations.
type budget struct{ resyncs, takeovers, requests uint8 }

// guestScenario is the state of a guest on three hosts. The hosts are a model, and the ownership record is the product's.
type guestScenario struct {
	hosts  [scenarioHosts]machine
	left   budget
	record ownership.Guest
	fault  error // a transition has found one of its own invariants broken

	sets   bool                                                // the guest may have two replicas, and its takeovers need a commit
	tamper func(before, after ownership.Guest) ownership.Guest // breaks the transitions on purpose; nil: nothing does
}

// newGuestScenario returns a guest that runs on the first host, with some replicas in sync.
func newGuestScenario(replicas uint8, left budget) guestScenario {
	l := guestScenario{left: left, sets: replicas > 1}
	l.record = ownership.Guest{Spec: ownership.Spec{Protected: true}, PrimaryHost: "a"}.With(ownership.Copy{Host: "a", State: ownership.Current})
	l.hosts[0].metadata, l.hosts[0].running = metadata{role: primary, generation: replicas}, true
	for r := uint8(1); r <= replicas; r++ {
		l.hosts[r].metadata, l.hosts[0].replicas[r] = metadata{role: inSync, generation: r}, r
		l.record = l.record.With(ownership.Copy{Host: hostNames[r], Generation: int(r), State: ownership.Current})
	}
	for h := range l.hosts {
		l.hosts[h].reported = l.hosts[h].metadata
	}
	return l
}

// commits stores the result of a transition, and reports whether the record has allowed it.
func (l *guestScenario) commits(next ownership.Guest, err error) bool {
	if errors.Is(err, ownership.ErrInvariant) {
		l.fault = err
	}
	if l.tamper != nil {
		next = l.tamper(l.record, next)
	}
	l.record = next
	return err == nil
}

func (l *guestScenario) feeds(p, r int8) bool {
	replica := l.hosts[r]
	return replica.role == inSync && replica.source == p && replica.generation == l.hosts[p].replicas[r]
}

func (l *guestScenario) canWrite(p int8) bool {
	for r, generation := range l.hosts[p].replicas {
		if generation != 0 && !l.feeds(p, int8(r)) {
			return false
		}
	}
	return l.hosts[p].running
}

// write follows each step, because a guest that writes whenever it can is the worst case.
func (l *guestScenario) write() {
	for p := range int8(scenarioHosts) {
		for r := range int8(scenarioHosts) {
			if l.canWrite(p) && r != p && !l.feeds(p, r) {
				l.hosts[r].lacks = true
			}
		}
	}
}

// observe follows each step, too, as the leader takes the reports into the record before it decides anything.
func (l *guestScenario) observe() {
	all := make([]ownership.Sighting, 0, scenarioHosts)
	for h, host := range l.hosts {
		r := host.reported
		s := ownership.Sighting{Host: hostNames[h], Generation: int(r.generation)}
		switch r.role {
		case plain:
			continue
		case empty:
			if host.ordered || !l.record.Lists(s.Host) {
				continue
			}
		case primary:
			s.Role = ft.RolePrimary
		default:
			s.Role, s.Source, s.InSync = ft.RoleSecondary, hostNames[r.source], r.role != syncing
			if l.hosts[r.source].reported.replicas[h] == r.generation {
				s.NamedBy = s.Source
			}
		}
		all = append(all, s)
	}
	l.commits(l.record.Observe(all))
}

var (
	errStaleWrites  = errors.New("the guest writes to stale disks")
	errStaleOffered = errors.New("a stale replica may take over")
	errNoneCurrent  = errors.New("no copy with all writes counts as current")
)

// checkGuestScenario compares the record with the true content of the disks. Two guests that write make each other's disks stale.
func checkGuestScenario(_, l *guestScenario) error {
	whole := false
	for h, host := range l.hosts {
		name := hostNames[h]
		if !host.lacks {
			whole = whole || l.record.On(name).IsCurrent()
			continue
		}
		if l.canWrite(int8(h)) {
			return fmt.Errorf("%w on %s", errStaleWrites, name)
		}
		if host.role == inSync && l.record.Takeover == nil && l.record.MayTakeOver(name, int(host.generation)) == nil {
			return fmt.Errorf("%w on %s", errStaleOffered, name)
		}
	}
	if !whole {
		return errNoneCurrent
	}
	return l.fault
}

// guestScenarioKey is a guestScenario in a form that can be compared.
type guestScenarioKey struct {
	hosts  [scenarioHosts]machine
	left   budget
	record string
}

func (l *guestScenario) key() guestScenarioKey {
	return guestScenarioKey{l.hosts, l.left, recordKey(l.record)}
}

// recordKey is short and fast, because it is made for each step. It relies on hosts with names of one letter.
func recordKey(g ownership.Guest) string {
	bit := func(is bool) byte {
		if is {
			return 1
		}
		return 0
	}
	key := append(make([]byte, 0, 64), g.PrimaryHost...)
	key = append(key, bit(g.Spec.Protected), bit(g.Takeover != nil), byte(g.HighestGeneration), byte(g.Spent.UpTo), byte(len(g.Copies)))
	for _, c := range g.Copies {
		key = append(key, c.Host[0], byte(c.Generation), byte(c.State))
	}
	if t := g.Takeover; t != nil {
		key = append(key, t.From[0], t.To[0], byte(t.Replica), byte(t.Generation), bit(t.Live), bit(t.Committed))
	}
	for _, kept := range g.Spent.Keep {
		key = append(key, byte(kept))
	}
	return string(key)
}

func TestTheRecordMatchesTheDisks(t *testing.T) {
	tier.Check(t)
	for name, first := range map[string]guestScenario{
		"one replica, two takeovers":         newGuestScenario(1, budget{resyncs: 1, takeovers: 2}),
		"one replica, protected again":       newGuestScenario(1, budget{resyncs: 2, requests: 2}),
		"one replica, moved and unprotected": newGuestScenario(1, budget{resyncs: 1, takeovers: 1, requests: 2}),
		"two replicas, two takeovers":        newGuestScenario(2, budget{takeovers: 2}),
		"two replicas, one rejoins":          newGuestScenario(2, budget{resyncs: 1, takeovers: 1}),
		"two replicas, protected again":      newGuestScenario(2, budget{takeovers: 1, requests: 2}),
	} {
		t.Run(name, func(t *testing.T) {
			states, err := explore(first, guestScenarioActions(), (*guestScenario).key, checkGuestScenario)
			if t.Logf("%d states", states); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestABrokenRecordIsFound(t *testing.T) {
	for _, tt := range []struct {
		name   string
		want   error
		tamper func(before, after ownership.Guest) ownership.Guest
	}{
		{"unprotect forgets the copies", errStaleWrites, func(_, after ownership.Guest) ownership.Guest {
			if !after.Spec.Protected {
				after.Copies = []ownership.Copy{after.On(after.PrimaryHost)}
			}
			return after
		}},
		{"no generation is spent", errStaleOffered, func(before, after ownership.Guest) ownership.Guest {
			after.Spent = before.Spent
			return after
		}},
		{"a takeover that is given up outdates the home", errNoneCurrent, func(before, after ownership.Guest) ownership.Guest {
			if t := before.Takeover; t != nil && !after.On(t.To).IsCurrent() {
				return after.With(ownership.Copy{Host: after.PrimaryHost})
			}
			return after
		}},
	} {
		first := newGuestScenario(1, budget{takeovers: 1, requests: 1})
		first.tamper = tt.tamper
		if _, err := explore(first, guestScenarioActions(), (*guestScenario).key, checkGuestScenario); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
		}
	}
}
