package overview

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
)

// This file predicts what would happen if some hosts failed now, for the status and for failure drills. It reads only a Status.
// A loss is a set of hosts that fail together, such as a rack, and an Outage counts its effects on the guests. Besides a
// surviving secondary, a failover needs a leader, and therefore a surviving majority of the voters.
//
// There are three kinds of pairs. A mirrored guest restarts from its replica, a COLO guest continues on its secondary, and the
// secondary of a replicated pair is promoted by a program or by an operator.

// FailoverTerms are the leader's failover settings, which determine what happens when a host is lost.
type FailoverTerms struct {
	Mode string `json:"mode"` // `off`, `confirm` or `auto` (failover.mode)
	// The approximate number of seconds for which a host must be unreachable before the other hosts consider it lost.
	LostAfterS float64 `json:"lost_after_s"`
	// The number of seconds for which a host must have been unreachable before a guest that may still run there is started
	// elsewhere (failover.promote_after). It applies to guests whose writes do not go through the relay. The host's
	// `starts_after_s` may be longer.
	PromoteAfterS float64 `json:"promote_after_s"`
	// Fence is true if the leader powers off lost hosts automatically (failover.fence).
	Fence bool `json:"fence,omitempty"`
	// Mirrored guests are failed over automatically only after a watchdog or a fence device has stopped their host
	// (failover.require_watchdog).
	RequireWatchdog bool `json:"require_watchdog,omitempty"`
	// The hosts that elect the leader. A failover needs a majority of them.
	Voters []ft.HostID `json:"voters"`
}

// Outage is the effect that losing a set of hosts would have on the guests that run there.
type Outage struct {
	Domain string `json:"domain,omitempty"` // the fault domain that is lost, such as rack=fd2
	// Number of mirrored guests that can be started from their replicas.
	StartAgain int `json:"start_again"`
	// Number of the guests in `start_again` that only an operator can start (see `confirm` of the pair).
	Confirm  int `json:"confirm,omitempty"`
	Continue int `json:"go_on"` // number of COLO guests whose secondaries take over
	// Number of replicated pairs that a program promotes once their primaries are known to be off.
	Promote int `json:"promote"`
	// Number of replicated pairs that their application or an operator must promote.
	Wait int `json:"wait"`
	Down int `json:"down"` // number of pairs without a surviving secondary that could take over
	// Number of mirrored guests that may stay down, because the hosts of their replicas have too little memory.
	NoMemory int `json:"no_memory,omitempty"`
	// Number of guests with a replica elsewhere whose hosts currently do not report whether it is in sync, for example while an
	// agent restarts.
	Unconfirmed int `json:"unconfirmed,omitempty"`
	// Number of guests on the lost hosts that are not in a pair. Omitted if unknown, as with --from-dump.
	Unpaired *int `json:"unpaired,omitempty"`
	// Seconds from the loss until the first guest in `start_again` can be started. Omitted if unknown.
	StartAgainS float64 `json:"start_again_s,omitempty"`
	// Seconds from the loss until the first guest in `go_on` can continue. Omitted if unknown.
	ContinueS  float64 `json:"go_on_s,omitempty"`
	VotersLost int     `json:"voters_lost,omitempty"` // number of voters among the lost hosts
	NoMajority bool    `json:"no_quorum,omitempty"`   // the remaining voters are not a majority, so nothing can be failed over
	// Number of mirrored guests on other hosts that also stall while there is no majority. These are the guests that lose a
	// replica, and those that are still waiting to be upgraded to the relay.
	Paused int `json:"halted,omitempty"`
	// Number of groups of which too few members would still run.
	Groups int `json:"groups,omitempty"`
	// The work needed to protect the mirrored guests again when the hosts are online again after a crash.
	CrashCost ft.CrashCost `json:"crash_cost,omitzero"`
}

// Harmed reports whether any guest stops, even for a moment.
func (o *Outage) Harmed() bool {
	return o.StartAgain+o.Continue+o.Promote+o.Wait+o.Unconfirmed+o.stayDown()+o.Paused+o.Groups > 0
}

// stayDown counts the guests that stay down.
func (o *Outage) stayDown() int {
	if o.Unpaired == nil {
		return o.Down + o.NoMemory
	}
	return o.Down + o.NoMemory + *o.Unpaired
}

