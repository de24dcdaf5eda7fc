package config

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/migrations"
)

// key is one setting of a configuration file: its dotted name, its description for the manual, and the parser that validates
// its value and stores it in a field (see value.go).
type key struct {
	name  string
	doc   string
	value value
}

// Upper limits for amounts, so that a mistyped value cannot distort the cluster's totals.
const (
	sizeMax       = ft.MiB(1 << 30)  // 1024 TiB
	nicMax        = Mbps(10_000_000) // 10 Tbit
	cpuMax        = int64(1 << 20)
	overcommitMax = 100
	inFlightMax   = 1000
)

// keys returns the table of all settings, in the order of the packaged file. It is the only list of settings: decoding,
// spelling suggestions and the reference all use it. The descriptions become docs/configuration.md and ftagent.toml(5), which
// add the final period.
func (c *Config) keys() []key {
	percent := func(p *int) value {
		v := integer(p, 1, 99)
		v.show = func() string { return "" } // default: QEMU's own
		return v
	}
	unlimited := func(p *float64) value {
		v := number(p, 1, overcommitMax)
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
		{"host.name", "Name of this host, which must be unique in the cluster. Defaults to the machine's host name", str(&c.Host.Name, "name", ft.CheckName)},
		{"host.nic", "Network interface whose speed is the host's network capacity. For a bridge, the speed of its physical ports is used. Defaults to the interface of the default route", str(&c.Host.NIC, "interface", checkInterface)},
		{"host.cpu_overcommit", "Number of vCPUs that may be assigned to guests per CPU thread", number(&c.Host.CPUOvercommit, 0.1, overcommitMax)},
		{"host.memory_overcommit", "Memory that may be assigned to guests, as a multiple of the machine's memory. 1.0 means no overcommit", number(&c.Host.MemoryOvercommit, 1, overcommitMax)},
		{"host.memory_reserve", "Memory reserved for the host itself", size(&c.Host.MemoryReserve, "GiB", 0, sizeMax)},
		{"host.disk_overcommit", "Total size that thin disks may have, as a multiple of the storage size. 1.0 means no overcommit. By default, any size is allowed as long as the disks' data fits with a reserve", unlimited(&c.Host.DiskOvercommit)},
		{"host.cordoned", "Do not move any replica to this host", boolean(&c.Host.Cordoned)},
		{"host.labels.datacenter", "The data centre that this host is in", label(&c.Host.Labels.Datacenter)},
		{"host.labels.pod", "The pod that this host is in", label(&c.Host.Labels.Pod)},
		{"host.labels.rack", "The rack that this host is in", label(&c.Host.Labels.Rack)},
		{"host.labels.chassis", "The chassis that this host is in", label(&c.Host.Labels.Chassis)},
		{"host.capacity.cpu", "Total vCPUs for guests. Measured by default", optional(&c.Host.Capacity.CPU, func(n *int64) value { return integer(n, 0, cpuMax) })},
		{"host.capacity.memory", "Total memory for guests, including huge pages. Measured by default", optional(&c.Host.Capacity.Memory, total)},
		{"host.capacity.disk", "Total storage for guests. Defaults to the size of the file systems that hold libvirt's storage pools", optional(&c.Host.Capacity.Disk, total)},
		{"host.capacity.nic", "Total network bandwidth for guests. Defaults to the speed of the network interface", optional(&c.Host.Capacity.NIC, func(m *Mbps) value { return mbps(m, "Gbit", 0, nicMax) })},

		{"cluster.join", "Gossip addresses of some other hosts in the cluster", stringList(&c.Cluster.Join, "list of host:port", checkTarget)},
		{"cluster.auto_voters", "Let the leader choose 3 or 5 voters in different fault domains, and replace a voter that has been lost for ten minutes. Applies only to a new cluster. To change it later, use `ftctl voters`", boolean(&c.Cluster.AutoVoters)},
		{"cluster.voters", "The initial 1, 2, 3 or 5 voters of a new cluster. The list must be the same on every host. Leave it empty for a single host. To change the voters later, use `ftctl voters`", stringList(&c.Cluster.Voters, "list of names", ft.CheckName)},
		{"cluster.data_dir", "Directory for the cluster state (the Raft log) and the agent's own state", file(&c.Cluster.DataDir)},
		{"cluster.interval", "Time between two reports to the leader when nothing changes", duration(&c.Cluster.Interval, "s", 200*time.Millisecond, 5*time.Minute)},

		{"gossip.bind", "Address on which gossip listens. Defaults to 0.0.0.0:7946 if `gossip.key_file` and `[tls]` are set, and to 127.0.0.1:7946 otherwise", str(&c.Gossip.Bind, "ip:port", checkBind)},
		{"gossip.advertise", "Gossip address that other hosts connect to. Derived from `gossip.bind` by default", str(&c.Gossip.Advertise, "ip:port", checkGossip)},
		{"gossip.key_file", "File with the keys that encrypt gossip, one per line. Each key is 16, 24 or 32 bytes in base64. The first key encrypts, and all keys decrypt", file(&c.Gossip.KeyFile)},

		{"api.bind", "Address on which the API listens. Defaults to 0.0.0.0:7947. Without `[tls]`, the port is not opened", str(&c.API.Bind, "host:port", checkBind)},
		{"api.advertise", "API address that other hosts connect to. Derived from `api.bind` by default", str(&c.API.Advertise, "host:port", checkTarget)},
		{"api.socket", "Unix socket that ftctl uses on this host", file(&c.API.Socket)},
		{"api.socket_group", "Group that has full access through the socket, in addition to root", str(&c.API.SocketGroup, "group", checkGroupName)},
		{"api.operator_group", "Group that may use the socket to view the cluster, create and apply plans, drain, pause and fail over", str(&c.API.OperatorGroup, "group", checkGroupName)},
		{"api.viewer_group", "Group that has read-only access through the socket", str(&c.API.ViewerGroup, "group", checkGroupName)},

		{"metrics.bind", "Address at which Prometheus can read `/metrics`, over plain HTTP and without a password. Disabled by default", str(&c.Metrics.Bind, "host:port", checkBind)},

		{"tls.ca", "File with the certificates of the cluster's CA (PEM)", file(&c.TLS.CA)},
		{"tls.cert", "File with this host's certificate, which it uses as both server and client (PEM)", file(&c.TLS.Cert)},
		{"tls.key", "File with the private key of this host's certificate (PEM)", file(&c.TLS.Key)},

		{"libvirt.driver", "How the agent talks to libvirt. `rpc` is the built-in client. `native` uses libvirt's own client library, and needs an ftagent that was built with it. `none` makes the host a witness, which votes but has no libvirt", choice(&c.Libvirt.Driver, "rpc", "native", "none")},
		{"libvirt.socket", "Socket of libvirtd or virtqemud. By default, the agent uses whichever exists", file(&c.Libvirt.Socket)},
		{"libvirt.migration_uri", "URI at which other hosts reach this host's libvirt. {host} is replaced by `host.name`", str(&c.Libvirt.MigrationURI, "URI", checkMigrationURI)},
		{"libvirt.migrate_uri", "URI to which incoming migrations send the guest's memory. By default, libvirt chooses", str(&c.Libvirt.MigrateURI, "URI", checkMigrateURI)},
		{"libvirt.migration_ports", "TCP ports for incoming migrations. Defaults to the range from `migration_port_min` to `migration_port_max` in qemu.conf, read when ftagent starts, or else to 49152-49215", ports(&c.Libvirt.MigrationPorts, memoryPortsMin)},
		{"libvirt.timeout", "Timeout for a call to libvirt", duration(&c.Libvirt.Timeout, "s", time.Second, time.Minute)},
		{"libvirt.shared_paths", "Directories on storage that all hosts share. Disks in these directories are not copied", stringList(&c.Libvirt.SharedPaths, "list of paths", checkPath)},
		{"libvirt.replica_pool", "Storage pool for a replica's image if this host has no local pool with the same directory or the same name as the guest's pool. A volume group takes only the replicas of volumes", str(&c.Libvirt.ReplicaPool, "name", checkPoolName)},

		{"migration.bandwidth", "Bandwidth limit for one migration, such as 400MiB/s", amount(&c.Migration.Bandwidth, "MiB/s", 0, 1<<20, ParseMiBps, MiBps.String)},
		{"migration.downtime_max", "Longest pause that a guest may have at the end of a migration. By default, QEMU's own limit applies", duration(&c.Migration.DowntimeMax, "ms", time.Millisecond, time.Minute)},
		{"migration.auto_converge", "Throttle a guest that writes to its memory faster than the network can copy it", boolean(&c.Migration.AutoConverge)},
		{"migration.auto_converge_initial", "Percentage by which `auto_converge` first throttles the guest. QEMU's default is 20", percent(&c.Migration.AutoConvergeInitial)},
		{"migration.auto_converge_increment", "Percentage by which the throttling increases at each step. QEMU's default is 10", percent(&c.Migration.AutoConvergeIncrement)},
		{"migration.post_copy", "Switch a migration to post-copy when it reaches its timeout, instead of aborting it. It needs `tls = false`. If the network fails during post-copy, the guest stops until the migration is resumed. QEMU 7.2 needs the sysctl `vm.unprivileged_userfaultfd = 1` on the destination", boolean(&c.Migration.PostCopy)},
		{"migration.connections", "Number of parallel connections for one guest's memory", integer(&c.Migration.Connections, 1, 64)},
		{"migration.tls", "Encrypt live migrations with QEMU's certificates. By default, they are encrypted if `protect.tls` is true, except over RDMA. An encrypted migration uses at least two connections, and never uses post-copy", optionalBoolean(&c.Migration.TLS)},
		{"migration.unsafe", "Also migrate guests whose shared disks libvirt does not consider safe to share", boolean(&c.Migration.Unsafe)},
		{"migration.timeout", "Timeout for one migration", duration(&c.Migration.Timeout, "h", time.Second, 48*time.Hour)},
		{"migration.timeout_per_gib", "Timeout for each GiB of memory and copied storage", duration(&c.Migration.TimeoutPerGiB, "m", time.Second, 24*time.Hour)},
		{"migration.stall_timeout", "Abort a migration that has sent nothing for this long", duration(&c.Migration.StallTimeout, "s", 5*time.Second, 24*time.Hour)},

		{"protect.kind", "Kind of protection that `ftctl protect` uses without `--kind`. `mirror` mirrors the guest's disks. `colo` runs the guest twice, in lock-step", choice(&c.Protect.Kind, "colo", "mirror")},
		{"protect.replicas", "Number of replicas that `ftctl protect` gives a newly mirrored guest without `--replicas`", integer(&c.Protect.Replicas, 1, ft.MaxReplicas)},
		{"protect.tls", "Encrypt disk mirroring, switchovers and, by default, live migrations with QEMU's certificates in /etc/pki/qemu", boolean(&c.Protect.TLS)},
		{"protect.restore", "Let the leader rebuild a protected guest's replica whenever it is lost. If this is false, the leader does so only if `policy.mode` or `failover.mode` is `auto`, or if the old replica still exists", boolean(&c.Protect.Restore)},
		{"protect.rebuild_after", "How long to wait for the host of a replica to come back online before the guest gets a new replica in another fault domain", duration(&c.Protect.RebuildAfter, "m", 0, 7*24*time.Hour)},
		{"protect.keep_deleted", "How long the replicas of a guest are kept after `virsh undefine`", duration(&c.Protect.KeepDeleted, "h", time.Minute, 365*24*time.Hour)},
		{"protect.keep_stale", "How long after a clean failover the guest's old copy is kept. The leader deletes it only while the guest is fully protected. 0s keeps it until `ftctl discard`", duration(&c.Protect.KeepStale, "h", 0, 365*24*time.Hour)},
		{"protect.on_shutdown", "What happens to this host's protected guests when the host is shut down or rebooted. With `move`, they first move to the hosts of their replicas, and a guest that cannot move is failed over if the host stays offline for ten minutes. With `stop`, they stop, and start again only with the host", choice(&c.Protect.OnShutdown, "stop", "move")},
		{"protect.reset_after", "Reset a mirrored guest on this host if its guest agent is connected but has not responded for this long. Applies only if `failover.mode` is `auto`. Disabled by default", duration(&c.Protect.ResetAfter, "s", 10*time.Second, 24*time.Hour)},
		{"protect.after_delay", "For the start order of `ftctl protect --after`, a guest counts as up once its guest agent has connected, or otherwise this long after its start", duration(&c.Protect.AfterDelay, "s", time.Second, time.Hour)},
		{"protect.after_timeout", "Longest time that a guest waits for the guests named with `ftctl protect --after`", duration(&c.Protect.AfterTimeout, "m", time.Second, time.Hour)},
		{"protect.warn_unprotected", "Show a warning for each running guest without protection in `ftctl check`, the web UI and notifications. Such guests are counted even if this is false", boolean(&c.Protect.WarnUnprotected)},
		{"protect.ignore", "Guests that need no protection, by their names in libvirt or by patterns such as `runner-*`. They cause no warning, and standing rules skip them", stringList(&c.Protect.Ignore, "list of names", func(string) error { return nil })},
		{"protect.no_clients", "libvirt networks and bridges on which no client needs the address of a guest, such as a NAT network whose guests make only outgoing connections. A guest on such a network is protected without an address hook", stringList(&c.Protect.NoClients, "list of names", func(string) error { return nil })},

		{"verify.every", "How often the leader verifies each mirrored guest against its replica. 0s disables scheduled verification", duration(&c.Verify.Every, "d", 0, 365*24*time.Hour)},
		{"verify.windows", "Time windows in which scheduled verifications may start, each as five cron fields (minute, hour, day, month, weekday). An empty list means at any time", windows(&c.Verify.Windows)},
		{"verify.boot_every", "How often the leader test-boots a replica of each mirrored guest, within `verify.windows`. 0s disables scheduled test boots", duration(&c.Verify.BootEvery, "d", 0, 365*24*time.Hour)},
		{"verify.boot_wait", "How long a scheduled test boot waits for the guest agent", duration(&c.Verify.BootWait, "m", time.Second, 30*time.Minute)},
		{"verify.bandwidth", "Rate at which a verification reads the disks of a guest on this host, and its replica. It also limits how fast archives (backup servers) read the replicas on this host", amount(&c.Verify.Bandwidth, "MiB/s", 4, 1<<20, ParseMiBps, MiBps.String)},

		{"replication.address", "This host's address in the replication network, which carries writes to replicas, resyncs, guest memory during switchovers, and COLO traffic. Defaults to the address in `libvirt.migrate_uri`, or else to the API's address", str(&c.Replication.Address, "IP address", checkIP)},
		{"replication.ports", "TCP ports for the replicas and COLO secondaries on this host. Each needs four ports, and a COLO secondary needs two more for each additional network interface", ports(&c.Replication.Ports, portsMin)},
		{"replication.resync_bandwidth", "Total bandwidth limit for all resyncs and verifications of mirrored guests to and from this host, such as 200MiB/s. With or without a limit, they back off when a guest on this host slows down", amount(&c.Replication.ResyncBandwidth, "MiB/s", 0, 1<<20, ParseMiBps, MiBps.String)},
		{"replication.activity_log", "When a mirrored guest on this host keeps an activity log, which avoids comparing all of its data after a crash. `auto` keeps one for guests with at least 32 GiB of data, as long as its overhead is low. `ftctl protect --activity-log` overrides this for a single guest", choice(&c.Replication.ActivityLog, "auto", "always", "never")},

		{"colo.mode", "What happens to a guest while its memory is copied to move its secondary. With `available`, the guest keeps running unprotected. With `strict`, it is paused", choice(&c.Replication.Mode, "available", "strict")},
		{"colo.checkpoint_delay", "Maximum time between two checkpoints", duration(&c.Replication.CheckpointDelay, "s", 100*time.Millisecond, time.Minute)},
		{"colo.compare_timeout", "How long the primary or the secondary may wait for the other's network packets before a checkpoint is taken", duration(&c.Replication.CompareTimeout, "s", 50*time.Millisecond, time.Minute)},
		{"colo.hang_after", "How late a checkpoint may be before the primary continues without its secondary", duration(&c.Replication.HangAfter, "s", time.Second, time.Minute)},
		{"colo.bridge", "Isolated bridge for the secondaries on this host. ftagent creates br-colo automatically when it is needed. You must create any other bridge yourself", str(&c.Replication.Bridge, "interface", checkInterface)},
		{"colo.max_unprotected_pairs", "Maximum number of COLO pairs that may be unprotected at the same time because of moves", integer(&c.Replication.MaxUnprotectedPairs, 1, inFlightMax)},
		{"colo.bandwidth", "Bandwidth limit for one copy of memory or disks to a COLO secondary or to the replica of a mirrored guest, such as 400MiB/s", amount(&c.Replication.Bandwidth, "MiB/s", 0, 1<<20, ParseMiBps, MiBps.String)},

		{"failover.mode", "What the leader does when the host of a protected guest is lost. `auto` fails the guest over, `confirm` waits for `ftctl failover`, and `off` does nothing", choice(&c.Failover.Mode, "off", "confirm", "auto")},
		{"failover.require_watchdog", "In `auto` mode, fail over a mirrored guest only after a watchdog or a fence device has stopped its host, and otherwise wait for `ftctl failover`. To require this for individual guests, use `ftctl protect --require-watchdog`", boolean(&c.Failover.RequireWatchdog)},
		{"failover.tolerate_silence", "How long a mirrored guest and its replica may be out of contact. The guest's writes wait during this time. When it expires, the replica is outdated. If that is not possible, the guest is paused 2 s after the expiry, and started on the replica's host 3 s after the expiry. Raising this value also delays declaring a host dead by the same amount", duration(&c.Failover.TolerateSilence, "s", ft.DefaultTolerance.HeartbeatTimeout(), ft.MaxTolerance.HeartbeatTimeout())},
		{"failover.fence_after", "How long a host may be without a leader before it pauses the guests that depend on the leader's lease. These are COLO guests that are not in lock-step, and mirrored guests that do not use the relay yet. The leader also waits at least this long before it powers off a lost host", duration(&c.Failover.FenceAfter, "s", 2*time.Second, time.Hour)},
		{"failover.promote_after", "How long a host must be unreachable before two kinds of guests start elsewhere: those that `fence_after` pauses, and those whose replica's host has rebooted. It must exceed `fence_after` by more than 5 s. If the host's watchdog is armed, or the leader was lost at the same time, guests of the first kind wait at least `fence_after` plus 20 s", duration(&c.Failover.PromoteAfter, "s", 2*time.Second, 2*time.Hour)},
		{"failover.fence", "In `auto` mode, power off a lost host through its `[[fence]]` devices if that allows a protected guest to continue elsewhere. This stops all guests on that host", boolean(&c.Failover.Fence)},
		{"failover.watchdog", "This host's watchdog device, such as /dev/watchdog0. The watchdog resets the host before another host starts its protected guests", str(&c.Failover.Watchdog, "path", checkPath)},

		{"promotion.programs", "Directory with promotion programs. Each is named after its pair, or is named `default`. Only root may have write access to the directory", file(&c.Promotion.Programs)},
		{"promotion.in_guest", "Promotion program inside the guest. The QEMU guest agent runs it if the host has no program for the pair. Not set by default", file(&c.Promotion.InGuest)},
		{"promotion.timeout", "Timeout for a promotion", duration(&c.Promotion.Timeout, "m", time.Second, time.Hour)},

		{"group.programs", "Directory with programs that decide whether a member of a group may be moved. Each is named after its group, or is named `default`. Only root may have write access to the directory", file(&c.Group.Programs)},
		{"group.in_guest", "Program inside the guest that decides whether the guest may be moved. The QEMU guest agent runs it if the host has no program for the group. Not set by default", file(&c.Group.InGuest)},
		{"group.timeout", "Timeout for these programs. If it expires, the member is not moved", duration(&c.Group.Timeout, "s", time.Second, time.Minute)},

		{"page.bind", "Address on which the web UI listens, such as 127.0.0.1:7949. Disabled by default", str(&c.Page.Bind, "host:port", checkBind)},
		{"page.token_file", "File with the password of the web UI. Any user name is accepted. Access from other machines requires this setting and `[tls]`", file(&c.Page.TokenFile)},
		{"page.names", "Additional host names, such as that of a proxy, under which a browser may open the web UI when it has no password, and the metrics at `metrics.bind`. The host's own names, its addresses and localhost are always accepted", stringList(&c.Page.Names, "list of names", checkDNSName)},

		{"audit.keep", "How long this agent keeps its records for `ftctl audit`", duration(&c.Audit.Keep, "d", time.Hour, 10*365*24*time.Hour)},
		{"audit.size", "Maximum total size of the audit records. The oldest records are deleted first", size(&c.Audit.Size, "MiB", 1, 10*1024)},

		{"policy.separation", "Labels in which the hosts of a guest and its replica must differ. Give a level, or a list of one level and custom labels, such as `[\"rack\", \"power\"]`", separation(&c.Policy.Separation, &c.Policy.Keys)},
		{"policy.reserve", "Memory and vCPUs that a host keeps free for failovers. `each-replica` reserves for all of its replicas at once, and `one-failure` only for those of the worst single fault domain", enum(&c.Policy.Reserve, "each-replica, one-failure")},
		{"policy.approach", "Algorithm that the planner uses to create a plan", enum(&c.Policy.Approach, "auto, swap, move, optimal")},
		{"policy.mode", "Whether the leader rebalances automatically (`auto`) or only on request (`manual`)", choice(&c.Policy.Mode, "manual", "auto")},
		{"policy.attempts", "Maximum number of attempts for each move", integer(&c.Policy.Attempts, 1, 20)},
		{"policy.replan", "Maximum number of follow-up plans for moves that failed. 0 disables them", integer(&c.Policy.Replan, 0, 20)},
		{"policy.weights.cpu", "Weight of 1 vCPU", number(&c.Policy.Weights.CPU, 0, 1000)},
		{"policy.weights.memory", "Weight of 2 GiB of memory", number(&c.Policy.Weights.Memory, 0, 1000)},
		{"policy.weights.disk", "Weight of 10 GiB of storage", number(&c.Policy.Weights.Disk, 0, 1000)},
		{"policy.weights.nic", "Weight of 100 Mbit/s of network bandwidth", number(&c.Policy.Weights.NIC, 0, 1000)},
		{"policy.limits.cluster", "Maximum simultaneous migrations in the cluster", limit(&c.Policy.Limits.Cluster)},
		{"policy.limits.host_out", "Maximum simultaneous migrations out of one host", limit(&c.Policy.Limits.HostOut)},
		{"policy.limits.host_in", "Maximum simultaneous migrations into one host", limit(&c.Policy.Limits.HostIn)},
		{"policy.limits.domain_out", "Maximum simultaneous migrations out of one fault domain. Unlimited by default", optional(&c.Policy.Limits.DomainOut, limit)},
		{"policy.limits.domain_in", "Maximum simultaneous migrations into one fault domain. Unlimited by default", optional(&c.Policy.Limits.DomainIn, limit)},

		{"auto.after", "How long a guest's placement must be non-compliant before the automatic mode corrects it", duration(&c.Auto.After, "m", 0, 30*24*time.Hour)},
		{"auto.moves_per_hour", "Maximum number of moves per hour, including moves that operators started. Automatic plans wait when the limit is reached", integer(&c.Auto.MovesPerHour, 1, 10000)},
		{"auto.windows", "Time windows in which automatic plans and the steps of automatic failbacks may start, each as five cron fields (minute, hour, day, month, weekday). An empty list means at any time", windows(&c.Auto.Windows)},
		{"auto.cooldown", "How long the automatic mode leaves a guest alone after a move of its replica, even if the move failed", duration(&c.Auto.Cooldown, "h", 0, 30*24*time.Hour)},
		{"auto.even", "Balance the hosts when their memory utilization differs by more than this fraction, such as 0.2, and there is nothing else to do. 0 disables balancing", number(&c.Auto.Even, 0, 1)},
		{"auto.failback", "How long a host must be healthy before the guests that prefer it return to it automatically. This does not depend on `policy.mode`. 0s leaves it to `ftctl failback`", duration(&c.Auto.Failback, "m", 0, 30*24*time.Hour)},
		{"auto.brake_share", "Threshold of the mass-failure brake. If more than this fraction of the hosts, and at least two hosts, are lost at once, automatic plans stop and running plans pause for a while", number(&c.Auto.BrakeShare, 0.01, 1)},
		{"auto.brake_within", "Period within which host losses count as simultaneous for the mass-failure brake", duration(&c.Auto.BrakeWithin, "s", time.Second, time.Hour)},

		{"log.level", "Lowest level that is logged", choice(&c.Log.Level, "debug", "info", "warn", "error")},
		{"log.format", "Format of the log. `auto` uses `console` on a terminal, structured fields in the systemd journal, and `json` elsewhere", choice(&c.Log.Format, "auto", "json", "console")},
	}
}

// Setting is one entry in the reference of ftagent.toml.
type Setting struct {
	Key     string // dotted name
	Values  string // valid values
	Default string // in TOML; empty if there is no default or Text describes it
	Text    string
}

// Reference returns all settings, in the order of the packaged file.
func Reference() []Setting {
	var all []Setting
	for _, k := range defaults().keys() {
		if earlier, renamed := migrations.RenamedSettings()[k.name]; renamed {
			k.doc += ". The older name `" + earlier + "` is also accepted"
		}
		all = append(all, Setting{Key: k.name, Values: k.value.accepted, Default: k.value.show(), Text: k.doc})
	}
	return all
}
