package doctor_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/doctor"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// six returns a healthy cluster: host-a to host-f, two in each of three racks.
func six() wire.Round {
	leader := ft.HostID("host-a")
	r := wire.Round{Version: 1, By: "host-a", At: now, Status: &overview.Status{Leader: &leader, Term: 4, Level: ft.LevelRack, Auto: &overview.AutoStatus{Mode: "manual"}}}
	var all []ft.HostID
	for i := range 6 {
		all = append(all, ft.HostID("host-"+string(rune('a'+i))))
	}
	for i, h := range all {
		c := wire.Checkup{
			Host: h, Version: "1.0.0", Driver: "rpc", Hypervisor: "libvirt 9.0.0, QEMU 7.2.22", CPU: "EPYC", Level: ft.LevelRack,
			Labels: ft.Labels{Rack: fmt.Sprintf("fd%d", i/2+1)}, Chassis: fmt.Sprintf("chassis serial C%d", i/2),
			Voters: []ft.HostID{"host-a", "host-c", "host-e"}, Leadership: ft.Leadership{Leader: "host-a", Term: 4}, Sees: all, TLS: true, LeaderSettings: "5f",
			Files: []wire.FileFact{
				{Kind: "ca", Path: "/etc/ftagent/ca.pem", Mode: 0o644, NotAfter: now.AddDate(9, 0, 0)},
				{Kind: "cert", Path: "/etc/ftagent/host.pem", Mode: 0o644, NotAfter: now.AddDate(1, 0, 0)},
				{Kind: "gossip", Path: "/etc/ftagent/gossip.key", Mode: 0o640},
			},
			Hook: wire.FileFact{Kind: "hook", Path: "/etc/libvirt/hooks/qemu.d/50-ftagent", Mode: 0o755},
		}
		for _, to := range all {
			if to != h {
				c.Probes = append(c.Probes, wire.Probe{To: to, Libvirt: &wire.Reach{Address: string(to) + ":16514", Proven: true}, Memory: &wire.Reach{Address: string(to) + ":49215"}})
			}
		}
		off := time.Duration(i) * time.Millisecond
		r.Hosts = append(r.Hosts, wire.RoundAnswer{Host: h, State: ft.StateAlive, Checkup: &c, Clock: &off, Within: time.Millisecond})
	}
	return r
}

func one() wire.Round {
	r := six()
	r.Hosts = r.Hosts[:1]
	c := r.Hosts[0].Checkup
	c.Probes, c.Files, c.Voters, c.TLS, c.Sees = nil, nil, nil, false, []ft.HostID{"host-a"}
	c.Warnings = []string{"tls: not set, so this host runs without a cluster and listens only on loopback"}
	return r
}

// replicating puts the first n hosts into a replication network.
func replicating(c func(int) *wire.Checkup, n int) {
	for i := range n {
		c(i).ReplicationAddress = fmt.Sprintf("10.9.0.%d", i)
		for j := range c(i).Probes {
			c(i).Probes[j].Secondary = &wire.Reach{Address: "there:49399", From: c(i).ReplicationAddress}
		}
	}
}

// mirroring adds the voters to the status, and web on host-a with its replica on host-c, and db the other way round.
func mirroring(r *wire.Round, voters ...ft.HostID) {
	for _, h := range r.Hosts {
		r.Status.Hosts = append(r.Status.Hosts, overview.HostStatus{Host: ft.Host{Name: h.Host, Labels: h.Checkup.Labels}})
	}
	a, c := &overview.InstanceStatus{Instance: ft.Instance{Host: "host-a"}}, &overview.InstanceStatus{Instance: ft.Instance{Host: "host-c"}}
	r.Status.Pairs = []overview.PairStatus{{Name: "db", Mechanism: ft.MechanismMirror, Primary: c, Secondaries: []overview.InstanceStatus{*a}}, {Name: "web", Mechanism: ft.MechanismMirror, Primary: a, Secondaries: []overview.InstanceStatus{*c}}}
	r.Status.Failover = &overview.FailoverTerms{Voters: voters}
}

// bad lists the findings that are not ok, as "severity code host".
func bad(all []doctor.Finding) []string {
	var got []string
	for _, f := range all {
		if f.Severity > doctor.OK {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%v %s %s", f.Severity, f.Code, f.Host)))
		}
	}
	return got
}

