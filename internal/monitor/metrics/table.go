package metrics

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/relay"
)

// metric defines one metric by its name, labels, help text and the source of its values.
type metric struct {
	name      string
	labels    []string
	help      string
	isCounter bool // The metric is a counter rather than a gauge.
	// In the table, exactly one of these functions provides the values. ofCluster is called only on the leader.
	ofAgent   func(*Sample, put)
	ofCluster func(*Cluster, put)
}

// put emits one series, given its value and the values of its labels.
type put func(v float64, labels ...string)

func (m *metric) desc() *prometheus.Desc { return prometheus.NewDesc(m.name, m.help, m.labels, nil) }

// These metrics count events as they happen, on the host that is the leader at the time.
var (
	moves = metric{
		name: "ftagent_moves_total", labels: []string{"outcome"}, isCounter: true,
		help: "Moves that ended while this host was the leader, by outcome: done, failed or skipped.",
	}
	failovers = metric{
		name: "ftagent_failovers_total", labels: []string{"outcome"}, isCounter: true,
		help: "Failovers that ended while this host was the leader, by outcome: done or failed. Switchovers, drills and self-tests do not count.",
	}
	restarts = metric{
		name: "ftagent_guest_restarts_total", isCounter: true,
		help: "Restarts of crashed guests on their own hosts that this host ordered while it was the leader.",
	}
	moveDuration = metric{
		name: "ftagent_move_duration_seconds",
		help: "Duration of the moves that completed while this host was the leader (histogram).",
	}
)

