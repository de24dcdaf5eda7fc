package checkup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/livemigrate"
)

// For ftctl doctor, each host probes whether it could migrate and replicate guests to other hosts. The probing host sends a
// request with a few sample guests. The probed host checks these guests, and briefly opens ports in the ranges that QEMU uses.
// The probing host then connects to those ports and to the other host's libvirt.

const (
	// probeTimeout limits each step of a probe.
	probeTimeout = 3 * time.Second
	// queriesMax limits how many guests a probe asks about, because each one costs libvirt calls on the other host.
	queriesMax = 4
	// largeBytes is the amount of data for the MTU test. It fills several packets even with an MTU of 9000.
	largeBytes = 32 << 10
)

// sampleGuests picks sample guests for which the probes ask other hosts whether a live migration would work. It picks up to
// queriesMax running secondaries of replicated pairs, no two of which have the same requirements.
func (b *Collector) sampleGuests(ctx context.Context, guests []ft.Guest) (all []wire.GuestQuery) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	kinds := map[string]bool{}
	for _, g := range guests {
		migrates := g.Pair != nil && g.Pair.Role == ft.RoleSecondary && !g.Pair.Mechanism.IsMirroredOrCOLO()
		if len(all) == queriesMax || !migrates || !g.State.Active() {
			continue
		}
		n, err := b.Hypervisor.Needs(ctx, g.UUID)
		if err != nil {
			continue // The guest has just gone. Faults of libvirt itself are reported elsewhere.
		}
		kind := fmt.Sprint(n.Emulator, n.Machine, n.VirtType, n.CPU, n.HugePages, n.Networks, n.HostDevices, len(n.Disks) > 0 && n.Disks[0].Copy)
		if kinds[kind] {
			continue
		}
		kinds[kind] = true
		all = append(all, wire.GuestQuery{Domain: g.Name, Needs: n})
	}
	return all
}

// probeHosts probes the connections to the given hosts concurrently.
func (b *Collector) probeHosts(ctx context.Context, targets []ft.HostID, request wire.ProbeRequest) []wire.Probe {
	all := make([]wire.Probe, len(targets))
	var probes sync.WaitGroup
	for i, h := range targets {
		all[i].To = h
		if h == b.Host {
			all[i].Agent = "it is this host"
			continue
		}
		probes.Go(func() { b.probeHost(ctx, &all[i], request) })
	}
	probes.Wait()
	return all
}

// probeHost asks the agent of the host result.To to open some ports, tries to connect to those ports and to the host's libvirt,
// and fills in the result.
func (b *Collector) probeHost(ctx context.Context, result *wire.Probe, request wire.ProbeRequest) {
	answer, err := b.Peers.To(result.To).Probe(ctx, request)
	if err != nil {
		result.Agent = err.Error()
		return
	}
	result.Guests = answer.Guests
	if answer.Memory == nil {
		return // The host has a simulated hypervisor, and no ports to probe.
	}
	var all sync.WaitGroup
	all.Go(func() { result.Libvirt = tryLibvirt(ctx, b.Root, answer.MigrationURI) })
	all.Go(func() { result.Memory = tryPort(ctx, *answer.Memory) })
	if answer.Secondary != nil {
		all.Go(func() { result.Secondary = tryPort(ctx, *answer.Secondary) })
	}
	if answer.Further != nil {
		all.Go(func() { result.Further = tryPort(ctx, *answer.Further) })
	}
	all.Wait()
}

// tryPort connects to a port that the probed host has opened. It expects that host's token, because the name may resolve to a
// different host.
func tryPort(ctx context.Context, port wire.ProbePort) *wire.Reach {
	r := &wire.Reach{Address: port.Address, Error: port.Error}
	if r.Error != "" {
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", port.Address)
	if err != nil {
		r.Error = describeConnectError(err)
		return r
	}
	defer func() { _ = conn.Close() }() // An error from Close does not affect the result.
	_ = conn.SetDeadline(time.Now().Add(probeTimeout))
	r.From, _, _ = net.SplitHostPort(conn.LocalAddr().String()) // The address of a TCP connection always has a host and a port.
	token, err := io.ReadAll(io.LimitReader(conn, int64(len(port.Token))))
	switch {
	case err != nil:
		r.Error = describeConnectError(err)
	case string(token) != port.Token:
		r.Error = "something else answers at that address; check that the name resolves to the right host"
	default:
		r.DropsLarge = dropsLarge(conn)
	}
	return r
}

// dropsLarge reports whether the network drops full-sized packets, which indicates an MTU mismatch. It sends largeBytes and
// waits for the other side to close the connection, which an agent does once it has received them.
func dropsLarge(conn net.Conn) bool {
	_ = conn.SetDeadline(time.Now().Add(probeTimeout)) // If the connection is already closed, the write fails too.
	_, err := conn.Write(make([]byte, largeBytes))
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// TakeProbe handles another host's probe. It checks whether the sample guests could migrate to this host, and briefly opens
// ports for the other host to connect to.
func (b *Collector) TakeProbe(ctx context.Context, _ ft.HostID, r wire.ProbeRequest) (wire.ProbeAnswer, error) {
	answer := wire.ProbeAnswer{MigrationURI: b.config().MigrationURI()}
	if len(r.Guests) > queriesMax {
		return answer, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("a probe of %d guests: want at most %d", len(r.Guests), queriesMax)}
	}
	for _, g := range r.Guests {
		answer.Guests = append(answer.Guests, wire.GuestProbe{Domain: g.Domain, Checks: b.judgeProbe(ctx, g.Needs)})
	}
	if b.Ports != nil { // Open the ports last, because they stay open only for a moment.
		answer.Memory = b.Ports.open(b.Ports.memory)
		if r.Secondary {
			answer.Secondary, answer.Further = b.Ports.openSecondary()
		}
	}
	return answer, nil
}

// judgeProbe runs the destination's checks for the live migration of a guest with the given needs. Nothing is migrated.
func (b *Collector) judgeProbe(ctx context.Context, needs ft.GuestNeeds) []ft.Check {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	offer, err := b.Offer(ctx, needs)
	if err != nil {
		return []ft.Check{{Code: ft.RefusedHypervisor, Result: ft.CheckWarning, Host: b.Host, Text: err.Error()}}
	}
	return livemigrate.JudgeNeeds(b.Host, needs, offer)
}