func TestFindings(t *testing.T) {
	tests := []struct {
		name  string
		round func() wire.Round // nil: six
		do    func(r *wire.Round, c func(int) *wire.Checkup)
		want  []string
		text  string // must be in one of the findings
		never string // must be in none
	}{
		{name: "all is well", do: func(*wire.Round, func(int) *wire.Checkup) {}},
		{
			name: "no host can mirror, and none has to", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Unable.Mirror = "no quorum"
				}
			}, want: []string{"note unable"}, text: "host-e, host-f cannot run mirrored guests or COLO pairs: no quorum",
		},
		{
			name: "a host without COLO mirrors", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).Unable.COLO, c(1).ProtectedInstances, c(1).Mirrors = "no replication", 1, 1
			},
			want: []string{"note unable"}, text: "host-b cannot run COLO pairs: no replication",
		},
		{
			name: "a replica on too old a libvirt", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).Unable.Mirror, c(1).ProtectedInstances, c(1).Mirrors = "too old", 1, 1
			},
			want: []string{"warning unable host-b"},
		},
		{
			name: "libvirt-guests", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).ResumesGuests = "/etc/sysconfig/libvirt-guests" },
			want: []string{"note libvirt-guests"}, text: "ON_BOOT=ignore in /etc/sysconfig/libvirt-guests",
		},
		{
			name: "libvirt-guests and a mirrored guest", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).ResumesGuests, c(2).ProtectedInstances, c(2).Mirrors = "/etc/sysconfig/libvirt-guests", 1, 1
			}, want: []string{"warning libvirt-guests"},
		},
		{
			name: "libvirt-guests at a shutdown", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).SavesGuests, c(1).StopsInParallel, c(2).Mirrors = "/etc/sysconfig/libvirt-guests", "/etc/default/libvirt-guests", 1
			}, want: []string{"note libvirt-guests-save", "note libvirt-guests-parallel"}, text: "ON_SHUTDOWN=shutdown in /etc/sysconfig",
		},
		{
			name: "libvirt stops the guests itself", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).AutoShutdown = []string{"auto_shutdown_try_save"}
			}, want: []string{"warning auto-shutdown host-b"}, text: "auto_shutdown_try_save",
		},
		{
			name: "a strict umask", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).ClosedDir = &wire.FileFact{Path: "/etc/pki", Mode: 0o700}
			},
			want: []string{"error file-qemu host-b"}, text: "mode 0700",
		},
		{
			name: "the I/O thread of a released agent", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).CrashLibvirt = []string{"web"} },
			want: []string{"warning colo-thread host-b"}, text: "ftctl switch web",
		},
		{
			name: "ZFS with its defaults", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).ZFSWaits = true },
			want: []string{"warning zfs host-b"}, text: "zfs_dmu_offset_next_sync=0",
		},
		{name: "one host alone", round: one, do: func(*wire.Round, func(int) *wire.Checkup) {}, want: []string{"note configuration host-a"}, text: "ftctl cluster init"},
		{name: "one host without a label", round: one, do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(0).Labels = ft.Labels{} }, want: []string{"note label-none host-a", "note configuration host-a"}},
		{
			name: "a silent agent", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Hosts[1].Checkup, r.Hosts[1].Error = nil, "host-b does not answer on 10.0.0.12:7947: connection refused"
			},
			want: []string{"error agent-silent host-b", "note domain-small host-a"}, text: "connection refused",
		},
		{
			name: "a dead host", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Hosts[1].Checkup, r.Hosts[1].State = nil, ft.StateDead
			},
			want: []string{"error agent-dead host-b", "note domain-small host-a"},
		},
		{name: "no leader", do: func(r *wire.Round, _ func(int) *wire.Checkup) { r.Status = nil }, want: []string{"error leader-none"}},
		{
			name: "libvirt is down", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(2).Hypervisor, c(2).HypervisorError = "", "connection refused"
			},
			want: []string{"error libvirt host-c"}, text: "libvirt.socket",
		},
		{name: "an upgrade to finish", do: func(r *wire.Round, _ func(int) *wire.Checkup) { r.Status.CanFinishUpgrade = true }, want: []string{"note version-unfinished"}, text: "finish-upgrade"},
		{name: "an upgrade under way", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(5).Version = "1.1.0" }, want: []string{"warning version-agent"}, text: "1.1.0 on host-f"},
		{
			name: "other libvirt, driver and CPU", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(5).Hypervisor, c(5).Driver, c(5).CPU = "libvirt 10.0.0, QEMU 8.2.0", "native", "Xeon"
			},
			want: []string{"note version-libvirt", "note version-driver", "note cpu"},
		},
		{
			name: "one host is missing a promotion, another one does not run it", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Promotions = []string{"db", "default"}
				}
				c(1).Promotions = []string{"default"}
				c(4).PromotionErrors = []string{"/etc/ftagent/promote.d/web is not run: others may write it"}
			},
			want: []string{"warning promotion host-b", "warning promotion host-e"}, text: "host-b is missing a promotion program that host-a has: db",
		},
		{
			name: "one host would move a member of a group without asking", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 5 {
					c(i).Leaves = []string{"etcd"}
				}
			},
			want: []string{"warning leave host-f"}, text: "host-f is missing a program that decides whether a group member may be moved that host-a has: etcd",
		},
		{
			name: "no way to an agent", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Probes[0] = wire.Probe{To: "host-b", Agent: "no answer in time"}
			},
			want: []string{"error reach-agent host-a"}, text: "7947",
		},
		{
			name: "no way to libvirt", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Probes[0].Libvirt.Error = "certificate is for host-x"
			},
			want: []string{"error reach-libvirt host-a"}, text: "certificate is for host-x",
		},
		{
			name: "memory is filtered", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(3).Probes[1].Memory.Error = "no answer in time" },
			want: []string{"error reach-memory host-d"}, text: "49152-49215/tcp",
		},
		{
			name: "one port drops large packets", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					for j := range c(i).Probes {
						if v := &c(i).Probes[j]; i == 2 || v.To == "host-c" {
							v.Memory.DropsLarge, v.Libvirt.Error = true, "no answer in time"
						}
					}
				}
			},
			want: []string{"error reach-mtu host-c"}, text: "large packets are lost on the way to host-a, host-b",
		},
		{
			name: "one direction of the replication network drops them", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Probes[0].Secondary = &wire.Reach{Address: "10.9.0.1:49399", DropsLarge: true}
			},
			want: []string{"error reach-mtu host-a"}, text: "run on host-a: ping -M do -s 1472 10.9.0.1",
		},
		{
			name: "a firewall for a released version", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(3).Probes[1].Secondary = &wire.Reach{Address: "10.0.0.12:49399"}
				c(3).Probes[1].Further = &wire.Reach{Address: "10.0.0.12:51299", Error: "no answer in time"}
			},
			want: []string{"warning reach-ports"}, text: "10.0.0.12:51299",
		},
		{
			name: "COLO's ports are filtered", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(3).Probes[1].Secondary = &wire.Reach{Address: "10.0.0.12:49399", Error: "no answer in time"}
				c(3).Probes[2].Secondary = &wire.Reach{Address: "10.0.0.13:49399"}
			},
			want: []string{"error reach-colo host-d"}, text: "at 10.0.0.12:49399: no answer in time",
		},
		{
			name: "libvirt's certificate not shown", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Probes[0].Libvirt.Note, c(0).Probes[1].Libvirt.Note = "the key is for root", "the key is for root"
			},
			want: []string{"note reach-unproven"}, text: "on 2 paths",
		},
		{
			name: "libvirt's certificate ends", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Probes[0].Libvirt.NotAfter = now.AddDate(0, 0, 10)
			},
			want: []string{"warning certificate host-b"}, text: "in 10 days",
		},
		{
			name: "a guest that cannot go to one host", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Probes[0].Guests = []wire.GuestProbe{{Domain: "vm-4s", Checks: []ft.Check{{Result: ft.CheckFails, Text: "there is no active bridge br0"}}}}
				c(0).Probes[1].Guests = []wire.GuestProbe{{Domain: "vm-4s", Checks: []ft.Check{{Text: "well"}}}}
			},
			want: []string{"warning guest-some host-a"}, text: "vm-4s cannot be moved to host-b (there is no active bridge br0)",
		},
		{
			name: "a guest that can go nowhere", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range c(0).Probes {
					c(0).Probes[i].Guests = []wire.GuestProbe{{Domain: "vm-4s", Checks: []ft.Check{{Result: ft.CheckFails, Text: "no"}}}}
				}
			},
			want: []string{"error guest-none host-a"},
		},
		{
			name: "a clock behind", do: func(r *wire.Round, _ func(int) *wire.Checkup) { *r.Hosts[4].Clock = -10 * time.Second },
			want: []string{"warning clock host-e"}, text: "10s behind that of host-a",
		},
		{
			name: "a clock within what a slow network can tell", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				*r.Hosts[4].Clock, r.Hosts[4].Within = 5*time.Second, 4*time.Second
			},
		},
		{
			name: "certificates: ending, urgent, ended, not yet", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Files[1].NotAfter, c(1).Files[1].NotAfter, c(2).Files[1].NotAfter = now.AddDate(0, 0, 20), now.Add(time.Hour), now.Add(-time.Hour)
				c(3).Files[1].NotBefore = now.Add(time.Hour)
			},
			want: []string{"error certificate host-b", "error certificate host-c", "error file-cert host-d", "warning certificate host-a"},
		},
		{
			name: "a key that everybody reads, and one that nobody does", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Files[2].Mode, c(1).Files[2].Error = 0o644, "permission denied"
			},
			want: []string{"error file-open host-a", "error file-gossip host-b"}, text: "chmod o= /etc/ftagent/gossip.key",
		},
		{
			name: "voters in one rack", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Voters = []ft.HostID{"host-a", "host-b", "host-c"}
				}
			},
			want: []string{"warning voters-together"}, text: "rack fd1 holds a majority of the voters: host-a, host-b",
		},
		{
			name: "one voter", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Voters = []ft.HostID{"host-a"}
				}
			},
			want: []string{"warning voters-one"},
		},
		{
			name: "a voter that is not a member", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Voters = []ft.HostID{"host-a", "host-c", "host-z"}
				}
			},
			want: []string{"warning voters-gone"}, text: "host-z",
		},
		{
			name: "a voter by its full name", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Voters = []ft.HostID{"host-a", "host-c", "host-e.example.net"}
				}
			},
			want: []string{"warning voters-gone"}, text: "host-e.example.net (did you mean host-e?)",
		},
		{
			name: "a majority that is not a member", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Voters = []ft.HostID{"host-a", "host-y", "host-z"}
				}
			},
			want: []string{"error voters-gone"},
		},
		{
			name: "lists of voters that differ", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(5).Voters = []ft.HostID{"host-a", "host-c", "host-f"}
			},
			want: []string{"error voters-differ"}, text: "[host-a, host-c, host-f] on host-f",
		},
		{
			name: "the same list in another order", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(5).Voters = []ft.HostID{"host-e", "host-c", "host-a"}
			},
		},
		{
			name: "a witness, which reaches no libvirt", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				w := c(5)
				w.Driver, w.Hypervisor, w.CPU = "none", "none: a witness", "Atom"
				for i := range w.Probes {
					w.Probes[i].Libvirt.Error, w.Probes[i].Memory.Error = "the name does not resolve", "the name does not resolve"
				}
			},
		},
		{name: "another policy on a voter", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(2).LeaderSettings = "6a" }, want: []string{"warning settings"}, text: "6a on host-c"},
		{name: "the digest of another version", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(2).LeaderSettings, c(2).Version = "6a", "9.9.0" }, want: []string{"warning version-agent"}},
		{name: "another policy on a host that does not vote", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).LeaderSettings = "6a" }},
		{name: "an explicit default tolerance", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).ToleranceS = 2 }},
		{name: "another tolerance", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).ToleranceS = 10 }, want: []string{"warning tolerance"}, text: "10s on host-b"},
		{name: "a short silence", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
			c(1).Silences = []wire.Silence{{Of: "host-c", LengthS: 0.9}}
		}},
		{
			name: "a silence close to the tolerance", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).Silences = []wire.Silence{{Of: "host-c", LengthS: 1.52, AgoS: 90}}
			},
			want: []string{"warning silence host-b"}, text: "on host-c for 1.5s, 1m30s ago, and failover.tolerate_silence is 2s",
		},
		{name: "the same where more is tolerated", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
			for i := range 6 {
				c(i).ToleranceS, c(i).Silences = 10, []wire.Silence{{Of: "host-c", LengthS: 1.52}}
			}
		}},
		{
			name: "a silence that has cost a replica", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).Silences = []wire.Silence{{Of: "host-c", LengthS: 2.1, Lost: true}}
			},
			want: []string{"note silence host-b"}, text: "unless host-c was down",
		},
		{
			name: "another default for activity logs", want: []string{"warning settings-activity-log"},
			do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(0).ActivityLog, c(1).ActivityLog = "auto", "never" },
		},
		{name: "other shared paths", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).SharedPaths = []string{"/srv"} }, want: []string{"warning settings-shared"}},
		{
			name: "gossip that is cut", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).Sees = c(1).Sees[:5] },
			want: []string{"warning members host-b"}, text: "does not see host-f",
		},
		{name: "no label", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).Labels = ft.Labels{Chassis: "c0"} }, want: []string{"warning label-none host-b", "warning chassis", "note domain-small host-a"}},
		{
			name: "no rack in a pod of racks", do: func(r *wire.Round, c func(int) *wire.Checkup) {
				for i := range r.Hosts {
					c(i).Labels.Pod = "p1"
				}
				c(1).Labels.Rack = ""
			},
			want: []string{"warning label-missing host-b", "warning chassis", "note domain-small host-a"}, text: "no rack label",
		},
		{
			name: "servers without chassis labels are not in one chassis", do: func(r *wire.Round, c func(int) *wire.Checkup) {
				r.Status.Level = ft.LevelChassis
				for i := range 6 {
					c(i).Labels, c(i).Chassis = ft.Labels{Datacenter: "dc1", Rack: "r1"}, fmt.Sprintf("serial %d", i)
				}
			},
			want: []string{
				"warning label-missing host-a", "warning label-missing host-b", "warning label-missing host-c",
				"warning label-missing host-d", "warning label-missing host-e", "warning label-missing host-f",
			},
		},
		{
			name: "labels in two spellings", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).Labels.Rack = "FD-1" },
			want: []string{"warning label-spelling", "warning chassis", "note domain-small host-a", "note domain-small host-b"}, text: `"FD-1" (host-b), "fd1" (host-a)`,
		},
		{
			name: "one rack", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Labels.Rack = "fd1"
				}
			},
			want: []string{"error domain-one", "warning voters-together"},
		},
		{
			name: "one chassis in two racks", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(2).Chassis = "chassis serial C0" },
			want: []string{"warning chassis"}, text: "host-a (fd1), host-b (fd1), host-c (fd2)",
		},
		{
			name: "one switch for two racks", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Switches, c(1).Switches, c(2).Switches, c(3).Switches = []string{"s3"}, []string{"s3"}, []string{"s3"}, []string{"s3", "s4"}
			},
			want: []string{"warning switch"}, text: "one switch, s3, but different labels: host-a (fd1), host-b (fd1), host-c (fd2)",
		},
		{
			name: "one switch, which the labels name", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for _, i := range []int{0, 2} {
					c(i).Switches, c(i).Labels.More = []string{"s3"}, "switch=s3"
				}
			},
		},
		{
			name: "one switch for all", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Switches = []string{"s3"}
				}
			},
			want: []string{"note switch"},
		},
		{
			name: "the same two switches for two racks", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 3 {
					c(i).Switches = []string{"s3", "s4"}
				}
				c(4).Switches = []string{"s3"}
			},
			want: []string{"note switch"}, text: "the same switches, s3 and s4, but different labels: host-a (fd1), host-b (fd1), host-c (fd2)",
		},
		{
			name: "the same two switches, but the labels name others", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Switches, c(0).Labels.More = []string{"s3", "s4"}, "switch=s3,s4"
				c(2).Switches, c(2).Labels.More = []string{"s3", "s4"}, "switch=s5"
			},
			want: []string{"warning switch"}, text: "host-a (switch s3,s4), host-c (switch s5)",
		},
		{
			name: "two switches for all", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Switches = []string{"s3", "s4"}
				}
			},
		},
		{
			name: "one switch, but two in the label", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Switches, c(0).Labels.More = []string{"s3"}, "switch=s3,s4"
			},
			want: []string{"warning switch-single host-a"}, text: "connected to one switch, s3, but its label names 2: s3, s4",
		},
		{
			name: "a label of the policy is missing, or misspelt", do: func(r *wire.Round, c func(int) *wire.Checkup) {
				r.Status.Keys = []overview.KeyStatus{{Key: "power"}}
				for i := range 4 {
					c(i).Labels.More = "power=feed-A"
				}
				c(4).Labels.More = "powwer=feed-B"
			},
			want: []string{"warning label-spelling host-e", "warning label-missing host-f"}, text: "no power label, but has one called powwer",
		},
		{
			name: "a label that most hosts have is missing, or misspelt", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 4 {
					c(i).Labels.More = "power=feed-A"
				}
				c(4).Labels.More = "powr=feed-A room=2"
			},
			want: []string{"warning label-spelling host-e", "note label-missing host-f"}, text: "rename powr to power",
		},
		{
			name: "power feeds in two spellings", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i := range 6 {
					c(i).Labels.More = "power=feed-A"
				}
				c(3).Labels.More = "power=Feed_a"
			},
			want: []string{"warning label-spelling"}, text: `names of label power differ only in spelling: "Feed_a" (host-d), "feed-A" (host-a`,
		},
		{name: "lldpd does not answer", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(2).SwitchesError = "lldpctl: permission denied" }, want: []string{"note switch-unread"}, text: "host-c: lldpctl: permission denied"},
		{name: "serials for root alone", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(2).Chassis, c(2).ChassisError = "", "for root alone" }, want: []string{"note chassis-unread"}},
		{
			name: "no hook", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Hook.Missing, c(1).Hook.Missing, c(1).ProtectedInstances = true, true, 2
			},
			want: []string{"warning hook host-b", "note hook"}, text: "is not on host-a",
		},
		{
			name: "a hook that does not work", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).HookFault = "it cannot run sync" },
			want: []string{"warning hook host-b"}, text: "has failed its test: it cannot run sync",
		},
		{
			name: "connections of QEMU cannot be ended", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).SeverError, c(1).SeverError, c(1).ProtectedInstances = "operation not permitted", "operation not permitted", 1
			},
			want: []string{"warning sever host-b"}, text: "cannot close QEMU's connections: operation not permitted",
		},
		{
			name: "more mirrored guests than libvirt has threads", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				for i, workers := range []int{20, 60, 0, 20} {
					c(i).Workers, c(i).Startable = workers, make([]string, 25-i/3*11)
				}
			},
			want: []string{"warning workers host-a", "note workers host-c"}, text: "set max_workers = 50",
		},
		{
			name: "AppArmor knows no overlays", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(0).ProtectedInstances, c(1).OverlaysDenied = 1, true },
			want: []string{"warning apparmor host-b"}, text: "local/abstractions/libvirt-qemu",
		},
		{
			name: "a host that nobody can switch off", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Fences = []wire.FenceFact{{Host: "host-b", Devices: []ft.FenceDevice{{Agent: "fence_x", Power: ft.PowerOn}}}, {Host: "host-c"}}
				c(2).Fences = []wire.FenceFact{{Host: "host-c"}}
			},
			want: []string{"warning fence-none host-c"}, text: "[[fence]]",
		},
		{
			name: "fence devices that do not answer, or are of another machine", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Fences = []wire.FenceFact{{Host: "host-b", Devices: []ft.FenceDevice{{Agent: "fence_x", Error: "Connection timed out"}}}}
				c(2).Fences = []wire.FenceFact{{Host: "host-b", Devices: []ft.FenceDevice{{Agent: "fence_x", Power: ft.PowerOff}}}}
			},
			want: []string{"warning fence-device host-a", "warning fence-device host-c"}, text: "fence_x, the fence device of host-b: it reports that the host is off, but the host is alive, so the device must belong to another machine",
		},
		{
			name: "a host whose guests may run on", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Failover, c(0).FencesItself = "auto", true
				c(0).Fences = []wire.FenceFact{{Host: "host-c", Devices: []ft.FenceDevice{{Agent: "fence_x", Power: ft.PowerOn}}}}
				for i := 1; i < 5; i++ {
					c(i).Startable = []string{"a", "b", "c", "d"}
				}
				c(3).Watchdog = true
				c(4).Watchdog, c(4).WatchdogError = true, "it has another user"
			},
			want: []string{"warning unfenced host-b", "warning watchdog host-e"}, text: "stop its guests: a, b, c and 1 more",
		},
		{
			name: "relays that do not run", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(1).RelayError, c(2).RelayError, c(2).Mirrors = "it does not answer", "it does not answer", 1
			},
			want: []string{"error relay host-c", "warning relay host-b"}, text: "ftagent-relay.socket",
		},
		{
			name: "QEMU has another authority", do: func(_ *wire.Round, c func(int) *wire.Checkup) { c(1).QEMUDistrust = "unknown authority" },
			want: []string{"error relay-trust host-b"},
		},
		{name: "a replication network", do: func(_ *wire.Round, c func(int) *wire.Checkup) { replicating(c, 6) }, text: "replication network, and use it"},
		{
			name: "a host outside of it", do: func(_ *wire.Round, c func(int) *wire.Checkup) { replicating(c, 5) },
			want: []string{"warning replication-address"}, text: "but not on host-f",
		},
		{
			name: "a route around it", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				replicating(c, 6)
				c(1).Probes[2].Secondary.From = "10.0.0.2"
			},
			want: []string{"warning replication-route host-b"}, text: "from 10.0.0.2, not from its replication.address 10.9.0.1",
		},
		{name: "replicas and voters in all racks", do: func(r *wire.Round, _ func(int) *wire.Checkup) { mirroring(r, "host-a", "host-c", "host-e") }},
		{
			name: "a rack with a replica and most voters", do: func(r *wire.Round, _ func(int) *wire.Checkup) { mirroring(r, "host-a", "host-c", "host-d") },
			want: []string{"warning voters-replicas"}, text: "rack fd2 would take down a majority of the voters and the replicas of web",
		},
		{
			name: "devices that are for an operator alone", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Failover, c(1).Startable = "auto", []string{"a"}
				c(0).Fences = []wire.FenceFact{{Host: "host-b", Devices: []ft.FenceDevice{{Agent: "fence_x", Power: ft.PowerOn}}}}
			},
			want: []string{"warning unfenced host-b"},
		},
		{
			name: "an operator decides on failovers", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(0).Failover, c(1).Startable = "confirm", []string{"a"}
			},
		},
		{
			name: "paused and held", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Status.Controls = &ft.Controls{Pause: &ft.Pause{AuditInfo: ft.AuditInfo{By: "ann@host-a", Reason: "switches"}}, Cordons: []ft.Control{{Target: "host-b"}}, Drains: []ft.Control{{Target: "rack=fd2"}}}
				r.Status.Auto.Held = "paused"
			},
			want: []string{"warning paused", "note draining", "note cordoned host-b"}, text: "paused by ann@host-a: switches",
		},
		{
			name: "a brake", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Status.Auto.Held, r.Status.Unsettled = "3 of 12 hosts lost", "host-c has not reported"
			},
			want: []string{"warning held", "warning unsettled"},
		},
		{
			name: "a brake in manual mode", do: func(r *wire.Round, _ func(int) *wire.Checkup) { r.Status.Brake = "2 of 6 hosts lost" },
			want: []string{"warning held"}, text: "moves are held: 2 of 6 hosts lost",
		},
		{
			name: "a rule with an unknown member", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Status.Alarms = []ft.Alarm{{Code: ft.AlarmRule, Text: "rule db-apart names guests that are not protected now: vm-77"}, {Code: ft.AlarmUnlabelled, Text: "told by label-none"}}
			},
			want: []string{"warning alarm-rule"}, text: "vm-77",
		},
		{
			name: "a guest without its address", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Status.Alarms = []ft.Alarm{{Code: ft.AlarmAddress, Host: "host-c", Text: "the address hook of web fails"}}
			},
			want: []string{"error alarm-address host-c"}, text: "the address hook of web fails",
		},
		{
			name: "a voter whose ledger is damaged", do: func(r *wire.Round, _ func(int) *wire.Checkup) {
				r.Status.Alarms = []ft.Alarm{{Code: ft.AlarmVoters, Host: "host-c", Text: "it does not vote, because its copy of the cluster state cannot be used"}}
			},
			want: []string{"warning alarm-voters host-c"}, text: "it does not vote", never: "all alive",
		},
		{
			name: "a warning of the configuration", do: func(_ *wire.Round, c func(int) *wire.Checkup) {
				c(3).Warnings = []string{"migration.unsafe: libvirt no longer checks"}
			},
			want: []string{"warning configuration host-d"},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			make := six
			if tt.round != nil {
				make = tt.round
			}
			r := make()
			tt.do(&r, func(i int) *wire.Checkup { return r.Hosts[i].Checkup })
			got := doctor.Examine(r)
			if d := cmp.Diff(tt.want, bad(got)); d != "" {
				t.Errorf("findings (-want +got):\n%s", d)
			}
			var all strings.Builder
			for _, f := range got {
				fmt.Fprintf(&all, "%s\n%s\n", f.What, f.Do)
				if f.Severity > doctor.OK && (f.What == "" || f.Why == "" || f.Do == "") {
					t.Errorf("finding %s does not say what, why and what to do: %+v", f.Code, f)
				}
			}
			if !strings.Contains(all.String(), tt.text) {
				t.Errorf("no finding says %q:\n%s", tt.text, all.String())
			}
			if tt.never != "" && strings.Contains(all.String(), tt.never) {
				t.Errorf("a finding says %q:\n%s", tt.never, all.String())
			}
		})
	}
}