// table defines all metrics that are read from a Sample. The number of series depends only on the numbers of hosts, guests and
// fault domains.
var table = []metric{
	{
		name: "ftagent_build_info", labels: []string{"version"}, help: "Always 1; the label has the version of the agent.",
		ofAgent: func(s *Sample, put put) { put(1, s.Version) },
	},
	{
		name: "ftagent_leads", help: "1 on the leader, 0 on the other hosts.",
		ofAgent: func(s *Sample, put put) { put(boolValue(s.Leads)) },
	},
	{
		name: "ftagent_term", help: "Newest Raft term that this host knows; it increases with each election.",
		ofAgent: func(s *Sample, put put) { put(float64(s.Term)) },
	},
	{
		name: "ftagent_quorum", help: "1 while this voter reaches a majority of the voters.",
		ofAgent: func(s *Sample, put put) {
			if s.Voter != nil {
				put(boolValue(s.Voter.Majority))
			}
		},
	},
	{
		name: "ftagent_ledger_version", help: "Format version of this voter's copy of the cluster state; it is the same on all voters.",
		ofAgent: func(s *Sample, put put) {
			if s.Voter != nil {
				put(float64(s.Voter.LedgerVersion))
			}
		},
	},
	{
		name: "ftagent_certificate_expiry_timestamp_seconds", labels: []string{"certificate"},
		help: "Expiry of this host's certificate, and the earliest expiry of the CA certificates that it trusts, as Unix time.",
		ofAgent: func(s *Sample, put put) {
			for name, end := range s.Certificates {
				put(float64(end.Unix()), name)
			}
		},
	},
	{
		name: "ftagent_libvirt_up", help: "1 while this host's libvirt answers.",
		ofAgent: func(s *Sample, put put) { put(boolValue(s.LibvirtUp)) },
	},
	{
		name: "ftagent_guests", labels: []string{"role"}, help: "Running guests on this host by their role in a pair; the role none means that a guest is in no pair.",
		ofAgent: func(s *Sample, put put) {
			if s.Guests != nil {
				for _, r := range []ft.Role{ft.RoleUnset, ft.RolePrimary, ft.RoleSecondary} {
					put(float64(s.Guests[r]), cmp.Or(r.String(), "none"))
				}
			}
		},
	},
	ofPool("free_bytes", "Free space of a storage pool of this host that has thin disks.", func(p ft.PoolUse) float64 { return float64(p.FreeGiB << 30) }),
	ofPool("filling", "1 while thin disks are about to fill a storage pool of this host.", func(p ft.PoolUse) float64 { return boolValue(p.Fills != "") }),
	{
		name: "ftagent_thin_disk_allocated_bytes", labels: []string{"guest", "disk", "pool"}, help: "Allocated data in a thin disk of a guest or replica on this host.",
		ofAgent: func(s *Sample, put put) {
			for _, g := range s.Domains {
				for _, d := range g.Thin {
					put(float64(d.Data<<20), g.Name, d.Target, d.Pool)
				}
			}
		},
	},
	{
		name: "ftagent_relay_up", help: "1 while this host's relay answers. While it is down, the writes of mirrored guests wait.",
		ofAgent: func(s *Sample, put put) {
			if s.Relay != nil {
				put(boolValue(s.Relay.Up))
			}
		},
	},
	ofRelay("writes_total", "Writes and flushes of a mirrored guest that this host's relay has acknowledged.",
		func(g relay.Guest) float64 { return float64(g.Counters.Writes) }),
	ofRelay("write_seconds_total", "Total time that a guest's writes and flushes have spent in the relay and the replicas. Divide it by ftagent_relay_writes_total for the mean latency.",
		func(g relay.Guest) float64 { return g.Counters.Latency.Seconds() }),
	ofRelay("written_bytes_total", "Data in the writes of a mirrored guest that this host's relay has acknowledged.",
		func(g relay.Guest) float64 { return float64(g.Counters.Bytes) }),
	ofRelay("resync_bytes_total", "Data that resyncs of the guest have passed to the relay.",
		func(g relay.Guest) float64 { return float64(g.Counters.ResyncBytes) }),
	ofRelay("held_seconds_total", "Time for which the relay has held writes of the guest because a replica was lost.",
		func(g relay.Guest) float64 { return g.Counters.Held.Seconds() }),
	ofRelay("waiting_seconds", "How long requests have waited for a replica of the guest that makes no progress.", longestWait),

	{
		name: "ftagent_cluster_guests", labels: []string{"status"},
		help: "Number of guests in the cluster by status: down, unknown, degraded, syncing, suspended, unprotected, standby-only, ignored (by protect.ignore), protected, paused or off. Each guest counts once.",
		ofCluster: func(c *Cluster, put put) {
			for _, n := range summary.StateCounts(c.Status.GuestCount) {
				put(float64(n.N), string(n.DisplayState))
			}
		},
	},
	{
		name: "ftagent_guest_status", labels: []string{"guest", "uuid", "host", "state", "protection"},
		help: "Always 1; the labels have the state and the protection of the guest, as in ftctl guests.",
		ofCluster: func(c *Cluster, put put) {
			seen := map[[3]string]bool{} // Two pairs that no host reports can have the same labels, and a duplicate series would fail the scrape.
			for i := range c.Status.Guests {
				g := &c.Status.Guests[i]
				if key := [3]string{g.Name, g.UUID, string(g.Host)}; !seen[key] {
					seen[key] = true
					put(1, g.Name, g.UUID, string(g.Host), string(g.State), string(g.Protection))
				}
			}
		},
	},
	{
		name: "ftagent_pairs", labels: []string{"mechanism", "status"}, help: "Number of pairs by kind and status.",
		ofCluster: collectPairCounts,
	},
	{
		name: "ftagent_pairs_in_one_domain", labels: []string{"by"},
		help: "Number of pairs with all instances in one fault domain, for each label in policy.separation.",
		ofCluster: func(c *Cluster, put put) {
			put(float64(inOneDomain(&c.Status)), c.Status.Level.String())
			for _, k := range c.Status.Keys {
				put(float64(k.Shared), k.Key)
			}
		},
	},
	{
		name: "ftagent_pair_status", labels: []string{"pair", "status"}, help: "Always 1; the label has the status of the pair.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Pairs {
				put(1, c.Status.Pairs[i].Name, c.Status.Pairs[i].Status.String())
			}
		},
	},
	{
		name: "ftagent_pair_lost", labels: []string{"pair", "half"},
		help: "1 while an instance of the pair is lost with its host; the label says which: primary, secondary or both. Absent for other pairs.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Pairs {
				if p := &c.Status.Pairs[i]; p.Lost != overview.LostNothing {
					put(1, p.Name, p.Lost.String())
				}
			}
		},
	},
	{
		name: "ftagent_pair_exposed", labels: []string{"pair"},
		help: "1 if the loss of the primary's host would take the guest down now, although the pair is compliant; for example, while its disks are being copied, or if its replica's host is short of capacity.",
		ofCluster: func(c *Cluster, put put) {
			lacksCapacity := pairsLackingCapacity(&c.Status)
			for i := range c.Status.Pairs {
				p := &c.Status.Pairs[i]
				put(boolValue(p.Exposed() || lacksCapacity[p.Name]), p.Name)
			}
		},
	},
	{
		name: "ftagent_pair_suspended", labels: []string{"pair"},
		help: "1 if the pair is unprotected only because an operator has suspended its mirroring, for example with ftctl suspend-mirror.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Pairs {
				put(boolValue(c.Status.Pairs[i].Suspended()), c.Status.Pairs[i].Name)
			}
		},
	},
	{
		name: "ftagent_pair_off", labels: []string{"pair"},
		help: "1 if the guest of the pair was shut off, saved or paused on purpose. The status of the pair is then no reason for an alert.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Pairs {
				put(boolValue(c.Status.Pairs[i].Stopped.Rests()), c.Status.Pairs[i].Name)
			}
		},
	},
	{
		name: "ftagent_pair_verified_timestamp_seconds", labels: []string{"pair"},
		help:      "Start of the last verification of a mirrored guest's replica that completed or found a difference, as Unix time. Absent if there was none.",
		ofCluster: ofVerified(func(v *ft.Verification) float64 { return float64(v.Began.Unix()) }),
	},
	{
		name: "ftagent_pair_verified_different_bytes", labels: []string{"pair"},
		help:      "Data of the replica that differed from the guest's disks at the last verification.",
		ofCluster: ofVerified(func(v *ft.Verification) float64 { return float64(v.DifferentBytes) }),
	},
	{
		name: "ftagent_guest_restore_points", labels: []string{"guest", "pair", "archive"},
		help:      "Number of restore points that an archive has of a guest that it may back up.",
		ofCluster: ofArchived(func(a ft.Archived) (float64, bool) { return float64(a.Points), true }),
	},
	{
		name: "ftagent_guest_restore_point_age_seconds", labels: []string{"guest", "pair", "archive"},
		help:      "Age of a guest's newest restore point on an archive, which is the data that a site failure would lose. Absent if there is none.",
		ofCluster: ofArchived(func(a ft.Archived) (float64, bool) { return float64(a.AgeS), !a.Last.IsZero() }),
	},
	{
		name: "ftagent_pair_unprotected_seconds_total", labels: []string{"pair"}, isCounter: true,
		help: "Total time that the pair had no secondary.",
		ofCluster: func(c *Cluster, put put) {
			for _, x := range c.Exposures {
				put(float64(x.UnprotectedS)+float64(x.MovesUnprotectedMS)/1000, x.Pair)
			}
		},
	},
	{
		name: "ftagent_pair_copy_lag_seconds", labels: []string{"pair"},
		help:      "How far the secondary is behind: time since the last checkpoint of a COLO pair, or since a mirrored guest's replica was cut off; 0 means up to date.",
		ofCluster: collectLags,
	},
	{
		name: "ftagent_pair_replicas_wanted", labels: []string{"pair"},
		help:      "Number of replicas that a running mirrored guest should have.",
		ofCluster: ofReplicas(func(s summary.Set) int { return s.Wanted }),
	},
	{
		name: "ftagent_pair_replicas_in_sync", labels: []string{"pair"},
		help:      "Number of replicas of a running mirrored guest that have every acknowledged write, and whose hosts could start it.",
		ofCluster: ofReplicas(func(s summary.Set) int { return len(s.InSync()) }),
	},
	{
		name: "ftagent_stopped_guest_copies", labels: []string{"pair"},
		help:      "Number of hosts that have the current data of a mirrored guest that is shut off, including its own host.",
		ofCluster: ofStopped(func(g *overview.GuestStatus) int { return len(g.Copies) }),
	},
	{
		name: "ftagent_stopped_guest_copies_wanted", labels: []string{"pair"},
		help:      "Number of hosts that should have the data of a mirrored guest that is shut off.",
		ofCluster: ofStopped(summary.CopiesWanted),
	},
	{
		name: "ftagent_first_copy", labels: []string{"pair"},
		help: "1 while the first replica of the pair's guest is being created. The guest has lost no protection, so this needs no critical alert.",
		ofCluster: func(c *Cluster, put put) {
			for _, g := range summary.Where(&c.Status, summary.FirstCopy) {
				put(1, g.Pair)
			}
		},
	},
	{
		name: "ftagent_rule_first_copy", labels: []string{"pair"},
		help: "1 while a standing rule creates the first replica of the pair's guest.",
		ofCluster: func(c *Cluster, put put) {
			for _, g := range summary.Where(&c.Status, summary.FirstCopyByRule) {
				put(1, g.Pair)
			}
		},
	},
	{
		name: "ftagent_rule_guests", labels: []string{"stage"},
		help: "Number of guests that match a standing rule and have had no replica yet: waiting, copying, refused, exempt or left-out.",
		ofCluster: func(c *Cluster, put put) {
			for _, stage := range []ft.RuleStage{ft.RuleWaiting, ft.RuleCopying, ft.RuleRefused, ft.RuleExempt, ft.RuleLeftOut} {
				put(float64(len(summary.AtStage(&c.Status, stage))), string(stage))
			}
		},
	},
	{
		name: "ftagent_group_status", labels: []string{"group", "status"},
		help: "Always 1; the label has the status of the group. It is compliant if enough members survive the loss of any one fault domain.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Groups {
				put(1, c.Status.Groups[i].Name, c.Status.Groups[i].Status.String())
			}
		},
	},
	{
		name: "ftagent_group_members", labels: []string{"group"}, help: "Number of running members of the group.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Groups {
				put(float64(c.Status.Groups[i].Running), c.Status.Groups[i].Name)
			}
		},
	},
	{
		name: "ftagent_host_state", labels: []string{"host", "state"}, help: "Always 1; the label has the state of the host: alive, suspect or dead.",
		ofCluster: func(c *Cluster, put put) {
			for i := range c.Status.Hosts {
				put(1, string(c.Status.Hosts[i].Name), c.Status.Hosts[i].State.String())
			}
		},
	},
	hostMemoryMetric,
	headroomMetric,
	domainTotalMetric("cpus", "vCPUs", func(r ft.Resources) int64 { return r.CPU }, 1),
	domainFreeMetric("cpus", "vCPUs", func(r ft.Resources) int64 { return r.CPU }, 1),
	domainTotalMetric("memory_bytes", "memory", func(r ft.Resources) int64 { return r.MemoryMiB }, 1<<20),
	domainFreeMetric("memory_bytes", "memory", func(r ft.Resources) int64 { return r.MemoryMiB }, 1<<20),
	domainTotalMetric("disk_bytes", "storage", diskGiB, 1<<30),
	domainFreeMetric("disk_bytes", "storage", diskGiB, 1<<30),
	domainTotalMetric("network_bytes_per_second", "network bandwidth", func(r ft.Resources) int64 { return r.NICMbps }, 1e6/8),
	domainFreeMetric("network_bytes_per_second", "network bandwidth", func(r ft.Resources) int64 { return r.NICMbps }, 1e6/8),
	{
		name: "ftagent_fault_domain_expendable", labels: []string{"fault_domain"},
		help: "1 if the fault domain can be lost without harm (N+1): every pair continues and can be protected again, according to ftctl drill --all.",
		ofCluster: func(c *Cluster, put put) {
			for name, ok := range c.NPlusOne {
				put(boolValue(ok), name)
			}
		},
	},
	{
		name: "ftagent_alarms", labels: []string{"code"}, help: "Number of alarms in ftctl status by code; codes without an alarm are absent.",
		ofCluster: func(c *Cluster, put put) {
			n := map[string]int{}
			for _, a := range c.Status.Alarms {
				n[a.Code]++
			}
			for code, n := range n {
				put(float64(n), code)
			}
		},
	},
	{
		name: "ftagent_settled", help: "1 while the leader has recent reports from every host, which it needs to make a plan.",
		ofCluster: func(c *Cluster, put put) { put(boolValue(c.Status.Settled)) },
	},
	{
		name: "ftagent_view_age_seconds", help: "Age of the oldest report that the leader uses.",
		ofCluster: func(c *Cluster, put put) { put(c.Status.ViewAgeS) },
	},
	{
		name: "ftagent_paused", help: "1 while an operator has paused all moves.",
		ofCluster: func(c *Cluster, put put) { put(boolValue(c.Status.Paused())) },
	},
	{
		name: "ftagent_plan_running", help: "1 while a plan is running.",
		ofCluster: func(c *Cluster, put put) {
			put(boolValue(c.Status.Run != nil && c.Status.Run.Outcome == ft.RunRunning))
		},
	},
	{
		name: "ftagent_plan_held", help: "1 while a plan is running but none of its moves may start.",
		ofCluster: func(c *Cluster, put put) { put(boolValue(c.Held)) },
	},
	{
		name: "ftagent_evaluation_duration_seconds", help: "Time that the leader needed to compute these metrics of the cluster.",
		ofCluster: func(c *Cluster, put put) { put(c.Took.Seconds()) },
	},
}

