// Package addresssim simulates the address hooks of a cluster, and their effects. Each hook adds or removes a route on its own host,
// and its call up also moves the guest's public address there, as the API of a provider would.
package addresssim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/address"
)

// callTakes is the duration of a normal call.
const callTakes = 200 * time.Millisecond

// Network holds the hooks and the routes of all hosts. Every host has a default hook until Remove is called.
type Network struct {
	// Wrong is called when an agent breaks a promise that it makes to hooks.
	Wrong func(problem string)
	// Begins is called before each call. It may be nil.
	Begins func(address.Call)

	mu     sync.Mutex
	hosts  map[ft.HostID]*Host
	public map[string]ft.HostID // by UUID, the host that has the guest's public address
}

// Behaviour changes how a hook answers one action. The zero value succeeds quickly.
type Behaviour struct {
	Takes time.Duration // a value above address.Timeout makes the hook hang
	Fails string        // the output of a hook that fails
}

// Host implements address.Hooks for one host.
type Host struct {
	network    *Network
	removed    bool
	version    int
	behaviours map[ft.AddressAction]Behaviour
	routes     map[string]bool // by UUID
	running    map[string]bool // by UUID
	calls      []address.Call
}

// Host returns the hooks of a host.
func (n *Network) Host(name ft.HostID) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts == nil {
		n.hosts = map[ft.HostID]*Host{}
		n.public = map[string]ft.HostID{}
	}
	if n.hosts[name] == nil {
		n.hosts[name] = &Host{network: n, behaviours: map[ft.AddressAction]Behaviour{}, routes: map[string]bool{}, running: map[string]bool{}}
	}
	return n.hosts[name]
}

// Address returns the hosts that have a route to a guest, and the host that has its public address.
func (n *Network) Address(uuid string) (routed []ft.HostID, public ft.HostID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(n.hosts)) {
		if n.hosts[name].routes[uuid] {
			routed = append(routed, name)
		}
	}
	return routed, n.public[uuid]
}

// Divert gives a guest's public address to a host, as a request does that the provider executes late.
func (n *Network) Divert(uuid string, to ft.HostID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.public[uuid] = to
}

func (h *Host) locked(f func()) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	f()
}

// Set changes the behaviour of later calls without changing the hook's file, as an expired token does.
func (h *Host) Set(action ft.AddressAction, b Behaviour) {
	h.locked(func() { h.behaviours[action] = b })
}

// Remove deletes the hook.
func (h *Host) Remove() { h.locked(func() { h.removed = true }) }

// Install replaces the hook with one that works.
func (h *Host) Install() {
	h.locked(func() {
		h.removed = false
		h.version++
		clear(h.behaviours)
	})
}

// LoseRoutes removes all routes of the host, as a loss of power does.
func (h *Host) LoseRoutes() { h.locked(func() { clear(h.routes) }) }

// Calls returns the calls that have begun on the host, oldest first.
func (h *Host) Calls() (calls []address.Call) {
	h.locked(func() { calls = slices.Clone(h.calls) })
	return calls
}

// Find implements address.Hooks.
func (h *Host) Find(string) (hook address.Hook) {
	h.locked(func() {
		if !h.removed {
			hook = address.Hook{Program: string(address.InstalledHooks) + "/default", Version: fmt.Sprint(h.version)}
		}
	})
	return hook
}

// Run implements address.Hooks. A call of up adds the route first, so an interrupted call leaves something to undo.
func (h *Host) Run(ctx context.Context, c address.Call) error {
	behaviour := h.begin(c)
	defer h.locked(func() { delete(h.running, c.UUID) })
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(min(max(behaviour.Takes, callTakes), address.Timeout)):
	}
	switch {
	case behaviour.Takes > address.Timeout:
		return errors.New("did not finish within 60 s")
	case behaviour.Fails != "":
		return fmt.Errorf("exited with status 1 and printed %q", behaviour.Fails)
	case c.Action == ft.AddressUp:
		h.network.Divert(c.UUID, c.Host)
	case c.Action == ft.AddressDown:
		h.locked(func() { delete(h.routes, c.UUID) })
	}
	return nil
}

func (h *Host) begin(c address.Call) (behaviour Behaviour) {
	n := h.network
	withRealUUID := c // simulated guests have names in place of UUIDs
	withRealUUID.UUID = "00000000-0000-4000-8000-000000000000"
	if err := withRealUUID.Validate(); err != nil {
		n.Wrong(fmt.Sprintf("the helper on %s would refuse the call %+v: %v", c.Host, c, err))
	}
	if n.Begins != nil {
		n.Begins(c)
	}
	var overlaps bool
	h.locked(func() {
		overlaps = h.running[c.UUID]
		behaviour = h.behaviours[c.Action]
		h.running[c.UUID] = true
		h.calls = append(h.calls, c)
		if c.Action == ft.AddressUp {
			h.routes[c.UUID] = true
		}
	})
	if overlaps {
		n.Wrong(fmt.Sprintf("%s for %s begins on %s while another call is running", c.Action, c.Guest, c.Host))
	}
	return behaviour
}
