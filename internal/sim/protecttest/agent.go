package protecttest

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/colo"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/worker"
)

// Agent is a host as host.New assembles it. The World stands in for its lease enforcer, the leader and the other hosts.
type Agent struct {
	*mirror.Driver

	// These fields supply the answers that the agent gets. A test may replace them.
	Term    func() ft.Term
	Receive func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error)
	Replica func(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error)
	watch   Watch

	on      *Host
	libvirt struct{ protect.Hypervisor }
}

// Watch overrides the dependencies of a running agent for a test. All fields may be zero.
type Watch struct {
	Hypervisor protect.Hypervisor
	Settings   protect.Settings
	// PeerHealthy makes the secondary's host report the secondary as protected.
	PeerHealthy bool
	// Drop gives the leader's answer when the agent finds that a secondary is lost.
	Drop   func(ft.PairMetadata) error
	Silent func() bool
}

var errNoAnswer = errors.New("this world does not answer that")

// RestartAgent creates a new agent for the host, replaces the host's Secondaries with that agent's, and returns the agent.
func (h *Host) RestartAgent(t *testing.T) *Agent {
	t.Helper()
	h.Secondaries = nil
	a := h.World.Engine(t, h.Name)
	h.Secondaries, h.COLO = a.Replicas, a.Drivers[ft.MechanismCOLO].(*colo.Driver)
	return a
}

// Engine returns a new agent for the primaries of a host. It keeps the host's Secondaries.
func (w *World) Engine(t *testing.T, at ft.HostID, change ...func(*mirror.Options)) *Agent {
	t.Helper()
	h := w.Hosts[at]
	a := &Agent{on: h, Term: func() ft.Term { return 3 }}
	around := surroundings{World: w, a: a}
	a.libvirt.Hypervisor = h
	a.Replica = func(context.Context, ft.HostID, string) (ft.Guest, error) { return ft.Guest{}, errNoAnswer }
	a.Receive = func(ctx context.Context, at ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
		return w.receive(ctx, t, a, at, r)
	}
	files := host.Files{Data: &h.disk, Run: &h.disk, BootID: "1"}
	if w.KeepsRecords {
		files.Stat = h.Stat
	}
	_, err := host.New(time.Now(), host.Options{
		Name: at, Libvirt: &a.libvirt, Metadata: h, Relay: h.Relay(), Kernel: around, Local: around, Peers: around, Leader: around,
		Settings: host.Settings{
			Settings: protect.Settings{CheckpointDelay: 5 * time.Second, CompareTimeout: time.Second, HangAfter: 3 * time.Second},
			Address:  h.Address, Bridge: "br-colo", PortFirst: 49300, PortLast: 49399,
		},
		Files: files,
		TLS:   host.TLS{Identity: func() (string, error) { return "CN=" + string(at), nil }},
		Tap: func(v any) {
			around.tap(v)
			if driver, isDriver := v.(*protect.Driver); isDriver && a.Driver == nil { // the mirror driver is built first
				a.Driver = (*driver).(*mirror.Driver)
				for _, c := range change {
					c(&a.Options)
				}
			}
		},
		Log: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	h.newest = a
	return a
}

// Watching applies the overrides in o and returns the agent. Call it before Run.
func (a *Agent) Watching(o Watch) *Agent {
	a.watch = o
	if !reflect.ValueOf(o.Settings).IsZero() {
		a.Settings = o.Settings
	}
	if o.Hypervisor != nil {
		a.libvirt.Hypervisor = o.Hypervisor
	}
	return a
}

// Run runs the workers until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	defer clock.Go(ctx, func(ctx context.Context) { _ = a.KeepRelay(ctx) })() // it ends only with ctx
	return a.Workers.Run(ctx)
}

// Occupy starts a task of the given kind that holds exclusive access to the guest until release is called.
func Occupy(t *testing.T, workers *worker.Pool, kind worker.Kind) (release func()) {
	t.Helper()
	begun, released := make(chan struct{}), make(chan struct{})
	stop := clock.Go(t.Context(), func(ctx context.Context) {
		_ = workers.Do(ctx, GuestUUID, kind, func(context.Context) error { close(begun); <-released; return nil })
	})
	<-begun
	release = sync.OnceFunc(func() { close(released); stop() })
	t.Cleanup(release)
	return release
}