// For a healthy cluster, each check reports that all is well.
func TestWell(t *testing.T) {
	var got []string
	for _, f := range doctor.Examine(six()) {
		got = append(got, f.Code+": "+f.What)
	}
	want := []string{
		"agent: 6 agents answered",
		"leader: host-a is the leader (term 4)",
		"libvirt: libvirt 9.0.0, QEMU 7.2.22 on every host",
		"version: ftagent 1.0.0 everywhere",
		"reach: 30 paths between hosts tested: the agent, libvirt and a migration port respond on each",
		"clock: clocks agree within 5ms",
		"file: keys and certificates are in order; the first one expires on 2027-03-01",
		"voters: voters host-a, host-c, host-e: all alive, no rack holds a majority",
		"label: every host has its rack",
		"chassis: hosts in one chassis have the same labels",
		"hook: libvirt's hook is installed",
		"operator: moves are not blocked by a pause or the mass-failure brake",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("answers (-want +got):\n%s", d)
	}
}

// If no host answers, that is a finding too.
func TestNobody(t *testing.T) {
	r := wire.Round{By: "host-a", At: now, Hosts: []wire.RoundAnswer{{Host: "host-a", State: ft.StateAlive, Error: "x"}}}
	if d := cmp.Diff([]string{"error agent-silent host-a", "error leader-none"}, bad(doctor.Examine(r))); d != "" {
		t.Errorf("findings (-want +got):\n%s", d)
	}
}

