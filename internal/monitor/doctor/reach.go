package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// For ftctl doctor, each agent probes every other host: its ports, its clock, and whether it could take this host's guests.
// These checks evaluate the probes. The fields of a finding are code, severity, host, what is wrong, why it matters, and what
// to do. A function whose name ends in OK returns the line to show if its check passes.

// migrationPorts are the commands that open the ports of libvirt and QEMU.
const migrationPorts = `firewall-cmd --permanent --add-service=ftagent-migration && firewall-cmd --reload, or ufw allow "ftagent migration"`

// checkConnections reports the connections between hosts that have failed in the probes, whether to the agent, to libvirt, or to the
// ports for migration and replication.
func checkConnections(r *examination) (all []Finding) {
	// by reason: the number of paths on which libvirt's certificate could not be checked
	uncheckedPaths := map[string]int{}
	for _, c := range r.reports {
		for _, probe := range c.Probes {
			if c.Witness() { // A witness runs no guests, so it needs only the agent's port.
				probe.Libvirt = nil
				probe.Memory = nil
				probe.Secondary = nil
			}
			if lossyConnection(probe) != nil { // libvirt's TLS handshake fails for the same reason, so it is not reported separately.
				probe.Libvirt = nil
			}
			all = append(all, probeFindings(c.Host, probe, r.At)...)
			if l := probe.Libvirt; l != nil && l.Error == "" && l.Note != "" {
				uncheckedPaths[l.Note]++
			}
		}
	}
	all = slices.Concat(all, checkLargePackets(r), narrowFirewalls(r))
	notes := make([]string, 0, len(uncheckedPaths))
	for n := range uncheckedPaths {
		notes = append(notes, n)
	}
	slices.Sort(notes)
	for _, n := range notes {
		all = append(all, Finding{
			"reach-unproven", Note, "", fmt.Sprintf("libvirt's port is open on %s, but its certificate could not be checked: %s", count(uncheckedPaths[n], "path"), n),
			"The agent cannot use libvirt's own certificate, so a migration may still be refused.",
			"to test it, run as root on each host: virsh -c qemu+tls://OTHER/system version",
		})
	}
	return all
}

// probeFindings returns the problems with the connections from one host to another.
func probeFindings(from ft.HostID, probe wire.Probe, now time.Time) (all []Finding) {
	// Agent holds the error of the connection to the agent.
	if probe.Agent != "" {
		return []Finding{{
			"reach-agent", Error, from, fmt.Sprintf("it cannot reach the agent of %s: %s", probe.To, probe.Agent),
			"No guest can be moved from this host to that one, because the agent must reserve capacity there first.",
			"open TCP port 7947 between the hosts; check that the certificates name their hosts (ftctl ca issue)",
		}}
	}
	if l := probe.Libvirt; l != nil && l.Error != "" {
		all = append(all, Finding{
			"reach-libvirt", Error, from, fmt.Sprintf("it cannot reach libvirt on %s at %s: %s", probe.To, l.Address, l.Error),
			"No guest can be moved from this host to that one.",
			"check that the host's name resolves here; on that host, run ftctl cluster prepare and open the firewall (" + migrationPorts + ")",
		})
	} else if l != nil && !l.NotAfter.IsZero() {
		all = append(all, checkExpiry(probe.To, "libvirt's certificate", l.NotAfter, now, libvirtExpiryEffect, "ftctl ca issue "+string(probe.To)+" --libvirt, then restart libvirtd or virtproxyd there")...)
	}
	if m := probe.Memory; m != nil && m.Error != "" {
		all = append(all, Finding{
			"reach-memory", Error, from, fmt.Sprintf("it cannot send memory to %s at %s: %s", probe.To, m.Address, m.Error),
			"No guest can be moved from this host to that one: QEMU sends its memory and disks directly, on TCP ports 49152 to 49215 or those in qemu.conf.",
			"open 49152-49215/tcp between the hosts (" + migrationPorts + "); check that the name in libvirt.migrate_uri resolves to that host",
		})
	}
	if c := probe.Secondary; c != nil && c.Error != "" {
		all = append(all, Finding{
			"reach-colo", Error, from, fmt.Sprintf("it cannot reach the ports for replicas on %s at %s: %s", probe.To, c.Address, c.Error),
			"No guest here can be mirrored or run in lock-step there: QEMU sends its writes directly, on the ports in replication.ports.",
			"open replication.ports between the hosts (49300-51299: " + migrationPorts + "), and check replication.address on the replica's host",
		})
	}
	return all
}

