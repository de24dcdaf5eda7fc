// Package config decodes and validates ftagent.toml.
package config

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// DefaultPath is where ftagent looks for its configuration.
const DefaultPath = "/etc/ftagent/ftagent.toml"

// Config is ftagent.toml with all defaults filled in. One table has all keys, their defaults and their
// meaning: see Reference.
type Config struct {
	Host        Host
	Cluster     Cluster
	Gossip      Gossip
	API         API
	Metrics     Metrics
	TLS         TLS
	Libvirt     Libvirt
	Migration   Migration
	Protect     Protect
	Replication Replication
	Failover    Failover
	Verify      Verify
	Promotion   Promotion
	Group       Group
	Page        Page
	Audit       Audit
	Policy      Policy
	Auto        Auto
	Fence       []Fence  // [[fence]]
	Notify      []Notify // [[notify]]
	Mail        []Notify
	Rules       []ft.Rule // [[rules]]
	Log         Log

	// Unknown are keys and words in the file that this version does not know, because they are from a newer
	// version or mistyped. They are ignored.
	Unknown Errors

	file  string         // for errors from CheckFiles
	lines map[string]int // line numbers of the keys that the file sets

	contradictions []string // warnings about settings that the file has under two names
}

// Host is [host]: this machine.
type Host struct {
	Name             ft.HostID // empty: see NameHost
	NIC              string    // empty: the interface of the default route
	CPUOvercommit    float64
	MemoryOvercommit float64
	DiskOvercommit   float64 // 0: no limit
	MemoryReserve    ft.MiB
	Cordoned         bool
	Labels           ft.Labels
	Capacity         Capacity
}

// Capacity is [host.capacity]: totals that replace the measured ones; nil: measured.
type Capacity struct {
	CPU    *int64
	Memory *ft.MiB
	Disk   *ft.MiB
	NIC    *Mbps
}

// Cluster is [cluster].
type Cluster struct {
	Join       []string    // gossip addresses, host:port
	Voters     []ft.HostID // empty: a cluster of one
	AutoVoters bool
	DataDir    string
	Interval   time.Duration // between two reports if nothing changes
}

// Gossip is [gossip].
type Gossip struct {
	Bind      string // host:port
	Advertise string // host:port; empty: derived from Bind
	KeyFile   string // empty: not encrypted, and only allowed on loopback
}

// API is [api].
type API struct {
	Bind        string // host:port
	Advertise   string // host:port; empty: derived from Bind
	Socket      string
	SocketGroup string // empty: only root
	// OperatorGroup and ViewerGroup may use the socket with fewer rights; empty: nobody.
	OperatorGroup, ViewerGroup string
}

// Metrics is [metrics].
type Metrics struct {
	Bind string // host:port; empty: disabled
}

// Page is [page]: the web page.
type Page struct {
	Bind      string // host:port; empty: disabled
	TokenFile string // file with the password; empty: no password
	Names     []string
}

// Audit is [audit]: how long this agent keeps its audit records.
type Audit struct {
	Keep time.Duration
	Size ft.MiB
}

// Local reports whether the page can only be reached from this machine.
func (p Page) Local() bool { return isLoopback(p.Bind) }

// TLS is [tls]: paths of PEM files, all set or all empty.
type TLS struct{ CA, Cert, Key string }

// On reports whether hosts use mutual TLS.
func (t TLS) On() bool { return t.CA != "" && t.Cert != "" && t.Key != "" }

// Libvirt is [libvirt]. The URIs may contain {host}: see Config.MigrationURI.
type Libvirt struct {
	Driver       string // rpc or native
	Socket       string // empty: the one that exists
	MigrationURI string
	MigrateURI   string // empty: libvirt chooses
	// MigrationPorts are for the memory of incoming guests; zero: as in qemu.conf.
	MigrationPorts Ports
	Timeout        time.Duration
	SharedPaths    []string
}

// Migration is [migration].
type Migration struct {
	Bandwidth             MiBps         // 0: no limit
	DowntimeMax           time.Duration // 0: QEMU's default
	AutoConverge          bool
	AutoConvergeInitial   int // percent; 0: QEMU's default
	AutoConvergeIncrement int // percent; 0: QEMU's default
	PostCopy              bool
	Connections           int // 1: a single one, without multifd
	TLS                   bool
	Unsafe                bool
	Timeout               time.Duration
	TimeoutPerGiB         time.Duration
	StallTimeout          time.Duration
}

// Policy is [policy]. The embedded ft.Policy is the part that belongs to a snapshot.
type Policy struct {
	ft.Policy
	Mode string // manual, auto
	// Attempts is the maximum number of attempts per move, and Replan the maximum number of follow-up
	// plans for a run.
	Attempts, Replan int
}

// Auto is [auto]: the limits of policy.mode = "auto", and how many lost hosts stop all plans.
type Auto struct {
	After        time.Duration
	MovesPerHour int
	Windows      []ft.Window // none: at any time
	Cooldown     time.Duration
	BrakeShare   float64
	BrakeWithin  time.Duration
	// Even is how much the used share of memory may differ between hosts; 0: no limit.
	Even float64 `json:",omitempty"` // omitted when 0, because older agents do not know it
}

