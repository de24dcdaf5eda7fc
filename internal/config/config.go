// Package config decodes and validates ftagent.toml and the settings file of an archive. It also parses the sizes, speeds,
// durations and times that ftctl accepts in flags.
package config

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// DefaultPath is where ftagent looks for its configuration.
const DefaultPath = "/etc/ftagent/ftagent.toml"

// Config is the content of ftagent.toml with all defaults filled in. [Reference] lists every setting with its default and its
// meaning.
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
	Fence       []Fence   // [[fence]]
	Notify      []Notify  // [[notify]]
	Mail        []Notify  // [[mail]]
	Rules       []ft.Rule // [[rules]]
	Log         Log

	// Unknown lists the keys and enumerated values in the file that this version does not know, because they are misspelled or
	// belong to a newer version. They are ignored.
	Unknown Errors

	file  string         // for errors from CheckFiles
	lines map[string]int // line numbers of the keys that the file sets

	contradictions []string // warnings about settings that the file sets under two names
	ignored        []string // warnings about values that InEffect has left out
}

// Host is the [host] table, which describes this machine.
type Host struct {
	Name             ft.HostID // if empty, NameHost fills it in
	NIC              string    // empty means the interface of the default route
	CPUOvercommit    float64
	MemoryOvercommit float64
	DiskOvercommit   float64 // 0 means no limit
	MemoryReserve    ft.MiB
	Cordoned         bool
	Labels           ft.Labels
	Capacity         Capacity
}

// Capacity is the [host.capacity] table. Each field replaces a measured total, unless it is nil.
type Capacity struct {
	CPU    *int64
	Memory *ft.MiB
	Disk   *ft.MiB
	NIC    *Mbps
}

// Cluster is the [cluster] table.
type Cluster struct {
	Join       []string    // gossip addresses, host:port
	Voters     []ft.HostID // empty in a single-host cluster
	AutoVoters bool
	DataDir    string
	Interval   time.Duration // the time between two reports if nothing changes
}

// Gossip is the [gossip] table.
type Gossip struct {
	Bind      string // host:port
	Advertise string // host:port; derived from Bind if empty
	KeyFile   string // if empty, gossip is unencrypted and restricted to loopback
}

// API is the [api] table.
type API struct {
	Bind        string // host:port
	Advertise   string // host:port; derived from Bind if empty
	Socket      string
	SocketGroup string // the group with full access to the socket; if empty, only root has it
	// OperatorGroup and ViewerGroup are the groups that may use the socket with the operator and the viewer role. An empty name
	// grants the role to no group.
	OperatorGroup, ViewerGroup string
}

// Metrics is the [metrics] table.
type Metrics struct {
	Bind string // host:port; empty disables the listener
}

// Page is the [page] table, which configures the web UI.
type Page struct {
	Bind      string // host:port; empty disables the web UI
	TokenFile string // the file with the password; empty means no password
	Names     []string
}

// Audit is the [audit] table, which limits the age and size of this agent's audit records.
type Audit struct {
	Keep time.Duration
	Size ft.MiB
}

// Local reports whether the web UI can be reached only from this machine.
func (p Page) Local() bool { return isLoopback(p.Bind) }

// TLS is the [tls] table. It holds the paths of PEM files, which are either all set or all empty.
type TLS struct{ CA, Cert, Key string }

// On reports whether hosts use mutual TLS.
func (t TLS) On() bool { return t.CA != "" && t.Cert != "" && t.Key != "" }

// Libvirt is the [libvirt] table. The URIs may contain {host}, which Config.MigrationURI and Config.MigrateURI replace.
type Libvirt struct {
	Driver       string // rpc or native
	Socket       string // if empty, the socket that exists is used
	MigrationURI string
	MigrateURI   string // if empty, libvirt chooses
	// MigrationPorts are the ports that receive the memory of incoming guests. The zero value means the range in qemu.conf.
	MigrationPorts Ports
	Timeout        time.Duration
	SharedPaths    []string
	ReplicaPool    string
}

// Migration is the [migration] table.
type Migration struct {
	Bandwidth             MiBps         // 0 means no limit
	DowntimeMax           time.Duration // 0 means QEMU's default
	AutoConverge          bool
	AutoConvergeInitial   int // percent; 0 means QEMU's default
	AutoConvergeIncrement int // percent; 0 means QEMU's default
	PostCopy              bool
	Connections           int   // 1 disables multifd
	TLS                   *bool // nil means that the file does not set it; see Config.EncryptsMigrations
	Unsafe                bool
	Timeout               time.Duration
	TimeoutPerGiB         time.Duration
	StallTimeout          time.Duration
}

// EncryptsMigrations reports whether live migrations use TLS. Unless migration.tls is set, they are encrypted if disk mirroring is.
// The exception is RDMA, which QEMU cannot encrypt, and for which Warnings has a line.
func (c *Config) EncryptsMigrations() bool {
	if c.Migration.TLS != nil {
		return *c.Migration.TLS
	}
	return c.Protect.TLS && !c.migratesOverRDMA()
}

func (c *Config) migratesOverRDMA() bool { return strings.HasPrefix(c.Libvirt.MigrateURI, "rdma:") }

// Policy is the [policy] table. The embedded ft.Policy is the part that is included in a cluster snapshot.
type Policy struct {
	ft.Policy
	Mode string // manual, auto
	// Attempts is the maximum number of attempts per move, and Replan the maximum number of follow-up
	// plans for a run.
	Attempts, Replan int
}