// ofRelay returns a metric with one series for each pair whose guest uses this host's relay. Its counters are reset when the
// relay restarts, not when the agent does.
func ofRelay(name, help string, of func(relay.Guest) float64) metric {
	m := metric{name: "ftagent_relay_" + name, labels: []string{"pair"}, help: help, isCounter: strings.HasSuffix(name, "_total")}
	m.ofAgent = func(s *Sample, put put) {
		if s.Relay == nil {
			return
		}
		sum := map[string]float64{} // In a conflict, one pair has two guests. Their values are added, because a duplicate series would fail the scrape.
		for _, g := range s.Relay.Guests {
			sum[g.Pair] += of(g)
		}
		for pair, v := range sum {
			put(v, pair)
		}
	}
	return m
}

// longestWait returns the longest time for which requests have waited for any replica of a guest.
func longestWait(g relay.Guest) (seconds float64) {
	for _, r := range g.Replicas {
		seconds = max(seconds, r.StalledFor.Seconds())
	}
	return seconds
}

// inOneDomain counts the pairs that have all their instances in one fault domain. The diagonal of the matrix counts a guest
// once for each replica in its own domain, so the sum is corrected for guests with several replicas.
func inOneDomain(s *overview.Status) (n int) {
	for i := range s.Matrix.Cells {
		n += s.Matrix.Cells[i][i]
	}
	domains := s.DomainsByHost()
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if len(p.Secondaries) < 2 || p.Primary == nil || domains[p.Primary.Host] == "" {
			continue
		}
		beside := slices.DeleteFunc(p.SecondaryHosts(), func(h ft.HostID) bool { return domains[h] != domains[p.Primary.Host] })
		n -= min(len(beside), len(p.Secondaries)-1) // The guest still counts once if all its replicas are in its domain.
	}
	return n
}

