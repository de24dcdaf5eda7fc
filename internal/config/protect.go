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

// Replication is [replication] and [colo]: the connections to secondaries of either kind, and the timings of lock-step execution.
type Replication struct {
	Mode            string // available, strict
	CheckpointDelay time.Duration
	CompareTimeout  time.Duration
	// HangAfter is how late a checkpoint may be before its secondary counts as hanging.
	HangAfter           time.Duration
	Bridge              string // the bridge to which secondaries are connected
	MaxUnprotectedPairs int
	Ports               Ports
	Address             string // replication.address, an IP address; empty: see ReplicationAddress
	Bandwidth           MiBps  // of one copy; 0: no limit
	ResyncBandwidth     MiBps  // of all that this host takes part in; 0: no limit
	ActivityLog         string // an ft.LogMode
}

// Protect is [protect].
type Protect struct {
	Kind string // colo or mirror: for guests that ftctl protect names without --kind
	TLS  bool   // disk replication is encrypted
	// OnShutdown is what happens to the protected guests of this host when it shuts down: stop or move.
	OnShutdown string
	// ResetAfter is how long a guest agent may be silent before its guest is reset; 0: for ever.
	ResetAfter time.Duration
	// AfterDelay is when a guest without a guest agent counts as up, and AfterTimeout how long another one waits for that at most.
	AfterDelay, AfterTimeout time.Duration
	// Restore makes the leader give a guest its secondary back after every event. It waits RebuildAfter for the host of a replica.
	Restore      bool
	RebuildAfter time.Duration
	// KeepDeleted is how long the replicas of a deleted guest are kept.
	KeepDeleted time.Duration
	// Replicas is how many replicas a mirrored guest gets when it is first protected, unless the operator names a number.
	Replicas int
	// WarnUnprotected makes a running guest without protection a warning, unless Ignore names it.
	WarnUnprotected bool
	Ignore          []string
}

// Failover is [failover].
type Failover struct {
	Mode         string // off, confirm, auto
	FenceAfter   time.Duration
	PromoteAfter time.Duration
	// Fence lets the leader switch lost hosts off automatically.
	Fence bool `json:",omitempty"` // omitted when false, because older agents do not know it
	// RequireWatchdog fails mirrored guests over automatically only after a watchdog or a fence device has stopped their host.
	RequireWatchdog bool `json:",omitempty"`
	// Watchdog is the device that resets this host; empty: none. It may differ between hosts.
	Watchdog string `json:"-"`
	// TolerateSilence is used by every host, and not by the leader alone.
	TolerateSilence time.Duration `json:"-"`
}

// Tolerance returns failover.tolerate_silence.
func (f Failover) Tolerance() ft.Tolerance { return ft.Tolerance(f.TolerateSilence) }

// Promotion is [promotion]: how this host promotes the secondary of a replicated pair.
type Promotion struct {
	Programs string // directory
	InGuest  string // program in the guest; empty: none
	Timeout  time.Duration
}

// Group is [group]: how this host asks an application whether a member of its group may be moved.
type Group struct {
	Programs string // directory
	InGuest  string // program in the guest; empty: none
	Timeout  time.Duration
}

// Ports is a range of TCP ports, including both ends.
type Ports struct{ First, Last int }

// The minimum number of ports: for the memory of one incoming guest, and for one secondary.
const (
	memoryPortsMin = 1
	portsMin       = 4
)

func ports(p *Ports, least int) value {
	show := func() string {
		if *p == (Ports{}) {
			return quote("")
		}
		return quote(fmt.Sprintf("%d-%d", p.First, p.Last))
	}
	return value{want: "first-last", show: show, set: func(v any) error {
		s, ok := v.(string)
		if !ok {
			return mismatch("a string", v)
		}
		first, last, _ := strings.Cut(s, "-")
		a, err1 := strconv.ParseUint(first, 10, 16)
		b, err2 := strconv.ParseUint(last, 10, 16)
		if errors.Join(err1, err2) != nil || a < 1024 || b+1 < a+uint64(least) {
			return fmt.Errorf("%q: want such as \"49300-49399\", %d ports at least, none below 1024", s, least)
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

// checkFailover makes sure that, if the network is split, the primary's guest is paused before its
// secondary is promoted.
func (c *Config) checkFailover(m *mistakes) {
	f := c.Failover
	if m.has("failover.fence_after", "failover.promote_after") || f.PromoteAfter > f.FenceAfter+ft.FenceMargin {
		return
	}
	at := "failover.promote_after"
	if m.lines[at] == 0 {
		at = "failover.fence_after"
	}
	m.add(at, "promote_after %s is too short. A host without a leader pauses its guests after %s, and they may start elsewhere only after that; want more than %s",
		formatDuration(f.PromoteAfter), formatDuration(f.FenceAfter), formatDuration(f.FenceAfter+ft.FenceMargin))
}

// ReplicationAddress returns the address on which the QEMUs of secondaries listen: replication.address, or else the
// IP address in libvirt.migrate_uri; empty: the address of the API.
func (c *Config) ReplicationAddress() string {
	if own := c.Replication.Address; own != "" {
		return own
	}
	if u, err := parseURI(c.MigrateURI()); err == nil && isAddress(u.Hostname()) {
		return u.Hostname()
	}
	return ""
}