// Auto is the [auto] table. It holds the limits of policy.mode = "auto", the automatic failback, and the thresholds of the mass-failure brake.
type Auto struct {
	After        time.Duration
	MovesPerHour int
	Windows      []ft.Window // empty means at any time
	Cooldown     time.Duration
	BrakeShare   float64
	BrakeWithin  time.Duration
	// Even is how much memory utilization may differ between hosts, as a fraction. Zero means no limit.
	Even float64 `json:",omitempty"` // omitted when 0, which keeps the digest of the settings
	// Failback is how long a host must be healthy before its guests return to it automatically. Zero means that they do not.
	Failback time.Duration `json:",omitempty"` // omitted when 0, which keeps the digest of the settings
}

// Verify is the [verify] table, which schedules the comparison of mirrored guests with their replicas, and test boots.
type Verify struct {
	Every     time.Duration // 0 means only on request
	Windows   []ft.Window   // empty means at any time
	Bandwidth MiBps
	BootEvery time.Duration // 0 means only on request
	BootWait  time.Duration
}

// Log is the [log] table.
type Log struct {
	Level  string // debug, info, warn, error
	Format string // auto, json, console
}

// Mbps is a network speed in Mbit/s.
type Mbps int64

// MiBps is a migration speed in MiB/s.
type MiBps int64

// The parts of the default listen addresses. The agent listens on all interfaces if the connections are encrypted, and
// otherwise on loopback.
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
	policy := ft.DefaultPolicy()
	policy.Reserve = ft.ReserveOneFailure     // A dump omits "each-replica", so that value has to remain the default of a snapshot.
	night, _ := ft.ParseWindow("* 1-4 * * *") // The text is valid.
	return &Config{
		Host:      Host{CPUOvercommit: 4, MemoryOvercommit: 1, MemoryReserve: 4096},
		Cluster:   Cluster{DataDir: "/var/lib/ftagent", Interval: 5 * time.Second},
		API:       API{Socket: "/run/ftagent/ftagent.sock"},
		Libvirt:   Libvirt{Driver: "rpc", MigrationURI: "qemu+tls://{host}/system", Timeout: 5 * time.Second},
		Migration: Migration{AutoConverge: true, Connections: 1, Timeout: time.Hour, TimeoutPerGiB: 5 * time.Minute, StallTimeout: time.Minute},
		Protect: Protect{
			Kind: "mirror", Replicas: 1, TLS: true, Restore: true, RebuildAfter: 10 * time.Minute, KeepDeleted: 72 * time.Hour, KeepStale: 72 * time.Hour,
			OnShutdown: "move", AfterDelay: 30 * time.Second, AfterTimeout: 3 * time.Minute,
		},
		Replication: Replication{
			ActivityLog: "auto", Mode: "available", CheckpointDelay: 5 * time.Second, CompareTimeout: time.Second, HangAfter: 3 * time.Second,
			Bridge: ft.COLOBridge, MaxUnprotectedPairs: 1, Ports: Ports{49300, 51299},
		},
		Failover:  Failover{Mode: "auto", FenceAfter: ft.DefaultFenceAfter, PromoteAfter: ft.DefaultPromoteAfter, TolerateSilence: ft.DefaultTolerance.HeartbeatTimeout()},
		Verify:    Verify{Every: 7 * 24 * time.Hour, Windows: []ft.Window{night}, Bandwidth: 50, BootWait: 2 * time.Minute},
		Group:     Group{Programs: "/etc/ftagent/move.d", Timeout: 10 * time.Second},
		Promotion: Promotion{Programs: "/etc/ftagent/promote.d", Timeout: 5 * time.Minute},
		Audit:     Audit{Keep: 180 * 24 * time.Hour, Size: 32},
		Policy:    Policy{Policy: policy, Mode: "manual", Attempts: 3, Replan: 2},
		Auto:      Auto{After: 5 * time.Minute, MovesPerHour: 20, Cooldown: time.Hour, BrakeShare: 0.25, BrakeWithin: 30 * time.Second},
		Log:       Log{Level: "info", Format: "auto"},
	}
}

// bindDefaults sets the default addresses. A port is only open to the network if its connections are
// encrypted.
func (c *Config) bindDefaults() {
	setDefault := func(p *string, port string, isEncrypted bool) {
		switch {
		case *p != "":
		case isEncrypted:
			*p = everywhere + port
		default:
			*p = loopback + port
		}
	}
	for _, p := range []*string{&c.Gossip.Bind, &c.Gossip.Advertise, &c.API.Bind} { // memberlist does not resolve names
		*p = strings.Replace(*p, "localhost:", "127.0.0.1:", 1)
	}
	setDefault(&c.Gossip.Bind, gossipPort, c.TLS.On() && c.Gossip.KeyFile != "")
	setDefault(&c.API.Bind, apiPort, c.TLS.On())
}

// NameHost sets host.name to the machine's host name, unless the file sets it.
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

// MigrationURI returns the URI at which the libvirt daemons of other hosts reach this host's libvirt.
func (c *Config) MigrationURI() string { return c.expand(c.Libvirt.MigrationURI) }

// MigrateURI returns the URI to which the memory of incoming guests is sent. It returns an empty string if libvirt should
// choose.
func (c *Config) MigrateURI() string { return c.expand(c.Libvirt.MigrateURI) }

func (c *Config) expand(uri string) string {
	return strings.ReplaceAll(uri, hostPlaceholder, string(c.Host.Name))
}

// hostPlaceholder is replaced by a host's name in the URIs of [libvirt] and in the settings of [[fence]].
const hostPlaceholder = "{host}"