// Verify is [verify]: the comparison of mirrored guests with their replicas.
type Verify struct {
	Every     time.Duration // 0: only by request
	Windows   []ft.Window   // none: at any time
	Bandwidth MiBps
	BootEvery time.Duration // 0: only by request
	BootWait  time.Duration
}

// Log is [log].
type Log struct {
	Level  string // debug, info, warn, error
	Format string // auto, json, console
}

// Mbps is a network speed in Mbit/s.
type Mbps int64

// MiBps is a migration speed in MiB/s.
type MiBps int64

// The default addresses to listen on: all interfaces if the connections are encrypted, else loopback.
const (
	gossipPort = "7946"
	apiPort    = "7947"
	everywhere = "0.0.0.0:"
	loopback   = "127.0.0.1:"
)

// Default returns the configuration of an empty file.
func Default() *Config {
	c := defaults()
	c.bindDefaults()
	return c
}

func defaults() *Config {
	return &Config{
		Host:      Host{CPUOvercommit: 4, MemoryOvercommit: 1, MemoryReserve: 4096},
		Cluster:   Cluster{DataDir: "/var/lib/ftagent", Interval: 5 * time.Second},
		API:       API{Socket: "/run/ftagent/ftagent.sock"},
		Libvirt:   Libvirt{Driver: "rpc", MigrationURI: "qemu+tls://{host}/system", Timeout: 5 * time.Second},
		Migration: Migration{AutoConverge: true, Connections: 1, Timeout: time.Hour, TimeoutPerGiB: 5 * time.Minute, StallTimeout: time.Minute},
		Protect:   Protect{Kind: "colo", Replicas: 1, TLS: true, Restore: true, RebuildAfter: 10 * time.Minute, KeepDeleted: 72 * time.Hour, OnShutdown: "stop", AfterDelay: 30 * time.Second, AfterTimeout: 3 * time.Minute},
		Replication: Replication{
			ActivityLog: "auto", Mode: "available", CheckpointDelay: 5 * time.Second, CompareTimeout: time.Second, HangAfter: 3 * time.Second,
			Bridge: ft.COLOBridge, MaxUnprotectedPairs: 1, Ports: Ports{49300, 51299},
		},
		Failover:  Failover{Mode: "confirm", FenceAfter: ft.DefaultFenceAfter, PromoteAfter: ft.DefaultPromoteAfter, TolerateSilence: ft.DefaultTolerance.Silence()},
		Verify:    Verify{Bandwidth: 50, BootWait: 2 * time.Minute},
		Group:     Group{Programs: "/etc/ftagent/move.d", Timeout: 10 * time.Second},
		Promotion: Promotion{Programs: "/etc/ftagent/promote.d", Timeout: 5 * time.Minute},
		Audit:     Audit{Keep: 180 * 24 * time.Hour, Size: 32},
		Policy:    Policy{Policy: ft.DefaultPolicy(), Mode: "manual", Attempts: 3, Replan: 2},
		Auto:      Auto{After: 5 * time.Minute, MovesPerHour: 20, Cooldown: time.Hour, BrakeShare: 0.25, BrakeWithin: 30 * time.Second},
		Log:       Log{Level: "info", Format: "auto"},
	}
}

// bindDefaults sets the default addresses. A port is only open to the network if its connections are
// encrypted.
func (c *Config) bindDefaults() {
	pick := func(p *string, port string, open bool) {
		switch {
		case *p != "":
		case open:
			*p = everywhere + port
		default:
			*p = loopback + port
		}
	}
	for _, p := range []*string{&c.Gossip.Bind, &c.Gossip.Advertise, &c.API.Bind} { // memberlist does not resolve names
		*p = strings.Replace(*p, "localhost:", "127.0.0.1:", 1)
	}
	pick(&c.Gossip.Bind, gossipPort, c.TLS.On() && c.Gossip.KeyFile != "")
	pick(&c.API.Bind, apiPort, c.TLS.On())
}

// NameHost uses the machine's host name if the file does not set host.name.
func (c *Config) NameHost(hostname string) error {
	if c.Host.Name != "" {
		return nil
	}
	if err := ft.CheckName(hostname); err != nil {
		return fmt.Errorf("the machine's host name: %w; set host.name", err)
	}
	c.Host.Name = ft.HostID(hostname)
	return nil
}

// MigrationURI returns the URI of this host's libvirt for the libvirt of other hosts.
func (c *Config) MigrationURI() string { return c.expand(c.Libvirt.MigrationURI) }

// MigrateURI returns the URI to which the memory of incoming guests is sent; empty: libvirt chooses.
func (c *Config) MigrateURI() string { return c.expand(c.Libvirt.MigrateURI) }

func (c *Config) expand(uri string) string {
	return strings.ReplaceAll(uri, hostMark, string(c.Host.Name))
}

// hostMark is replaced by host.name in the URIs of [libvirt].
const hostMark = "{host}"