// A drain stays set when its hosts are empty.
func TestADrainThatIsDone(t *testing.T) {
	for _, tt := range []struct {
		host  string
		other *int
		want  string
	}{
		{"host-a", new(0), "host-a is drained, and 2 guests are left there"},
		{"host-b", new(0), "host-b is kept empty"},
		{"host-b", new(1), "host-b is drained, and 1 guest is left there"},
		{"host-b", nil, "host-b is drained"},
	} {
		r := six()
		instance := &overview.InstanceStatus{Instance: ft.Instance{Host: "host-a"}}
		r.Status.Pairs = []overview.PairStatus{{Name: "x", Primary: instance}, {Name: "y", Secondaries: []overview.InstanceStatus{*instance}}}
		r.Status.Hosts = []overview.HostStatus{{Host: ft.Host{Name: ft.HostID(tt.host)}, Others: tt.other}}
		r.Status.Controls = &ft.Controls{Drains: []ft.Control{{Target: tt.host}}}
		var got []string
		for _, f := range doctor.Examine(r) {
			if f.Code == "draining" {
				got = append(got, f.What)
			}
		}
		if d := cmp.Diff([]string{tt.want}, got); d != "" {
			t.Errorf("(-want +got):\n%s", d)
		}
	}
}

// People count hosts: host-2 comes before host-10.
func TestHostsInATextAreInNaturalOrder(t *testing.T) {
	r := six()
	for i, h := range []ft.HostID{"host-1", "host-10", "host-2"} {
		r.Hosts[i].Host, r.Hosts[i].Checkup.Host, r.Hosts[i].Checkup.Version = h, h, "0.9"
	}
	for i := range r.Hosts {
		r.Hosts[i].Checkup.Voters = []ft.HostID{"host-10", "host-2", "host-1"}
	}
	text := fmt.Sprint(doctor.Examine(r))
	for _, want := range []string{"0.9 on host-1, host-2, host-10", "does not see host-1, host-2, host-10"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
}
