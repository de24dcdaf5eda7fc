package livemigrate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/virtsim"
)

// rig is three hosts in three racks: src has the secondary of vm-1, pri its primary, and dst is the destination. The
// agents of the other hosts are called directly.
type rig struct {
	sim          *virtsim.Cluster
	hosts        map[ft.HostID]*virtsim.Host
	members      map[ft.HostID]ft.Member
	destinations map[ft.HostID]*Destination
	executor     *Executor
	terms        *TermGate // of src's agent
	dirs         map[ft.HostID]string

	migration ft.Migration
	limits    Limits
	way       Mechanism
	rejects   bool // the other hosts' agents reject the request for autostart

	mu          sync.Mutex
	unreachable map[ft.HostID]bool // hosts whose agent does not answer
	late        map[ft.HostID]time.Duration
}

var demand = ft.Resources{CPU: 1, MemoryMiB: 1000}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{
		limits: Limits{Timeout: time.Minute},
		sim:    virtsim.NewCluster(100), hosts: map[ft.HostID]*virtsim.Host{}, members: map[ft.HostID]ft.Member{},
		destinations: map[ft.HostID]*Destination{}, dirs: map[ft.HostID]string{}, unreachable: map[ft.HostID]bool{}, late: map[ft.HostID]time.Duration{},
	}
	for i, n := range []ft.HostID{"src", "dst", "pri"} {
		r.hosts[n] = r.sim.Add(n, ft.NodeFacts{})
		r.members[n] = ft.Member{Host: n, Labels: ft.Labels{Rack: fmt.Sprintf("r%d", i+1)}}
		r.dirs[n] = t.TempDir()
		r.restartDestination(t, n)
	}
	r.hosts["src"].Start(guest("vm-1s", "vm-1", ft.RoleSecondary))
	r.hosts["pri"].Start(guest("vm-1p", "vm-1", ft.RolePrimary))
	r.restart(t)
	return r
}

// restartDestination makes a new destination, as after a restart of its agent.
func (r *rig) restartDestination(t *testing.T, n ft.HostID) {
	t.Helper()
	terms, err := OpenTermGate(r.dirs[n])
	if err != nil {
		t.Fatal(err)
	}
	if n == "src" {
		r.terms = terms
	}
	r.destinations[n], err = NewDestination(DestinationOptions{
		Host: n, Observer: capacity{r.hosts[n], ft.Resources{CPU: 2, MemoryMiB: 1500}}, Directory: r, Terms: terms,
		Reservation: wire.Reservation{DestURI: virtsim.URI(n)}, Dir: r.dirs[n],
	})
	if err != nil {
		t.Fatal(err)
	}
}

