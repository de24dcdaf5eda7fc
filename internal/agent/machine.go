package agent

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"ftagent/internal/base/statefile"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/host"
	"ftagent/internal/host/consent"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/livemigrate"
	"ftagent/internal/machine/virt"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/relay"
)

// Package host protects guests without depending on a particular machine. This file supplies what it needs from this one: the
// settings, libvirt, the relay (the process that forwards guests' writes to their replicas), the kernel and the state files.
// Tests substitute a simulated host.

// simulatedHost is an in-memory hypervisor that also simulates the relay and the connections between its QEMU processes.
type simulatedHost interface {
	protect.Kernel
	Libvirt() protect.Hypervisor
	Relay() relay.Service
	ConnectHook(data statefile.Store) *consent.Channel
}

// simulatedFiles is a simulated host that also simulates the runtime directory, which a reboot empties, and the timestamps of
// images.
type simulatedFiles interface {
	RunFiles() statefile.Store
	Stat(ctx context.Context, file string) (ft.FileStat, error)
}

// describeMachine fills in this host's settings, libvirt, relay, kernel and files in o. It leaves o.Libvirt nil if the
// hypervisor does not support protected guests. For a simulated host, no real socket or bridge is used.
func (a *Agent) describeMachine(o *host.Options) (err error) {
	data := statefile.Dir(a.cfg.Cluster.DataDir)
	o.Settings = a.hostSettings()
	o.Files = host.Files{Data: data, Run: data, BootID: a.o.BootID}
	if o.Settings.Address, err = a.secondariesAddress(); err != nil {
		return err
	}
	switch hv := a.o.Hypervisor.(type) {
	case *virt.Client:
		if err := a.describeRealMachine(o, hv); err != nil {
			return err
		}
	case simulatedHost:
		o.Libvirt = hv.Libvirt()
		o.Relay = hv.Relay()
		o.Kernel = hv
		o.Hook = hv.ConnectHook(data)
		if files, ok := hv.(simulatedFiles); ok {
			o.Files.Run = files.RunFiles()
			o.Files.Stat = files.Stat
		}
	default:
		return nil
	}
	if o.Files.BootID == "" {
		o.Files.BootID, err = lease.BootID()
	}
	return err
}

func (a *Agent) describeRealMachine(o *host.Options, hv *virt.Client) error {
	o.Libvirt = protectLibvirt{hv, o.Settings.Address}
	o.NoLibvirt = driver.ErrNoSocket
	o.Relay = relay.NewClient(relay.Dir(a.cfg.API.Socket))
	o.Kernel = kernel{o.Settings.Address}
	o.Settings.MakeBridge = o.Settings.Bridge == ft.COLOBridge // the administrator manages any other bridge
	o.Files.Run = statefile.Dir(filepath.Dir(a.cfg.API.Socket))
	o.Files.Stat = hv.FileStat
	var err error
	if o.Hook, err = consent.OpenDirectory(filepath.Dir(a.cfg.API.Socket)); err != nil {
		return fmt.Errorf("api.socket: %w", err)
	}
	a.hook.AskThrough(o.Hook)
	if a.cfg.Failover.Watchdog != "" {
		o.Files.LastContact = lease.LastContact{Store: o.Files.Run, Uptime: lease.Uptime}
	}
	exports, err := a.keys.exportsTLS(a.info.root, a.cfg.TLS)
	if err != nil || !a.cfg.Protect.TLS {
		return err
	}
	o.TLS.Identity = protect.Identity
	if exports != nil {
		o.TLS.Agent = exports
		o.TLS.Certificates = a.keys.qemuCertificates
	}
	return nil
}

func (a *Agent) hostSettings() host.Settings {
	c, f := a.cfg.Replication, a.cfg.Failover
	return host.Settings{
		Settings: protect.Settings{
			CheckpointDelay: c.CheckpointDelay, CompareTimeout: c.CompareTimeout, HangAfter: c.HangAfter, Bandwidth: int64(c.Bandwidth) << 20, Strict: c.Mode == "strict",
			Tolerance: f.Tolerance(), FenceAfter: f.FenceAfter,
			Migration: migrationSettings(a.cfg), MigrationLimits: migrationLimits(a.cfg.Migration),
		},
		Bridge: c.Bridge, PortFirst: c.Ports.First, PortLast: c.Ports.Last, ReplicaPool: a.cfg.Libvirt.ReplicaPool,
		ResetAfter: a.cfg.Protect.ResetAfter, ResyncBandwidth: int64(c.ResyncBandwidth) << 20,
		VerifyBandwidth: func() int64 { return int64(a.live.Get().Verify.Bandwidth) << 20 },
		ActivityLog:     func() ft.LogMode { return ft.LogMode(a.live.Get().Replication.ActivityLog) },
	}
}

// secondariesAddress returns the IP address on which this host's secondaries listen. It returns an empty string if the host
// cannot have secondaries.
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
		a.log.Info().Str("address", host).Msg("this host cannot hold replicas. Set replication.address, because the API address is a host name and not an IP address")
		return "", nil
	}
	return host, nil
}

// protectLibvirt adapts libvirt to package protect.
type protectLibvirt struct {
	*virt.Client
	address string // the address on which secondaries listen
}

func (h protectLibvirt) OpenSession(ctx context.Context, uuid string) (protect.Session, error) {
	m, err := h.OpenMonitor(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return &session{Monitor: m, libvirt: h.Client, uuid: uuid, address: h.address}, nil
}

func (h protectLibvirt) ReadSpec(doc string) (protect.Definition, error) {
	d, err := h.Client.ReadSpec(doc)
	if err != nil {
		return nil, err
	}
	return d, nil
}

func migrationSettings(cfg *config.Config) ft.Migration {
	c := cfg.Migration
	return ft.Migration{
		BandwidthMiB: int64(c.Bandwidth), DowntimeMax: c.DowntimeMax,
		AutoConverge: c.AutoConverge, ConvergeInitial: c.AutoConvergeInitial, ConvergeIncrement: c.AutoConvergeIncrement,
		Connections: c.Connections, PostCopy: c.PostCopy, TLS: cfg.EncryptsMigrations(), Unsafe: c.Unsafe,
	}
}

func migrationLimits(c config.Migration) livemigrate.Limits {
	return livemigrate.Limits{Timeout: c.Timeout, PerGiB: c.TimeoutPerGiB, Stall: c.StallTimeout}
}