// compareHarm returns a positive number if o is worse than other, a negative number if it is better, and 0 if they are equally
// bad. The effects that last longest are compared first.
func (o *Outage) compareHarm(other *Outage) int {
	return cmp.Or(
		cmp.Compare(btoi(o.NoMajority), btoi(other.NoMajority)),
		cmp.Compare(o.Groups, other.Groups),
		cmp.Compare(o.stayDown(), other.stayDown()),
		cmp.Compare(o.Wait, other.Wait),
		cmp.Compare(o.Unconfirmed, other.Unconfirmed),
		cmp.Compare(o.Promote, other.Promote),
		cmp.Compare(o.StartAgain, other.StartAgain),
		cmp.Compare(o.Continue, other.Continue),
	)
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Paused reports whether an operator has paused moves and automatic failovers.
func (s *Status) Paused() bool { return s.Controls != nil && s.Controls.Pause != nil }

// IfLost returns what would happen to the guest of pair p if the hosts for which lost is true failed, including the guest's own
// host. hosts is the result of HostsByName.
func (s *Status) IfLost(hosts map[ft.HostID]*HostStatus, p *PairStatus, lost func(ft.HostID) bool) IfLost {
	gone := func(h ft.HostID) bool { return lost(h) || hosts[h] != nil && hosts[h].State == ft.StateDead }
	result := IfLost{Impact: p.impactWithout(gone)}
	if result.Impact != ImpactLost && result.Impact != ImpactNoMemory {
		result.Flaw = p.Flaw
	}
	terms := s.Failover
	if terms == nil || result.Impact == ImpactLost || result.Impact == ImpactManual {
		return result
	}
	survivingVoters := len(slices.DeleteFunc(slices.Clone(terms.Voters), gone))
	if 2*survivingVoters <= len(terms.Voters) && slices.ContainsFunc(terms.Voters, lost) {
		return IfLost{Impact: ImpactNoMajority}
	}
	if result.Impact == ImpactNoMemory {
		return result
	}
	result.Confirm = terms.Mode != "auto" || s.Paused() || p.Confirm
	result.AfterS = terms.LostAfterS
	switch h := hosts[p.Primary.Host]; {
	case result.Impact == ImpactPromoted:
		result.Confirm = result.Confirm || !terms.Fence
	case result.Impact == ImpactRestarts && h != nil:
		result.AfterS = cmp.Or(p.StartsAfterS, terms.startDelay(h.StartsAfterS))
	}
	return result
}

// OutageOf returns what the loss of some hosts would do, in addition to the hosts that are dead
// already.
func (s *Status) OutageOf(hosts []ft.HostID) Outage {
	return s.OutagesOf([][]ft.HostID{hosts}, nil)[0]
}

// MemoryCheck reports whether no surviving host has the memory to start a pair's guest after the loss with the given index. If
// it is nil, the shortages in the status decide, and they assume the loss of the guest's whole fault domain.
type MemoryCheck func(loss int, pair string) (isShort bool)

// OutagesOf returns OutageOf for each of several independent losses. To save time, it evaluates consecutive losses that share
// no host in a single pass over the pairs.
func (s *Status) OutagesOf(losses [][]ft.HostID, isShort MemoryCheck) (all []Outage) {
	for len(all) < len(losses) {
		lossOf := map[ft.HostID]int{}
		n := 0
		for _, hosts := range losses[len(all):] {
			if slices.ContainsFunc(hosts, func(h ft.HostID) bool { _, taken := lossOf[h]; return taken }) {
				break
			}
			for _, h := range hosts {
				lossOf[h] = n
			}
			n++
		}
		var isShortInPass MemoryCheck
		if first := len(all); isShort != nil {
			isShortInPass = func(loss int, pair string) bool { return isShort(first+loss, pair) }
		}
		all = append(all, s.outages(n, lossOf, isShortInPass)...)
	}
	return all
}

// outages returns the effect of several independent losses. lossOf maps a host to the index of the loss that includes it.
func (s *Status) outages(lossCount int, lossOf map[ft.HostID]int, isShort MemoryCheck) []Outage {
	results := make([]Outage, lossCount)
	unpaired := make([]int, lossCount)
	unpairedUnknown := make([]bool, lossCount)
	dead := map[ft.HostID]bool{}
	startsAfter := map[ft.HostID]float64{}
	for _, h := range s.HostsByName() {
		startsAfter[h.Name] = h.StartsAfterS
		index, lost := lossOf[h.Name]
		switch {
		case h.State == ft.StateDead:
			dead[h.Name] = true
		case !lost:
		case h.Others == nil:
			unpairedUnknown[index] = true
		default:
			unpaired[index] += *h.Others
		}
	}
	pausedWithoutLeader := 0 // the number of guests that their hosts pause whenever there is no leader
	for i := range s.Pairs {
		p := &s.Pairs[i]
		if p.Primary == nil || dead[p.Primary.Host] || p.Stopped != "" { // The guest is not running.
			continue
		}
		index, lost := lossOf[p.Primary.Host]
		lostWithPrimary := func(h ft.HostID) bool {
			loss, included := lossOf[h]
			return lost && included && loss == index
		}
		// A guest whose writes do not go through the relay pauses while there is no leader.
		needsLeader := p.dependsOnReplica() && !p.replicaRequired()
		pausedWithoutLeader += btoi(needsLeader)
		if p.dependsOnReplica() && p.replicaRequired() { // Without a majority, a lost replica cannot be outdated, so the guest's writes wait.
			for _, to := range lossesOf(slices.DeleteFunc(p.SecondaryHosts(), lostWithPrimary), lossOf) {
				results[to].Paused++
			}
		}
		if lost {
			gone := func(h ft.HostID) bool { return dead[h] || lostWithPrimary(h) }
			// This guest is lost itself, so take it out of the count that is added below.
			results[index].Paused -= btoi(needsLeader)
			results[index].addLostPrimary(p, gone, isShort.correct(p.impactWithout(gone), index, p.Name), cmp.Or(p.StartsAfterS, s.Failover.startDelay(startsAfter[p.Primary.Host])))
		}
	}
	for i := range s.Groups {
		s.Groups[i].countBrokenGroup(results, lossOf)
	}
	for index := range results {
		o := &results[index]
		if !unpairedUnknown[index] {
			o.Unpaired = &unpaired[index]
		}
		o.Paused += pausedWithoutLeader
		if s.Failover == nil {
			o.Paused = 0
			o.StartAgainS = 0
			continue
		}
		o.ContinueS = s.Failover.LostAfterS
		o.StartAgainS = cmp.Or(o.StartAgainS, s.Failover.startDelay(0))
		o.countVoters(s.Failover.Voters, dead, func(h ft.HostID) bool {
			loss, lost := lossOf[h]
			return lost && loss == index
		})
	}
	return results
}

// lossesOf returns the indexes of the losses that include any of the hosts.
func lossesOf(hosts []ft.HostID, lossOf map[ft.HostID]int) (all []int) {
	for _, h := range hosts {
		if index, lost := lossOf[h]; lost && !slices.Contains(all, index) {
			all = append(all, index)
		}
	}
	return all
}

// dependsOnReplica reports whether the pair is a mirrored guest with a replica that could take over.
func (l *PairStatus) dependsOnReplica() bool {
	return l.Mechanism.Has(ft.DiskReplica) && len(l.Secondaries) > 0 && l.Protection.CanTakeOver()
}

// replicaRequired reports whether the guest's writes go through the relay, and so wait for its replica.
func (l *PairStatus) replicaRequired() bool { return l.Protection != nil && l.Protection.Required }

// startDelay returns the number of seconds after a loss at which a guest can start elsewhere, if only the passage of time
// proves that it has stopped. hostDelay is the wait that the guest's host requires. It returns 0 if f is nil.
func (f *FailoverTerms) startDelay(hostDelay float64) float64 {
	if f == nil {
		return 0
	}
	return max(f.LostAfterS, f.PromoteAfterS, hostDelay)
}

// correct returns the impact of a loss on a pair, with the question of memory decided by the check instead of by the status.
func (isShort MemoryCheck) correct(impact FailureImpact, loss int, pair string) FailureImpact {
	needsMemory := impact == ImpactRestarts || impact == ImpactNoMemory
	switch {
	case isShort == nil || !needsMemory:
		return impact
	case isShort(loss, pair):
		return ImpactNoMemory
	}
	return ImpactRestarts
}

// addLostPrimary adds a pair whose primary is lost to the outage. gone is true for the hosts that do not survive, and waitS is the
// number of seconds until a mirrored guest could start elsewhere.
func (o *Outage) addLostPrimary(p *PairStatus, gone func(ft.HostID) bool, impact FailureImpact, waitS float64) {
	if p.Protection != nil && p.Protection.CrashCost != nil {
		o.CrashCost = o.CrashCost.Plus(*p.Protection.CrashCost)
	}
	if p.secondarySurvives(gone) && p.Protection != nil && p.Protection.State == ft.ProtectionUnknown {
		o.Unconfirmed++
		return
	}
	switch impact {
	case ImpactRestarts:
		if o.StartAgain == 0 || waitS < o.StartAgainS {
			o.StartAgainS = waitS
		}
		o.StartAgain++
		o.Confirm += btoi(p.Confirm)
	case ImpactContinues:
		o.Continue++
	case ImpactPromoted:
		o.Promote++
	case ImpactManual:
		o.Wait++
	case ImpactNoMemory:
		o.NoMemory++
	default:
		o.Down++
	}
}

// countVoters sets VotersLost and NoMajority. If a majority survives, it resets Paused, because no guest then stalls.
func (o *Outage) countVoters(voters []ft.HostID, dead map[ft.HostID]bool, lost func(ft.HostID) bool) {
	surviving := 0
	for _, v := range voters {
		switch {
		case dead[v]:
		case lost(v):
			o.VotersLost++
		default:
			surviving++
		}
	}
	o.NoMajority = o.VotersLost > 0 && 2*surviving <= len(voters)
	if !o.NoMajority {
		o.Paused = 0
	}
}

// countBrokenGroup increments Groups in each outage that would leave too few members of the group running. lossOf maps a host
// to an index in out.
func (g *GroupStatus) countBrokenGroup(out []Outage, lossOf map[ft.HostID]int) {
	membersLost := map[int]int{}
	running := 0
	for i := range g.Members {
		if !g.Members[i].Runs {
			continue
		}
		running++
		if index, lost := lossOf[g.Members[i].Host]; lost {
			membersLost[index]++
		}
	}
	for index, n := range membersLost {
		if running >= g.Keep && running-n < g.Keep {
			out[index].Groups++
		}
	}
}

// WorstOutage returns the outage of the fault domain whose loss has the worst effect. It considers the domains at the policy's
// level and those of the policy's other labels. It returns nil if no such loss stops a guest.
func (s *Status) WorstOutage() *Outage {
	worst := s.worstBy(s.Level.String(), s.KnownDomains())
	for _, k := range s.Keys {
		values := make([]ft.Domain, len(s.Hosts)) // An entry stays empty if no single domain takes the host down.
		for i := range s.Hosts {
			if all := s.Hosts[i].Labels.More.Values(k.Key); len(all) == 1 {
				values[i] = ft.Domain(all[0])
			}
		}
		o := s.worstBy(k.Key, values)
		if worst == nil || o != nil && o.compareHarm(worst) > 0 {
			worst = o
		}
	}
	return worst
}

// worstBy returns the worst outage among the domains of one level or label, or nil if none stops a guest. domainOf holds the
// domain of each host in s.Hosts, and is empty for a host that is in none.
func (s *Status) worstBy(name string, domainOf []ft.Domain) *Outage {
	var domains []ft.Domain
	for i := range s.Hosts {
		if domainOf[i] != "" && s.Hosts[i].State != ft.StateDead {
			domains = append(domains, domainOf[i])
		}
	}
	slices.Sort(domains)
	domains = slices.Compact(domains)
	lossOf := make(map[ft.HostID]int, len(s.Hosts))
	for i := range s.Hosts {
		if index, found := slices.BinarySearch(domains, domainOf[i]); found {
			lossOf[s.Hosts[i].Name] = index
		}
	}
	var worst *Outage
	all := s.outages(len(domains), lossOf, nil)
	for index := range all {
		if o := &all[index]; o.Harmed() && (worst == nil || o.compareHarm(worst) > 0) {
			worst = o
			worst.Domain = name + "=" + string(domains[index])
		}
	}
	return worst
}