// narrowFirewalls reports the hosts whose firewall allows only the first of the replication ports. After an upgrade this can
// affect all hosts, so they share one finding.
func narrowFirewalls(r *examination) []Finding {
	hosts := map[ft.HostID]bool{}
	example := ""
	for _, c := range r.reports {
		for _, v := range c.Probes {
			firstPortsOpen := v.Secondary != nil && v.Secondary.Error == ""
			furtherPortsBlocked := v.Further != nil && v.Further.Error != ""
			if !c.Witness() && firstPortsOpen && furtherPortsBlocked {
				hosts[v.To] = true
				example = cmp.Or(example, fmt.Sprintf("%s cannot reach %s at %s", c.Host, v.To, v.Further.Address))
			}
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return []Finding{{
		"reach-ports", Warning, "", fmt.Sprintf("a firewall blocks the ports for replicas beyond the first %d on %s: %s", ft.PreferredPorts, count(len(hosts), "host"), example),
		"The open ports are enough for 25 to 50 replicas on a host. Further ones cannot be reached.",
		`open all of replication.ports (49300-51299: firewall-cmd --reload, or ufw app update "ftagent migration"), or set it to the ports that are open`,
	}}
}

func reachOK(r *examination) string {
	n := 0
	network := false
	secondaries := ""
	for _, c := range r.reports {
		n += len(c.Probes)
		for _, v := range c.Probes {
			network = network || v.Libvirt != nil
			if v.Secondary != nil {
				secondaries = ", as does a replication port where guests are protected"
			}
		}
	}
	switch {
	case n == 0:
		return ""
	case !network:
		return fmt.Sprintf("agents reach each other: %s tested", count(n, "path"))
	}
	return fmt.Sprintf("%s between hosts tested: the agent, libvirt and a migration port respond on each%s", count(n, "path"), secondaries)
}

// checkGuestMobility reports, for each guest, the hosts to which it cannot move. The finding is an error if the guest cannot move to any
// host.
func checkGuestMobility(r *examination) (all []Finding) {
	type impact struct {
		host     ft.HostID
		domain   string
		possible int      // the number of hosts that can take the guest
		refusals []string // the other hosts, each with its reason
	}
	impacts := map[string]*impact{}
	var names []string
	for _, c := range r.reports {
		for _, v := range c.Probes {
			for _, g := range v.Guests {
				key := string(c.Host) + " " + g.Domain
				f := impacts[key]
				if f == nil {
					f = &impact{host: c.Host, domain: g.Domain}
					impacts[key] = f
					names = append(names, key)
				}
				if why := firstFailure(g.Checks); why != "" {
					f.refusals = append(f.refusals, fmt.Sprintf("%s (%s)", v.To, why))
				} else {
					f.possible++
				}
			}
		}
	}
	for _, key := range names {
		f := impacts[key]
		if len(f.refusals) == 0 {
			continue
		}
		finding := Finding{
			"guest-some", Warning, f.host, fmt.Sprintf("%s cannot be moved to %s", f.domain, strings.Join(f.refusals, ", ")),
			"Its moves to these hosts are refused.",
			"provide what is missing on these hosts; ftctl preflight GUEST HOST runs all checks for one move",
		}
		if f.possible == 0 {
			finding.Code = "guest-none"
			finding.Severity = Error
			finding.Why = "It cannot be moved at all, and stays where it is, compliant or not."
		}
		all = append(all, finding)
	}
	return all
}

// firstFailure returns the text of the first failed check, or an empty string if none has failed.
func firstFailure(list []ft.Check) string {
	for _, c := range list {
		if c.Result == ft.CheckFails {
			return c.Text
		}
	}
	return ""
}

func guestsOK(r *examination) string {
	asked := 0
	for _, c := range r.reports {
		for _, v := range c.Probes {
			asked += len(v.Guests)
		}
	}
	if asked == 0 {
		return ""
	}
	return fmt.Sprintf("machine types, CPU models, disks and networks of replicas are compatible: %s passed", count(asked, "check"))
}

// skewWarning is the clock difference above which doctor warns. It is far above the error of synchronised clocks, and still too
// small to make a new certificate appear not yet valid.
const skewWarning = 2 * time.Second

// checkClocks reports the hosts whose clocks differ from that of the collecting host by more than skewWarning plus the measurement
// error.
func checkClocks(r *examination) (all []Finding) {
	for _, h := range r.Hosts {
		if h.Clock == nil {
			continue
		}
		if offset := *h.Clock; offset.Abs()-h.Within > skewWarning {
			direction := "ahead of"
			if offset < 0 {
				direction = "behind"
			}
			all = append(all, Finding{
				"clock", Warning, h.Host, fmt.Sprintf("its clock is %v %s that of %s", offset.Abs().Round(time.Millisecond), direction, r.By),
				"ftagent works with this, but certificates may be refused, maintenance windows may shift, and logs are hard to compare.",
				"check timedatectl status; run chrony or systemd-timesyncd on every host",
			})
		}
	}
	return all
}

func clocksOK(r *examination) string {
	n, most := 0, time.Duration(0)
	for _, h := range r.Hosts {
		if h.Clock != nil && h.Host != r.By {
			n++
			most = max(most, h.Clock.Abs(), h.Within)
		}
	}
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("clocks agree within %v", most.Round(time.Millisecond))
}