// collectLags emits the replication lag of each pair that has both a primary and a secondary, if the lag is known. A COLO pair has
// none before its first checkpoint.
func collectLags(c *Cluster, put put) {
	pairs := c.Status.PairsByName()
	for i := range c.Status.Guests {
		g := &c.Status.Guests[i]
		switch p := pairs[g.Pair]; {
		case p == nil || p.Protection == nil:
		case p.Primary == nil || len(p.Secondaries) == 0:
		case g.LagS > 0, p.Mechanism.Has(ft.DiskReplica) && p.Protection.State != ft.ProtectionUnknown:
			put(g.LagS, p.Name)
		}
	}
}

// ofReplicas returns a source with one series for each running mirrored guest.
func ofReplicas(of func(summary.Set) int) func(*Cluster, put) {
	return func(c *Cluster, put put) {
		for i := range c.Status.Pairs {
			p := &c.Status.Pairs[i]
			runs := p.Primary != nil && p.Stopped == ""
			if p.Mechanism.Has(ft.DiskReplica) && p.Protection != nil && runs {
				put(float64(of(summary.SetOf(p))), p.Name)
			}
		}
	}
}

// ofStopped returns a source with one series for each mirrored guest that is shut off.
func ofStopped(of func(*overview.GuestStatus) int) func(*Cluster, put) {
	return func(c *Cluster, put put) {
		for _, g := range summary.Where(&c.Status, func(g *overview.GuestStatus) bool { return g.Copies != nil }) {
			put(float64(of(g)), g.Pair)
		}
	}
}

