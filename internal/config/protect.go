package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// Replication combines the [replication] and [colo] tables: the connections to replicas and COLO secondaries, and the timing of
// lock-step execution.
type Replication struct {
	Mode            string // available, strict
	CheckpointDelay time.Duration
	CompareTimeout  time.Duration
	// HangAfter is how late a checkpoint may be before its secondary counts as hanging.
	HangAfter           time.Duration
	Bridge              string // the bridge to which secondaries are connected
	MaxUnprotectedPairs int
	Ports               Ports
	Address             string // replication.address; see Config.ReplicationAddress for the default
	Bandwidth           MiBps  // the limit for one copy; 0 means no limit
	ResyncBandwidth     MiBps  // the limit for all resyncs to and from this host; 0 means no limit
	ActivityLog         string // an ft.LogMode
}

// Protect is the [protect] table.
type Protect struct {
	Kind string // colo or mirror; the default for ftctl protect --kind
	TLS  bool   // disk replication is encrypted
	// OnShutdown is what happens to the protected guests of this host when it shuts down: stop or move.
	OnShutdown string
	// ResetAfter is how long a guest agent may be unresponsive before its guest is reset. Zero disables the reset.
	ResetAfter time.Duration
	// AfterDelay is how long after its start a guest without a guest agent counts as up. AfterTimeout is the longest that a
	// guest waits for the guests that must start before it.
	AfterDelay, AfterTimeout time.Duration
	// Restore makes the leader rebuild a guest's secondary whenever it was lost. The leader first waits RebuildAfter for the
	// host of the old replica to return.
	Restore      bool
	RebuildAfter time.Duration
	// KeepDeleted is how long the replicas of a deleted guest are kept.
	KeepDeleted time.Duration
	// KeepStale is how long a stale copy that is safe to delete is kept. Zero means until an operator discards it.
	KeepStale time.Duration
	// Replicas is how many replicas a mirrored guest gets when it is first protected, unless the operator names a number.
	Replicas int
	// WarnUnprotected raises a warning for each running guest without protection, unless Ignore lists the guest.
	WarnUnprotected bool
	Ignore          []string
	// NoClients names the libvirt networks and bridges on which no client needs the address of a guest.
	NoClients []string
}

// MovesOnShutdown reports whether the protected guests of this host continue on other hosts when it shuts down.
func (p Protect) MovesOnShutdown() bool { return p.OnShutdown == "move" }

// Failover is the [failover] table.
type Failover struct {
	Mode         string // off, confirm, auto
	FenceAfter   time.Duration
	PromoteAfter time.Duration
	// Fence lets the leader power off lost hosts automatically.
	Fence bool `json:",omitempty"` // omitted when false, which keeps the digest of the settings
	// RequireWatchdog allows an automatic failover of mirrored guests only after a watchdog or a fence device has stopped their
	// host.
	RequireWatchdog bool `json:",omitempty"`
	// Watchdog is the path of the device that resets this host, or empty if there is none. It may differ between hosts.
	Watchdog string `json:"-"`
	// TolerateSilence is failover.tolerate_silence. Every host uses it, not only the leader.
	TolerateSilence time.Duration `json:"-"`
}

// Tolerance returns failover.tolerate_silence.
func (f Failover) Tolerance() ft.Tolerance { return ft.Tolerance(f.TolerateSilence) }

// Promotion is the [promotion] table, which says how this host promotes the secondary of a replicated pair.
type Promotion struct {
	Programs string // directory
	InGuest  string // the program in the guest, or empty for none
	Timeout  time.Duration
}

// Group is the [group] table, which says how this host asks an application whether a member of its group may be moved.
type Group struct {
	Programs string // directory
	InGuest  string // the program in the guest, or empty for none
	Timeout  time.Duration
}

// Ports is a range of TCP ports, including both ends.
type Ports struct{ First, Last int }

// The minimum number of ports: for the memory of one incoming guest, and for one secondary.
const (
	memoryPortsMin = 1
	portsMin       = 4
)

// ports returns the parser for a port range, written as "first-last", that must contain at least minCount ports.
func ports(p *Ports, minCount int) value {
	show := func() string {
		if *p == (Ports{}) {
			return quote("")
		}
		return quote(fmt.Sprintf("%d-%d", p.First, p.Last))
	}
	return value{accepted: "first-last", show: show, set: func(v any) error {
		s, ok := v.(string)
		if !ok {
			return mismatch("a string", v)
		}
		first, last, _ := strings.Cut(s, "-")
		a, err1 := strconv.ParseUint(first, 10, 16)
		b, err2 := strconv.ParseUint(last, 10, 16)
		if errors.Join(err1, err2) != nil || a < 1024 || b+1 < a+uint64(minCount) {
			return fmt.Errorf("%q: use a range like \"49300-49399\", with at least %d ports and none below 1024", s, minCount)
		}
		*p = Ports{int(a), int(b)}
		return nil
	}}
}

func checkIP(s string) error {
	if a, err := netip.ParseAddr(s); err != nil || a.IsUnspecified() {
		return fmt.Errorf("%q is not an IP address that others can connect to", s)
	}
	return nil
}

// checkFailover requires promote_after to exceed fence_after by more than ft.FenceMargin. In a network partition, the primary
// is then paused before its secondary is promoted, which prevents split brain.
func (c *Config) checkFailover(m *mistakes) {
	f := c.Failover
	if m.hasMistakeAt("failover.fence_after", "failover.promote_after") || f.PromoteAfter > f.FenceAfter+ft.FenceMargin {
		return
	}
	at := "failover.promote_after"
	if m.lines[at] == 0 {
		at = "failover.fence_after"
	}
	m.add(at, "promote_after %s is too short. A host without a leader pauses its guests after %s, and they may start elsewhere only after that; want more than %s",
		formatDuration(f.PromoteAfter), formatDuration(f.FenceAfter), formatDuration(f.FenceAfter+ft.FenceMargin))
}

// ReplicationAddress returns the address on which the QEMU processes of secondaries listen. This is replication.address, or
// else the IP address in libvirt.migrate_uri. If neither is set, it returns an empty string, and the caller uses the API's
// address.
func (c *Config) ReplicationAddress() string {
	if own := c.Replication.Address; own != "" {
		return own
	}
	if u, err := parseURI(c.MigrateURI()); err == nil && isAddress(u.Hostname()) {
		return u.Hostname()
	}
	return ""
}
