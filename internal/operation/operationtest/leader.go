// Package operationtest has a fake leader for the tests of goals, and a test that disturbs a goal at each moment of its run.
package operationtest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
	"ftagent/internal/operation/engine"
)

// ReportDelay is how long the status lags behind the cluster. WorkTime is how long a copy or a switchover takes.
const (
	ReportDelay = 300 * time.Millisecond
	WorkTime    = 4 * time.Second
)

// Leader is a small cluster in virtual time, on which the real engine runs operations. A request that it does not implement panics.
//
// The zero value only stores tasks. agenttest.Agent embeds it as Fake, answers the requests itself, and calls NewEngine.
type Leader struct {
	operation.Cluster
	// Mutex guards all fields. The methods that implement no interface expect it to be held.
	sync.Mutex
	Hosts  []overview.HostStatus
	Guests []*Guest
	// Changes has everything that has changed, oldest first.
	Changes []Event
	// Describe, if not nil, adds what the model of a family of goals has to a status.
	Describe func(*overview.Status)

	reported overview.Status
	working  int // working counts the work that has begun and not ended.
	plans    plans
	term     ft.Term
	tasks    []ledger.Task
	watchers map[chan struct{}]bool
	onEvent  func()
	serving  *serving
	engine   *engine.Service
	outer    operation.Cluster // outer is the leader itself, or the fake that embeds it.
	// abortSwitchover has an entry for each guest whose switchover can still be cancelled.
	abortSwitchover map[string]func()
}

// Fake lets a type embed a Leader without hiding the request of that name.
type Fake = Leader

// Guest is a guest of the fake cluster. Its pair and its UUID have its name.
type Guest struct {
	Name        string
	Host        ft.HostID
	State       overview.Service
	IsProtected bool
	Replicas    []ft.HostID
	DiskBytes   uint64
	Record      ft.FailoverRecord

	isGrowing bool
}

// Ref identifies the guest in a goal.
func (g *Guest) Ref() operation.Guest {
	ref := operation.Guest{UUID: g.Name, Name: g.Name}
	if g.IsProtected {
		ref.Pair = g.Name
	}
	return ref
}

// Event is one change to the cluster.
type Event struct {
	Text string
	// BeginsWork is true for a request that a cancelled operation must no longer send.
	BeginsWork bool
}

// Protected returns a running guest with replicas.
func Protected(name string, host ft.HostID, replicas ...ft.HostID) *Guest {
	return &Guest{Name: name, Host: host, State: overview.ServiceRunning, IsProtected: true, Replicas: replicas, DiskBytes: 1 << 30}
}

// NewLeader returns a cluster of host-a to host-d with some guests. Call it in a synctest bubble.
func NewLeader(guests ...*Guest) *Leader {
	l := &Leader{Guests: guests, term: 1, abortSwitchover: map[string]func(){}}
	l.outer = l
	for _, name := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		l.Hosts = append(l.Hosts, overview.HostStatus{Host: ft.Host{Name: name, State: ft.StateAlive}})
	}
	l.Report()
	return l
}

// Guest returns the guest with a name, or nil.
func (l *Leader) Guest(name string) *Guest {
	if i := slices.IndexFunc(l.Guests, func(g *Guest) bool { return g.Name == name }); i >= 0 {
		return l.Guests[i]
	}
	return nil
}

// Begin records a request that begins work.
func (l *Leader) Begin(format string, args ...any) {
	l.record(Event{fmt.Sprintf(format, args...), true})
}

// Change records any other change, such as the end of some work or a request that undoes it.
func (l *Leader) Change(format string, args ...any) {
	l.record(Event{Text: fmt.Sprintf(format, args...)})
}

func (l *Leader) record(event Event) {
	l.Changes = append(l.Changes, event)
	l.Wake()
	time.AfterFunc(ReportDelay, func() {
		l.Lock()
		defer l.Unlock()
		l.Report()
	})
	if l.onEvent != nil {
		l.onEvent()
	}
}

// Work calls end, with the lock held, after some time. Until then, no operation may end unless another one takes its work over.
func (l *Leader) Work(takes time.Duration, end func()) (abort func()) {
	l.working++
	finish := sync.OnceFunc(func() { l.working-- })
	timer := time.AfterFunc(takes, func() {
		l.Lock()
		defer l.Unlock()
		finish()
		end()
	})
	return func() {
		timer.Stop()
		finish()
	}
}

// Count returns how many events have a text.
func (l *Leader) Count(text string) int {
	return len(slices.DeleteFunc(slices.Clone(l.Changes), func(e Event) bool { return e.Text != text }))
}

// Report makes the status show the cluster as it is now.
func (l *Leader) Report() {
	s := overview.Status{Settled: true, Leader: new(ft.HostID("host-a")), Hosts: slices.Clone(l.Hosts), GuestCount: &overview.GuestCount{}}
	for _, g := range l.Guests {
		guest := overview.GuestStatus{Name: g.Name, UUID: g.Name, Host: g.Host, State: g.State, Pair: g.Ref().Pair}
		if g.IsProtected {
			guest.Kind = ft.MechanismMirror.String()
			s.Pairs = append(s.Pairs, g.pair())
		}
		s.Guests = append(s.Guests, guest)
	}
	if l.Describe != nil {
		l.Describe(&s)
	}
	l.reported = s
	l.Wake()
}

func (g *Guest) pair() overview.PairStatus {
	on := func(host ft.HostID) overview.InstanceStatus {
		return overview.InstanceStatus{Instance: ft.Instance{Domain: g.Name, Host: host}}
	}
	p := overview.PairStatus{Name: g.Name, Mechanism: ft.MechanismMirror, Protection: &ft.PairProtection{State: ft.ProtectionUnprotected}}
	if g.State == overview.ServiceOff {
		p.Off = new(on(g.Host))
	} else {
		p.Primary = new(on(g.Host))
	}
	for _, host := range g.Replicas {
		p.Secondaries = append(p.Secondaries, on(host))
		p.Protection.State = ft.ProtectionProtected
	}
	return p
}

// IsWatched reports whether an operation is running that watches its guests.
func (l *Leader) IsWatched() bool { return len(l.watchers) > 0 }

// Wake makes the running operations read the status again.
func (l *Leader) Wake() {
	for c := range l.watchers {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}

// Status implements operation.Cluster. As in the real leader, what the ledger has does not lag.
func (l *Leader) Status(context.Context) (overview.Status, error) {
	l.Lock()
	defer l.Unlock()
	s := l.reported
	if run := l.plans.run; run != nil {
		s.Run = new(run.Summary())
	}
	return s, nil
}