// ofVerified returns a source with one series for each pair that has been verified.
func ofVerified(of func(*ft.Verification) float64) func(*Cluster, put) {
	return func(c *Cluster, put put) {
		for i := range c.Status.Pairs {
			if p := &c.Status.Pairs[i]; p.Verified() != nil {
				put(of(p.Verified()), p.Name)
			}
		}
	}
}

// collectPairCounts emits the number of pairs for each combination of mechanism and status, including zeros.
func collectPairCounts(c *Cluster, put put) {
	type kind struct {
		mechanism ft.Mechanism
		status    ft.PairCompliance
	}
	n := map[kind]int{}
	for mechanism := range ft.MechanismUnknown {
		for _, status := range []ft.PairCompliance{ft.PairUnknown, ft.PairCompliant, ft.PairNonCompliant, ft.PairUnprotected, ft.PairConflict} {
			n[kind{mechanism, status}] = 0
		}
	}
	for i := range c.Status.Pairs {
		n[kind{c.Status.Pairs[i].Mechanism, c.Status.Pairs[i].Status}]++
	}
	for k, n := range n {
		put(float64(n), k.mechanism.String(), k.status.String())
	}
}

// domainFreeMetric returns a metric for the free amount of a resource in each fault domain. scale converts the resource to the metric's
// unit.
func domainFreeMetric(unit, what string, of func(ft.Resources) int64, scale float64) metric {
	return capacity("ftagent_fault_domain_free_"+unit, "Free "+what+" for guests", func(h *overview.HostStatus) float64 { return float64(max(0, of(h.Unreserved()))) * scale })
}

