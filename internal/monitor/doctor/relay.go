package doctor

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// checkRelays reports hosts whose relay is not running, or whose QEMU does not trust the relays' certificates. The relay is the
// process that forwards the writes of mirrored guests to their replicas.
func checkRelays(r *examination) (all []Finding) {
	for _, c := range r.reports {
		if c.RelayError != "" {
			f := Finding{
				"relay", Warning, c.Host, "its relay is not running: " + c.RelayError, "No guest can be mirrored from this host, and the writes of its mirrored guests are blocked.",
				"systemctl enable --now ftagent-relay.socket; journalctl -u ftagent-relay",
			}
			if c.Mirrors > 0 {
				f.Severity = Error
			}
			all = append(all, f)
		}
		if c.QEMUDistrust != "" {
			all = append(all, Finding{
				"relay-trust", Error, c.Host, "its QEMU does not trust the agents' certificates: " + c.QEMUDistrust,
				"A relay presents its agent's certificate to the replica, so this host cannot hold replicas.",
				"ftctl ca install here, or add the cluster's CA certificate (tls.ca) to that file",
			})
		}
	}
	return all
}

// checkReplicationNetwork checks that mirrored guests use the network of replication.address. checkConnections tests the ports
// in that network.
func checkReplicationNetwork(r *examination) (all []Finding) {
	var with, without []ft.HostID
	for _, c := range r.reports {
		switch {
		case c.Witness():
		case c.ReplicationAddress == "":
			without = append(without, c.Host)
		default:
			with = append(with, c.Host)
		}
	}
	if len(with) > 0 && len(without) > 0 {
		all = append(all, Finding{
			"replication-address", Warning, "", fmt.Sprintf("replication.address is set on %s, but not on %s", joinHosts(with), joinHosts(without)),
			"Writes to replicas there, and the memory of switchovers, go through another network.", "set it on all hosts that run guests",
		})
	}
	for _, c := range r.reports {
		for _, v := range c.Probes {
			to := v.Secondary
			if to == nil || to.From == "" || !slices.Contains(with, v.To) {
				continue
			}
			if c.ReplicationAddress != "" && to.From != c.ReplicationAddress {
				all = append(all, Finding{
					"replication-route", Warning, c.Host, fmt.Sprintf("it reaches %s at %s from %s, not from its replication.address %s", v.To, to.Address, to.From, c.ReplicationAddress),
					"Writes to replicas there go through another network.", "put the addresses into one subnet, or add a route; ip route get shows which is used",
				})
				break // One finding per host is enough, because its other routes are usually wrong in the same way.
			}
		}
	}
	return all
}

func replicationNetworkOK(r *examination) string {
	for _, c := range r.reports {
		if c.ReplicationAddress != "" && len(c.Probes) > 0 {
			return "all hosts have an address in the replication network, and use it"
		}
	}
	return ""
}

// checkVotersWithReplicas reports the fault domains whose loss would take both replicas and the majority of the voters. Without a leader,
// nothing could mark those replicas as outdated, so the writes of their guests would block.
func checkVotersWithReplicas(r *examination) (all []Finding) {
	if r.Status == nil || r.Status.Failover == nil {
		return nil
	}
	s := r.Status
	voters := s.Failover.Voters
	domain := map[ft.HostID]ft.Domain{}
	votes := map[ft.Domain]int{}
	replicas := map[ft.Domain][]string{}
	for i, d := range s.KnownDomains() {
		domain[s.Hosts[i].Name] = d
		if slices.Contains(voters, s.Hosts[i].Name) {
			votes[d]++
		}
	}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if !p.Mechanism.Has(ft.DiskReplica) || p.Primary == nil || len(p.Secondaries) == 0 {
			continue
		}
		for _, h := range p.Secondaries {
			if d := domain[h.Host]; d != "" && d != domain[p.Primary.Host] && 2*votes[d] >= len(voters) {
				replicas[d] = append(replicas[d], p.Name)
			}
		}
	}
	for _, d := range slices.SortedFunc(maps.Keys(replicas), text.CompareNatural) {
		f := Finding{
			"voters-replicas", Warning, "", fmt.Sprintf("the loss of %s %s would take down a majority of the voters and the replicas of %s", r.level, d, listFew(slices.Compact(replicas[d]))),
			"No leader could mark these replicas as outdated, so the guests' writes would wait for an operator.", "choose voters in three fault domains: " + changeVoters,
		}
		if len(r.Hosts) == 2 { // With two hosts, there is no better choice of voters.
			f.Severity = Note
			f.Do = "add a third voter with ftctl join --witness; see \"The witness\" in man 7 ftagent"
		}
		all = append(all, f)
	}
	return all
}
