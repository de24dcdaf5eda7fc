package config

import (
	"time"

	"ftagent/internal/ft"
)

// key is a setting in the file: its dotted name, its meaning, and where its value is stored.
type key struct {
	name  string
	doc   string
	value value
}

// Upper limits for amounts, so that a mistyped value does not end up in a total.
const (
	sizeMax     = ft.MiB(1 << 30)  // 1024 TiB
	nicMax      = Mbps(10_000_000) // 10 Tbit
	cpuMax      = int64(1 << 20)
	overcommit  = 100
	inFlightMax = 1000
)

// keys is the table of all settings, in the order of the packaged file. Nothing else lists them:
// decoding, suggestions and the reference all use it.
func (c *Config) keys() []key {
	percent := func(p *int) value {
		v := integer(p, 1, 99)
		v.show = func() string { return "" } // default: QEMU's own
		return v
	}
	unlimited := func(p *float64) value {
		v := number(p, 1, overcommit)
		if *p == 0 {
			v.show = func() string { return "" }
		}
		return v
	}
	limit := func(p *int) value { return integer(p, 1, inFlightMax) }
	label := func(p *string) value { return str(p, "name", ft.CheckName) }
	total := func(m *ft.MiB) value { return size(m, "GiB", 0, sizeMax) }
	file := func(p *string) value { return str(p, "path", checkPath) }
	return []key{
		{"host.name", "the name of this host, unique in the cluster; default: the machine's host name", str(&c.Host.Name, "name", ft.CheckName)},
		{"host.nic", "network interface whose speed is the host's capacity; for a bridge, that of its physical ports; default: the interface of the default route", str(&c.Host.NIC, "interface", checkInterface)},
		{"host.cpu_overcommit", "vCPUs that guests may have for each CPU thread", number(&c.Host.CPUOvercommit, 0.1, overcommit)},
		{"host.memory_overcommit", "guest memory that may be assigned, relative to the machine's; 1.0 means no overcommit", number(&c.Host.MemoryOvercommit, 1, overcommit)},
		{"host.memory_reserve", "memory reserved for the host itself", size(&c.Host.MemoryReserve, "GiB", 0, sizeMax)},
		{"host.disk_overcommit", "size that thin disks may have, relative to the storage; 1.0 means no overcommit; default: any, while their data fit with a reserve", unlimited(&c.Host.DiskOvercommit)},
		{"host.cordoned", "no replica is moved to this host", boolean(&c.Host.Cordoned)},
		{"host.labels.datacenter", "the data centre of this host", label(&c.Host.Labels.Datacenter)},
		{"host.labels.pod", "its pod", label(&c.Host.Labels.Pod)},
		{"host.labels.rack", "its rack", label(&c.Host.Labels.Rack)},
		{"host.labels.chassis", "its chassis", label(&c.Host.Labels.Chassis)},
		{"host.capacity.cpu", "total vCPUs for guests; default: measured", optional(&c.Host.Capacity.CPU, func(n *int64) value { return integer(n, 0, cpuMax) })},
		{"host.capacity.memory", "total memory for guests, including huge pages; default: measured", optional(&c.Host.Capacity.Memory, total)},
		{"host.capacity.disk", "total storage for guests; default: that of the file systems of libvirt's pools", optional(&c.Host.Capacity.Disk, total)},
		{"host.capacity.nic", "total network bandwidth for guests; default: the interface's speed", optional(&c.Host.Capacity.NIC, func(m *Mbps) value { return mbps(m, "Gbit", 0, nicMax) })},

		{"cluster.join", "gossip addresses of some other hosts", texts(&c.Cluster.Join, "list of host:port", checkTarget)},
		{"cluster.auto_voters", "for a new cluster: the leader chooses 3 or 5 voters in different fault domains, and replaces one that is lost for ten minutes; later, use ftctl voters", boolean(&c.Cluster.AutoVoters)},
		{"cluster.voters", "for a new cluster: its first 1, 2, 3 or 5 voters, the same on every host; later, use ftctl voters; empty: a single host", texts(&c.Cluster.Voters, "list of names", ft.CheckName)},
		{"cluster.data_dir", "directory for the ledger and the agent's state", file(&c.Cluster.DataDir)},
		{"cluster.interval", "time between reports if nothing changes", duration(&c.Cluster.Interval, "s", 200*time.Millisecond, 5*time.Minute)},

		{"gossip.bind", "address on which gossip listens; default: 0.0.0.0:7946 with gossip.key_file and [tls], else 127.0.0.1:7946", str(&c.Gossip.Bind, "ip:port", checkBind)},
		{"gossip.advertise", "its address for the other hosts; default: derived from gossip.bind", str(&c.Gossip.Advertise, "ip:port", checkGossip)},
		{"gossip.key_file", "file with the keys that encrypt gossip: one per line, 16, 24 or 32 bytes in base64; the first one encrypts, all decrypt", file(&c.Gossip.KeyFile)},

		{"api.bind", "address on which the API listens; default: 0.0.0.0:7947; without [tls] the port is closed", str(&c.API.Bind, "host:port", checkBind)},
		{"api.advertise", "its address for the other hosts; default: derived from api.bind", str(&c.API.Advertise, "host:port", checkTarget)},
		{"api.socket", "unix socket for ftctl on this host", file(&c.API.Socket)},
		{"api.socket_group", "group that may do everything through the socket, in addition to root", str(&c.API.SocketGroup, "group", checkWord)},
		{"api.operator_group", "group that may look, make and apply plans, drain, pause and fail over through it", str(&c.API.OperatorGroup, "group", checkWord)},
		{"api.viewer_group", "group that may only look through it", str(&c.API.ViewerGroup, "group", checkWord)},

		{"metrics.bind", "address for Prometheus to read `/metrics`, by plain HTTP and without a password; default: none", str(&c.Metrics.Bind, "host:port", checkBind)},

		{"tls.ca", "certificates of the cluster's CA (PEM)", file(&c.TLS.CA)},
		{"tls.cert", "certificate of this host, for server and client (PEM)", file(&c.TLS.Cert)},
		{"tls.key", "its private key (PEM)", file(&c.TLS.Key)},

		{"libvirt.driver", "rpc (built in) or native (libvirt's own client library, in an ftagent built with it); none: a witness, which votes and has no libvirt", choice(&c.Libvirt.Driver, "rpc", "native", "none")},
		{"libvirt.socket", "socket of libvirtd or virtqemud; default: the one that exists", file(&c.Libvirt.Socket)},
		{"libvirt.migration_uri", "URI of this host's libvirt for the other hosts; {host} is host.name", str(&c.Libvirt.MigrationURI, "URI", checkMigrationURI)},
		{"libvirt.migrate_uri", "URI to which guests that move here send their memory; default: libvirt chooses", str(&c.Libvirt.MigrateURI, "URI", checkMigrateURI)},
		{"libvirt.migration_ports", "TCP ports for guests that move here; default: migration_port_min and _max of qemu.conf when ftagent was started, else 49152-49215", ports(&c.Libvirt.MigrationPorts, memoryPortsMin)},
		{"libvirt.timeout", "time limit for a call to libvirt", duration(&c.Libvirt.Timeout, "s", time.Second, time.Minute)},
		{"libvirt.shared_paths", "directories that all hosts share; disks in them are not copied", texts(&c.Libvirt.SharedPaths, "list of paths", checkPath)},

		{"migration.bandwidth", "speed limit of one migration, such as 400MiB/s", amount(&c.Migration.Bandwidth, "MiB/s", 0, 1<<20, ParseMiBps, MiBps.String)},
		{"migration.downtime_max", "how long a guest may pause at the end of a migration; default: that of QEMU", duration(&c.Migration.DowntimeMax, "ms", time.Millisecond, time.Minute)},
		{"migration.auto_converge", "slow down a guest that writes its memory faster than the network copies it", boolean(&c.Migration.AutoConverge)},
		{"migration.auto_converge_initial", "percentage by which auto_converge first slows the guest down; default: that of QEMU, 20", percent(&c.Migration.AutoConvergeInitial)},
		{"migration.auto_converge_increment", "percentage added each time; default: that of QEMU, 10", percent(&c.Migration.AutoConvergeIncrement)},
		{"migration.post_copy", "when a migration reaches its time limit, switch it to post-copy instead of aborting it; if the network then fails, the guest stops until the migration is resumed. On the destination, QEMU 7.2 needs the sysctl vm.unprivileged_userfaultfd = 1", boolean(&c.Migration.PostCopy)},
		{"migration.connections", "parallel connections for one guest's memory", integer(&c.Migration.Connections, 1, 64)},
		{"migration.tls", "encrypt migrations, with QEMU's certificates. Before QEMU 10.1 they then use at least two connections, and no post-copy", boolean(&c.Migration.TLS)},
		{"migration.unsafe", "also move guests with shared disks that libvirt does not consider safe", boolean(&c.Migration.Unsafe)},
		{"migration.timeout", "time limit of one migration", duration(&c.Migration.Timeout, "h", time.Second, 48*time.Hour)},
		{"migration.timeout_per_gib", "time limit for each GiB of memory and copied storage", duration(&c.Migration.TimeoutPerGiB, "m", time.Second, 24*time.Hour)},
		{"migration.stall_timeout", "a migration that sends nothing for this time is aborted", duration(&c.Migration.StallTimeout, "s", 5*time.Second, 24*time.Hour)},

		{"protect.kind", "what ftctl protect does without --kind: mirror the guest's disks, or run the guest twice, in lock-step (colo); ftctl cluster init writes mirror", choice(&c.Protect.Kind, "colo", "mirror")},
		{"protect.replicas", "how many replicas ftctl protect gives a new mirrored guest without --replicas", integer(&c.Protect.Replicas, 1, ft.MaxReplicas)},
		{"protect.tls", "encrypt the mirroring of disks, with QEMU's certificates in /etc/pki/qemu", boolean(&c.Protect.TLS)},
		{"protect.restore", "the leader gives a protected guest its replica back after every event; false: only with policy.mode or failover.mode auto, or if the old replica is still there", boolean(&c.Protect.Restore)},
		{"protect.rebuild_after", "how long a guest waits for the host of its replica to come back, before it gets a new one in another fault domain", duration(&c.Protect.RebuildAfter, "m", 0, 7*24*time.Hour)},
		{"protect.keep_deleted", "how long the replicas of a guest are kept after virsh undefine", duration(&c.Protect.KeepDeleted, "h", time.Minute, 365*24*time.Hour)},
		{"protect.on_shutdown", "when this host is shut down or rebooted, its protected guests stop and start again with it (stop), or first move to their replicas (move)", choice(&c.Protect.OnShutdown, "stop", "move")},
		{"protect.reset_after", "in failover.mode auto: reset a mirrored guest of this host whose connected guest agent has not answered for this time; default: never", duration(&c.Protect.ResetAfter, "s", 10*time.Second, 24*time.Hour)},
		{"protect.after_delay", "for ftctl protect --after: a guest is up when its guest agent has connected, or else this long after its start", duration(&c.Protect.AfterDelay, "s", time.Second, time.Hour)},
		{"protect.after_timeout", "for ftctl protect --after: how long a guest waits for others at most", duration(&c.Protect.AfterTimeout, "m", time.Second, time.Hour)},
		{"protect.warn_unprotected", "a running guest without protection is a warning in ftctl check, on the page and in notifications; it is counted in any case", boolean(&c.Protect.WarnUnprotected)},
		{"protect.ignore", "guests that need no protection, by their names in libvirt; they are no warning", texts(&c.Protect.Ignore, "list of names", func(string) error { return nil })},

		{"verify.every", "how often the leader has each mirrored guest compared with its replica; 0s: never; ftctl cluster init writes 7d", duration(&c.Verify.Every, "d", 0, 365*24*time.Hour)},
		{"verify.windows", "when those verifications may begin, as cron fields: minute hour day month weekday; empty: always", windows(&c.Verify.Windows)},
		{"verify.boot_every", "how often the leader has a replica of each mirrored guest booted for a test, within the same windows; 0s: never", duration(&c.Verify.BootEvery, "d", 0, 365*24*time.Hour)},
		{"verify.boot_wait", "how long such a test boot waits for the guest agent", duration(&c.Verify.BootWait, "m", time.Second, 30*time.Minute)},
		{"verify.bandwidth", "how fast a verification reads the disks of a guest of this host, and its replica; also how fast archives read the replicas on this host", amount(&c.Verify.Bandwidth, "MiB/s", 4, 1<<20, ParseMiBps, MiBps.String)},

		{"replication.address", "this host's address in the network that carries writes to replicas, resyncs, the memory of switchovers, and COLO; default: that of libvirt.migrate_uri or of the API", str(&c.Replication.Address, "IP address", checkIP)},
		{"replication.ports", "TCP ports of the replicas and COLO secondaries on this host; each needs four, and a COLO secondary two more for each additional network interface", ports(&c.Replication.Ports, portsMin)},
		{"replication.resync_bandwidth", "speed limit for all resyncs and verifications of mirrored guests to and from this host together, such as 200MiB/s; with or without it, they slow down when a guest of this host does", amount(&c.Replication.ResyncBandwidth, "MiB/s", 0, 1<<20, ParseMiBps, MiBps.String)},
		{"replication.activity_log", "when a mirrored guest of this host keeps the log that spares a comparison after a crash, unless ftctl protect --activity-log says otherwise; auto: from 32 GiB of data, and while it costs little", choice(&c.Replication.ActivityLog, "auto", "always", "never")},

		{"colo.mode", "while a move copies memory, the guest runs unprotected (available) or is paused (strict)", choice(&c.Replication.Mode, "available", "strict")},
		{"colo.checkpoint_delay", "maximum time between two checkpoints", duration(&c.Replication.CheckpointDelay, "s", 100*time.Millisecond, time.Minute)},
		{"colo.compare_timeout", "how long one half may wait for the other's packets before a checkpoint", duration(&c.Replication.CompareTimeout, "s", 50*time.Millisecond, time.Minute)},
		{"colo.hang_after", "delay of a checkpoint after which the primary continues without its secondary", duration(&c.Replication.HangAfter, "s", time.Second, time.Minute)},
		{"colo.bridge", "isolated bridge on this host for secondaries; ftagent makes br-colo itself when it is needed; make any other bridge first", str(&c.Replication.Bridge, "interface", checkInterface)},
		{"colo.max_unprotected_pairs", "COLO pairs that moves may leave unprotected at the same time", integer(&c.Replication.MaxUnprotectedPairs, 1, inFlightMax)},
		{"colo.bandwidth", "speed limit for one copy of memory or disks to a COLO secondary, or to the replica of a mirrored guest, such as 400MiB/s", amount(&c.Replication.Bandwidth, "MiB/s", 0, 1<<20, ParseMiBps, MiBps.String)},

		{"failover.mode", "what the leader does when the host of a protected guest is lost: fail over (auto), wait for ftctl failover (confirm), or nothing (off); ftctl cluster init writes auto", choice(&c.Failover.Mode, "off", "confirm", "auto")},
		{"failover.require_watchdog", "in mode auto: start a mirrored guest elsewhere only after a watchdog or a fence device has stopped its host, or else wait for ftctl failover; for single guests, see ftctl protect --require-watchdog", boolean(&c.Failover.RequireWatchdog)},
		{"failover.tolerate_silence", "how long a mirrored guest and its replica may not hear each other, while its writes wait; then the replica is outdated, or the guest is paused 2 s later and started on the other host 3 s later. A host also counts as dead that much later", duration(&c.Failover.TolerateSilence, "s", ft.DefaultTolerance.Silence(), ft.MaxTolerance.Silence())},
		{"failover.fence_after", "a host that has had no leader for this time pauses its COLO guests that are not in lock-step, and its mirrored guests that still wait for their relay; the leader switches a lost host off no sooner", duration(&c.Failover.FenceAfter, "s", 2*time.Second, time.Hour)},
		{"failover.promote_after", "how long a host must be silent before the guests of fence_after start elsewhere, and those whose replica's host has rebooted; more than fence_after plus 5 s. If its watchdog is armed, or the leader was lost at the same time, the former wait at least fence_after plus 20 s", duration(&c.Failover.PromoteAfter, "s", 2*time.Second, 2*time.Hour)},
		{"failover.fence", "in mode auto: switch off a lost host and all its guests through its `[[fence]]`, if a protected guest could then continue elsewhere", boolean(&c.Failover.Fence)},
		{"failover.watchdog", "this host's watchdog, such as /dev/watchdog0: it resets the host before another one starts its protected guests", str(&c.Failover.Watchdog, "path", checkPath)},

		{"promotion.programs", "directory with promotion programs, named after their pair or default; only root may write to it", file(&c.Promotion.Programs)},
		{"promotion.in_guest", "program inside the guest, run by its QEMU guest agent if the host has none for the pair; default: none", file(&c.Promotion.InGuest)},
		{"promotion.timeout", "time limit of a promotion", duration(&c.Promotion.Timeout, "m", time.Second, time.Hour)},

		{"group.programs", "directory with programs that say whether a member of a group may be moved, named after their group or default; only root may write to it", file(&c.Group.Programs)},
		{"group.in_guest", "program inside the guest, run by its QEMU guest agent if the host has none for the group; default: none", file(&c.Group.InGuest)},
		{"group.timeout", "time limit of such a program; after it, the member is not moved", duration(&c.Group.Timeout, "s", time.Second, time.Minute)},

		{"page.bind", "address of the web page, such as 127.0.0.1:7949; default: none", str(&c.Page.Bind, "host:port", checkBind)},
		{"page.token_file", "file with the password of the web page (any user name works); required for other machines, together with [tls]", file(&c.Page.TokenFile)},
		{"page.names", "further host names under which a browser sees the page without a token, and the metrics of metrics.bind, such as that of a proxy; the host's own names, its addresses and localhost always work", texts(&c.Page.Names, "list of names", checkDNSName)},

		{"audit.keep", "how long this agent keeps its records for `ftctl audit`", duration(&c.Audit.Keep, "d", time.Hour, 10*365*24*time.Hour)},
		{"audit.size", "maximum size of these records; the oldest are deleted", size(&c.Audit.Size, "MiB", 1, 10*1024)},

		{"policy.separation", "labels in which the hosts of a guest and of its replica must differ: a level, or a list of one level and other labels, such as `[\"rack\", \"power\"]`", separation(&c.Policy.Separation, &c.Policy.Keys)},
		{"policy.approach", "how a plan is made", enum(&c.Policy.Approach, "auto, swap, move, optimal")},
		{"policy.mode", "whether the leader rebalances automatically (auto) or only when you ask (manual)", choice(&c.Policy.Mode, "manual", "auto")},
		{"policy.attempts", "attempts for each move", integer(&c.Policy.Attempts, 1, 20)},
		{"policy.replan", "follow-up plans for moves that have failed; 0: none", integer(&c.Policy.Replan, 0, 20)},
		{"policy.weights.cpu", "weight of 1 vCPU", number(&c.Policy.Weights.CPU, 0, 1000)},
		{"policy.weights.memory", "weight of 2 GiB of memory", number(&c.Policy.Weights.Memory, 0, 1000)},
		{"policy.weights.disk", "weight of 10 GiB of storage", number(&c.Policy.Weights.Disk, 0, 1000)},
		{"policy.weights.nic", "weight of 100 Mbit/s of network", number(&c.Policy.Weights.NIC, 0, 1000)},
		{"policy.limits.cluster", "simultaneous migrations in the cluster", limit(&c.Policy.Limits.Cluster)},
		{"policy.limits.host_out", "simultaneous migrations out of a host", limit(&c.Policy.Limits.HostOut)},
		{"policy.limits.host_in", "simultaneous migrations into a host", limit(&c.Policy.Limits.HostIn)},
		{"policy.limits.domain_out", "simultaneous migrations out of a fault domain; default: no limit", optional(&c.Policy.Limits.DomainOut, limit)},
		{"policy.limits.domain_in", "simultaneous migrations into a fault domain; default: no limit", optional(&c.Policy.Limits.DomainIn, limit)},

		{"auto.after", "how long a guest's placement must be non-compliant before the automatic mode acts", duration(&c.Auto.After, "m", 0, 30*24*time.Hour)},
		{"auto.moves_per_hour", "maximum moves per hour, including those of operators; automatic plans wait beyond it", integer(&c.Auto.MovesPerHour, 1, 10000)},
		{"auto.windows", "when automatic plans may start, as cron fields: minute hour day month weekday; empty: always", windows(&c.Auto.Windows)},
		{"auto.cooldown", "how long a guest is left alone after a move of its replica, even a failed one", duration(&c.Auto.Cooldown, "h", 0, 30*24*time.Hour)},
		{"auto.even", "even out the hosts if their memory use differs by more than this share, such as 0.2, and there is nothing else to do; 0: never", number(&c.Auto.Even, 0, 1)},
		{"auto.brake_share", "if more than this share of the hosts, and at least two, are lost at once, automatic plans stop, and running plans pause for a while", number(&c.Auto.BrakeShare, 0.01, 1)},
		{"auto.brake_within", "the time in which these losses count as simultaneous", duration(&c.Auto.BrakeWithin, "s", time.Second, time.Hour)},

		{"log.level", "lowest level that is logged", choice(&c.Log.Level, "debug", "info", "warn", "error")},
		{"log.format", "auto: console on a terminal, fields in the journal, json elsewhere", choice(&c.Log.Format, "auto", "json", "console")},
	}
}

// Setting is one entry in the reference of ftagent.toml.
type Setting struct {
	Key     string // dotted name
	Values  string // valid values
	Default string // TOML; empty: there is none, or Text describes it
	Text    string
}

// Reference returns all settings, in the order of the packaged file.
func Reference() []Setting {
	var all []Setting
	for _, k := range defaults().keys() {
		if earlier, has := earlierNames[k.name]; has {
			k.doc += ". The name " + earlier + " works, too"
		}
		all = append(all, Setting{Key: k.name, Values: k.value.want, Default: k.value.show(), Text: k.doc})
	}
	return all
}