// domainTotalMetric returns a metric for the total amount of a resource in each fault domain. scale converts the resource to the
// metric's unit.
func domainTotalMetric(unit, what string, of func(ft.Resources) int64, scale float64) metric {
	return capacity("ftagent_fault_domain_"+unit, "Total "+what+" for guests", func(h *overview.HostStatus) float64 { return float64(of(h.Capacity)) * scale })
}

// capacity returns a metric that sums a value over the hosts of each fault domain. Dead and unlabelled hosts are excluded.
func capacity(name, help string, of func(*overview.HostStatus) float64) metric {
	return metric{name: name, labels: []string{"fault_domain"}, help: help + ", on hosts that are not dead.", ofCluster: func(c *Cluster, put put) {
		sum := map[ft.Domain]float64{}
		for i, d := range c.Status.KnownDomains() {
			if h := &c.Status.Hosts[i]; h.State != ft.StateDead && d != "" {
				sum[d] += of(h)
			}
		}
		for _, d := range slices.Sorted(maps.Keys(sum)) {
			put(sum[d], c.Status.Level.String()+"="+string(d))
		}
	}}
}

// ofPool returns a metric with one series for each storage pool of this host that has thin disks.
func ofPool(name, help string, value func(ft.PoolUse) float64) metric {
	return metric{name: "ftagent_pool_" + name, labels: []string{"pool"}, help: help, ofAgent: func(s *Sample, put put) {
		for _, p := range s.Pools {
			put(value(p), p.Name)
		}
	}}
}

// diskGiB returns the disk space of some resources, or 0 if it is unknown.
func diskGiB(r ft.Resources) int64 {
	if !r.DiskKnown() {
		return 0
	}
	return r.DiskGiB
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
