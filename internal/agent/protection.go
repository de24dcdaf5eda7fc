package agent

import (
	"context"
	"crypto/tls"
	"net"
	"path/filepath"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
	"ftagent/internal/protect"
	"ftagent/internal/protect/colo"
	"ftagent/internal/protect/mirror"
)

// protection is what a host does for mirrored guests and COLO pairs.
type protection struct {
	*machine
	drivers     protect.Drivers
	mirrors     *mirror.Driver
	engine      *protect.Engine
	watch       *protect.Watch
	leases      *lease.Keeper
	switchovers *switchovers

	// address is where secondaries listen. If it is empty there can be none, and the following are nil.
	address     string
	secondaries *protect.Secondaries
	replicas    *mirror.Replicas
	kept        *keptImages
}

// buildProtection builds a.guests.protection, if the hypervisor can have protected guests.
func (a *Agent) buildProtection() (err error) {
	p := &protection{machine: a.machine(), drivers: protect.Drivers{}}
	if p.machine == nil {
		return nil
	}
	a.guests.protection = p
	if p.address, err = a.secondariesAddress(); err != nil {
		return err
	}
	bootID, err := lease.BootID()
	if err != nil {
		return err
	}
	if err := a.buildLeases(p, bootID); err != nil {
		return err
	}
	if err := a.buildSecondaries(p); err != nil {
		return err
	}
	if err := a.buildEngine(p); err != nil {
		return err
	}
	p.switchovers = newSwitchovers(a, p)
	identity, clientTLS := a.replicationTLS(p)
	p.mirrors = mirror.New(p.engine, mirror.Options{
		Replicas: p.replicas, Identity: identity, Agent: clientTLS, MayLeave: p.switchovers.mayLeave,
		Receive: a.peers.receiveGuest, Replica: a.peers.Guest, StoreTPM: a.peers.storeTPM, Sums: a.peers.imageSums, Hangs: (&hung{ask: a.peers.Hung}).Hangs,
		Connections: p.connections, Unanswered: p.unanswered, Links: replicaLinks{dir: filepath.Join(a.cfg.Cluster.DataDir, "copies"), boot: bootID},
	})
	p.switchovers.run = p.mirrors.Switch

	// One line for each kind of protection.
	p.drivers[ft.MechanismMirror] = p.mirrors
	p.drivers[ft.MechanismCOLO] = colo.New(p.secondaries, p.isolate)
	return nil
}

func (a *Agent) protectSettings() protect.Settings {
	c, f := a.cfg.Replication, a.cfg.Failover
	return protect.Settings{
		CheckpointDelay: c.CheckpointDelay, CompareTimeout: c.CompareTimeout, HangAfter: c.HangAfter, Bandwidth: int64(c.Bandwidth) << 20, Strict: c.Mode == "strict",
		FenceAfter: f.FenceAfter, HoldWrites: lease.WritesWait(f.FenceAfter, f.Watchdog != ""),
	}
}

// replicationTLS returns the identity of QEMU, and the configuration with which the agent reads QEMU's exports; nil without
// protect.tls.
func (a *Agent) replicationTLS(p *protection) (identity func() (string, error), client *tls.Config) {
	if !p.tls {
		return nil, nil
	}
	return protect.Identity, a.keys.clientTLS
}

// buildSecondaries builds what makes and promotes secondaries, if this host can have any.
func (a *Agent) buildSecondaries(p *protection) (err error) {
	if p.address == "" {
		return nil
	}
	c, log := a.cfg.Replication, a.component("protect")
	p.kept = &keptImages{
		file: filepath.Join(a.cfg.Cluster.DataDir, "kept-images.json"), changed: a.reportSoon.kick, log: log,
		unused: func(ctx context.Context, image string) (bool, error) { return protect.Unused(ctx, p.libvirt, image) },
	}
	p.kept.load()
	p.secondaries, err = protect.NewSecondaries(protect.SecondariesOptions{
		Drivers: p.drivers, Host: a.Host, Hypervisor: p.libvirt, Record: a.guests.record, Log: log,
		Address: p.address, Bridge: c.Bridge, PortFree: p.portFree, PortFirst: c.Ports.First, PortLast: c.Ports.Last,
		Kept: func(image string) { p.kept.set(image, true) },
		Room: func(ctx context.Context, o ft.Order) error { return a.destination.Keep(ctx, o) },
	})
	if err != nil {
		return err
	}
	identity, clientTLS := a.replicationTLS(p)
	p.replicas = mirror.NewReplicas(p.secondaries, mirror.ReplicaOptions{
		HoldWrites: a.protectSettings().HoldWrites, Identity: identity, Agent: clientTLS, Medium: a.peers.medium, Lacks: a.info.lacks, Wanted: a.guests.leaseToPromote,
	})
	return nil
}

// buildEngine builds what watches the halves of this host, and what carries out the orders for its primaries.
func (a *Agent) buildEngine(p *protection) (err error) {
	settings, log := a.protectSettings(), a.component("protect")
	p.watch, err = protect.NewWatch(protect.WatchOptions{
		Drivers: p.drivers, Hypervisor: p.libvirt, Settings: settings, Vouches: a.vouches, Silent: a.silent, OnChange: a.reportSoon.kick, Log: log,
		ReleaseSecondary: func(ctx context.Context, uuid string, m ft.PairMark) error {
			return p.leases.Confirm(ctx, uuid, m, true)
		},
	})
	if err != nil {
		return err
	}
	p.engine, err = protect.NewEngine(protect.EngineOptions{
		Drivers: p.drivers, Host: a.Host, Hypervisor: p.libvirt, Peers: a.peers, Settings: settings, Term: a.terms.Highest, Log: log,
		Hold: p.watch.Hold, Lost: p.watch.Lost, Silent: a.silent, Kill: p.sever, LeaseExpired: p.leases.Paused, ReleaseSecondary: p.leases.ConfirmForOrder,
	})
	return err
}

// parts returns what must run. changed asks for a report.
func (p *protection) parts(changed func()) []part {
	parts := []part{{"protect", p.watch.Run}, {"lease", p.leases.Run}, {"switchovers", p.switchovers.Run}, {"TPMs", p.mirrors.KeepTPMs}}
	if p.replicas != nil {
		parts = append(parts, part{"kept images", p.kept.Run}, part{"replicas", func(ctx context.Context) error { return p.replicas.Run(ctx, changed) }})
	}
	return parts
}

// hasSecondaries reports whether this host can have secondaries. p may be nil.
func (p *protection) hasSecondaries() bool { return p != nil && p.secondaries != nil }

// secondariesAddress returns the address on which the secondaries of this host listen; empty if there can be none.
func (a *Agent) secondariesAddress() (string, error) {
	if ip := a.cfg.ReplicationAddress(); ip != "" {
		return ip, nil
	}
	if !a.cfg.TLS.On() {
		return "", nil // no other host can ask for a secondary
	}
	host, _, err := net.SplitHostPort(a.reach.API)
	if err != nil {
		return "", err
	}
	if net.ParseIP(host) == nil {
		a.log.Info().Str("address", host).Msg("no secondary can be made here: set colo.address, because the API's address is a name")
		return "", nil
	}
	return host, nil
}