// restart makes a new executor, as after a restart of the agent.
func (r *rig) restart(t *testing.T) {
	t.Helper()
	journal, err := OpenJournal(r.dirs["src"], zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	e, err := New(Options{
		Host: "src", Hypervisor: r.hosts["src"], Peers: r, Directory: r, Terms: r.terms, Journal: journal,
		NoGuest: func(err error) bool { return errors.Is(err, virtsim.ErrNoGuest) }, Protected: r.way, Migration: r.migration, Limits: r.limits, Log: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	r.executor = e
}

func guest(name, pair string, role ft.Role) ft.Guest {
	return ft.Guest{UUID: "uuid-" + name, Name: name, Demand: demand, State: ft.GuestRunning, Pair: &ft.PairMetadata{Name: pair, Role: role}}
}

func (r *rig) Member(h ft.HostID) (ft.Member, bool) { m, ok := r.members[h]; return m, ok }

func (r *rig) isCut(h ft.HostID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unreachable[h]
}

// cut makes a host's agent stop answering, or answer again.
func (r *rig) cut(h ft.HostID, on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unreachable[h] = on
}

// slow makes a host's agent answer late.
func (r *rig) slow(h ft.HostID, by time.Duration) { r.late[h] = by }

var errNoRoute = errors.New("no route to host")

func (r *rig) Reserve(ctx context.Context, at ft.HostID, q wire.ReservationRequest) (wire.Reservation, error) {
	if r.isCut(at) {
		return wire.Reservation{}, errNoRoute
	}
	return r.destinations[at].Reserve(ctx, q)
}

func (r *rig) CheckArrival(ctx context.Context, at ft.HostID, q wire.ReservationRequest) ([]ft.Check, error) {
	if r.isCut(at) {
		return nil, errNoRoute
	}
	return r.destinations[at].Checks(ctx, q), nil
}

func (r *rig) Release(_ context.Context, at ft.HostID, id string) error {
	r.destinations[at].Release("src", id)
	return nil
}

func (r *rig) Guest(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
	if r.isCut(at) {
		return ft.Guest{}, errNoRoute
	}
	time.Sleep(r.late[at]) // in the bubble's time
	g, err := r.hosts[at].Guest(ctx, uuid)
	if errors.Is(err, virtsim.ErrNoGuest) {
		err = &ft.Refusal{Code: ft.RefusedNotHere, Detail: err.Error()} // as an agent answers
	}
	return g, err
}

func (r *rig) Autostart(ctx context.Context, at ft.HostID, uuid string) error {
	if r.isCut(at) {
		return errNoRoute
	}
	if r.rejects {
		return &ft.Fault{Code: ft.FaultInput, Text: "no such address"}
	}
	if !r.destinations[at].CameFrom("src", uuid) {
		return &ft.Refusal{Code: ft.RefusedNotSecondary, Detail: "it did not come from src"} // what an agent says of a guest in no pair
	}
	return r.hosts[at].SetAutostart(ctx, uuid, true)
}

// capacity is a destination with a fixed amount of free resources.
type capacity struct {
	*virtsim.Host
	free ft.Resources
}

func (o capacity) FreeSpace(ctx context.Context) (Space, error) {
	g, err := o.Guests(ctx)
	return Space{Free: o.free, Guests: g}, err
}

func order() ft.Order {
	return ft.Order{
		ID: "p-1/1.1", Term: 3, Leader: "lead", Level: ft.LevelRack,
		Move: ft.Move{ID: 1, Pair: "vm-1", Domain: "vm-1s", From: "src", To: "dst", Kind: ft.KindMove},
		Pair: ft.Pair{
			Name: "vm-1", Demand: demand,
			Primary:     &ft.Instance{Domain: "vm-1p", Host: "pri", UUID: "uuid-vm-1p"},
			Secondaries: []ft.Instance{{Domain: "vm-1s", Host: "src", UUID: "uuid-vm-1s"}},
		},
	}
}

// inBubble runs f beside the executor, in fake time.
func inBubble(t *testing.T, f func(t *testing.T, r *rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		stop := r.run()
		defer stop()
		f(t, r)
	})
}

// run starts the executor and returns a function that stops it.
func (r *rig) run() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	e := r.executor
	go func() { done <- e.Run(ctx) }()
	return func() { cancel(); <-done }
}

// take sends an order and waits until it has ended, at most two minutes.
func (r *rig) take(t *testing.T, o ft.Order) ft.OrderStatus {
	t.Helper()
	if _, err := r.executor.Take(t.Context(), o); err != nil {
		t.Fatalf("take: %v", err)
	}
	return r.ended(o.ID)
}

func (r *rig) ended(id string) ft.OrderStatus {
	for range 240 {
		time.Sleep(500 * time.Millisecond) // of the bubble's time
		synctest.Wait()
		if s := r.status(id); s.Phase.Ended() {
			return s
		}
	}
	return r.status(id)
}

func (r *rig) status(id string) ft.OrderStatus {
	for _, s := range r.executor.Orders() {
		if s.ID == id {
			return s
		}
	}
	return ft.OrderStatus{}
}
