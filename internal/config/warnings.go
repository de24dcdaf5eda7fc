package config

import (
	"fmt"
	"strings"

	"ftagent/internal/base/text"
)

// NobodyToJoin is the warning for a host whose cluster.join is empty. The first host of a cluster always gets it. It is
// irrelevant once the host has seen other hosts.
const NobodyToJoin = "cluster.join: it is empty, so this host waits until another one joins it"

// Warnings lists settings that are allowed but worth checking, one line each.
func (c *Config) Warnings() []string {
	var all []string
	warn := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	for _, m := range c.Unknown {
		warn("ignored: %v", m)
	}
	all = append(all, c.LabelWarnings()...)
	if c.Host.MemoryOvercommit > 1 {
		warn("host.memory_overcommit: it is %v, and a host that runs out of memory kills guests", c.Host.MemoryOvercommit)
	}
	if err := c.CheckGuestLists(); err != nil {
		all = append(all, strings.Split(err.Error(), "\n")...)
	}
	all = append(all, suspiciousEntries(c.guestLists())...)
	if c.hasOtherVoters() && len(c.Cluster.Join) == 0 {
		warn(NobodyToJoin)
	}
	if v := text.Alike(c.Host.Name, c.Cluster.Voters); v != "" {
		warn("cluster.voters: %s looks like this host, whose name is %s. Use the same name in both places, or this host does not vote", v, c.Host.Name)
	}
	if !c.TLS.On() {
		warn("tls: not set, so this host runs without a cluster and listens only on loopback")
	}
	if c.TLS.On() && c.Gossip.KeyFile == "" {
		warn("gossip.key_file: not set, so gossip is limited to loopback")
	}
	all = append(all, c.contradictions...)
	all = append(all, c.ignored...)
	if c.Migration.TLS == nil && c.Protect.TLS && c.migratesOverRDMA() {
		warn("libvirt.migrate_uri: QEMU cannot encrypt live migrations over rdma. Use tcp, or accept this with migration.tls = false")
	}
	if c.Migration.Unsafe {
		warn("migration.unsafe: libvirt no longer checks that shared disks are safe to share")
	}
	if c.Failover.Fence && (c.Failover.Mode != "auto" || len(c.Fence) == 0) {
		warn("failover.fence: it needs failover.mode = \"auto\" and a [[fence]], or no host is powered off automatically")
	}
	if scheme, _, _ := strings.Cut(c.Libvirt.MigrationURI, ":"); c.TLS.On() && scheme != "qemu+tls" && scheme != "qemu+ssh" {
		warn("libvirt.migration_uri: %s is not encrypted", scheme)
	}
	return all
}

// LabelWarnings returns those of the Warnings that name a label which this host is missing.
func (c *Config) LabelWarnings() (all []string) {
	if c.Host.Labels.Domain(c.Host.Name, c.Policy.Separation) == "" {
		all = append(all, fmt.Sprintf("host.labels: there is no %v label and none of a wider level, so no replica is moved to this host, and the placement of its guests is unknown", c.Policy.Separation))
	}
	for _, key := range c.Policy.Keys {
		if len(c.Host.Labels.More.Values(key)) == 0 {
			all = append(all, fmt.Sprintf("host.labels: there is no %s label, which policy.separation requires, so no replica is moved to this host, and the placement of its guests is unknown", key))
		}
	}
	return all
}

// hasOtherVoters reports whether cluster.voters lists any host other than this one.
func (c *Config) hasOtherVoters() bool {
	voters := c.Cluster.Voters
	return len(voters) > 1 || len(voters) == 1 && voters[0] != c.Host.Name
}
