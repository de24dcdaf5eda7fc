package doctor

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// checkReplicaSets reports the guests with several replicas that would not survive the loss of two hosts, because they are short of
// replicas or too few voters would remain.
func checkReplicaSets(r *examination) (all []Finding) {
	if r.Status == nil {
		return nil
	}
	if text := summary.ShortOfReplicas(r.Status); text != "" {
		all = append(all, Finding{
			"replicas", Warning, "", text, "They are protected, but against the loss of fewer hosts than was requested.", "ftctl guests shows what each guest is waiting for",
		})
	}
	if risk := r.Status.VoterRisk(r.Status.Pairs...); risk != "" { // This is only a note, because a cluster with three fault domains cannot do better.
		all = append(all, Finding{
			"replicas-voters", Note, "", risk,
			"The replica would have all data, but nothing would start the guest there.", betterVoters(r.Status),
		})
	}
	return all
}

// votersForTwoLosses is the number of voters that keep a majority after two are lost. To survive the loss of two fault domains, the
// voters must be in as many different domains.
const votersForTwoLosses = 5

// betterVoters returns the advice on what this cluster needs to keep a majority after two losses.
func betterVoters(s *overview.Status) string {
	domains := map[ft.Domain]bool{}
	for _, domain := range s.KnownDomains() {
		if domain != "" {
			domains[domain] = true
		}
	}
	voters := s.Failover.Voters
	dead, _ := overview.VotersLost(voters, s.HostsByName(), func(ft.HostID) bool { return false })
	switch {
	case len(s.Hosts) < votersForTwoLosses:
		return fmt.Sprintf("this needs five voters, and the cluster has %s; add hosts or witnesses, or accept the risk", count(len(s.Hosts), "host"))
	case len(voters) < votersForTwoLosses:
		return "choose five voters, in as many fault domains as possible: " + changeVoters
	case dead > 0:
		return "bring the dead voters back online, or choose others: " + changeVoters
	case len(domains) < votersForTwoLosses:
		return fmt.Sprintf("this needs voters in five fault domains, and the cluster has %d; add hosts or witnesses elsewhere, or accept the risk", len(domains))
	}
	return "spread the voters evenly over at least five fault domains: " + changeVoters
}
