package doctor

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// These checks of ftctl doctor concern the cluster as a whole: its voters (the hosts that run Raft), settings that must agree,
// and operator controls. Each check returns findings, whose fields are code, severity, host, what is wrong, why it matters,
// and what to do. A function whose name ends in OK returns the line to show if its check passes.

// voterLists returns the distinct voter lists that the hosts report, and the hosts that report each list. If any host holds the
// cluster state, only such hosts count, because the list in the configuration is only used to create that state. A host without
// a list is its own only voter.
func (r *examination) voterLists() ([]string, map[string][]string) {
	known := slices.DeleteFunc(slices.Clone(r.reports), func(c wire.Checkup) bool { return !c.Votes })
	if len(known) == 0 {
		known = r.reports
	}
	return groupHosts(known, func(c wire.Checkup) string {
		if len(c.Voters) == 0 {
			return string(c.Host)
		}
		return joinHosts(c.Voters)
	})
}

// joinHosts lists hosts in natural order.
func joinHosts(hosts []ft.HostID) string {
	s := make([]string, len(hosts))
	for i, h := range slices.SortedFunc(slices.Values(hosts), text.CompareNatural) {
		s[i] = string(h)
	}
	return strings.Join(s, ", ")
}

// changeVoters names the commands that change the voters, for use in advice.
const changeVoters = "ftctl voters add, remove or replace"

// checkVoters checks that all hosts agree on the list of voters, and that the voters are alive and spread over fault domains.
func checkVoters(r *examination) (all []Finding) {
	lists, hosts := r.voterLists()
	if len(lists) > 1 {
		var parts []string
		for _, l := range lists {
			parts = append(parts, fmt.Sprintf("[%s] on %s", l, strings.Join(hosts[l], ", ")))
		}
		all = append(all, Finding{
			"voters-differ", Error, "", "the lists of voters differ: " + strings.Join(parts, "; "),
			"Hosts with different lists may elect different leaders, which could both move guests.", "set the same cluster.voters on all hosts that have no cluster state yet; see \"Change the voters\" in man 7 ftagent",
		})
	}
	for _, l := range lists {
		all = append(all, r.checkVoterList(strings.Split(l, ", "))...)
	}
	return all
}

// checkVoterList checks one list of voters. It reports voters that are not alive, a single voter in a larger cluster, and a fault
// domain that holds a majority.
func (r *examination) checkVoterList(list []string) (all []Finding) {
	majority := len(list)/2 + 1
	var notAlive []string
	names := make([]ft.HostID, len(r.Hosts))
	for i := range r.Hosts {
		names[i] = r.Hosts[i].Host
	}
	byDomain := map[ft.Domain][]string{}
	for _, v := range list {
		i := slices.IndexFunc(r.Hosts, func(h wire.RoundAnswer) bool { return string(h.Host) == v && h.State == ft.StateAlive })
		if i < 0 {
			if like := text.Alike(ft.HostID(v), names); like != "" {
				v += fmt.Sprintf(" (did you mean %s?)", like)
			}
			notAlive = append(notAlive, v)
			continue
		}
		if c := r.Hosts[i].Checkup; c != nil {
			byDomain[r.domain[c.Host]] = append(byDomain[r.domain[c.Host]], v)
		}
	}
	if len(notAlive) > 0 {
		f := Finding{
			"voters-gone", Warning, "", fmt.Sprintf("%s of %s not alive: %s", count(len(notAlive), "voter"), fmt.Sprint(len(list)), strings.Join(notAlive, ", ")),
			fmt.Sprintf("%d of the %d must be alive. With fewer there is no leader, and no guest is moved or failed over.", majority, len(list)),
			"start their agents, or choose other voters: " + changeVoters,
		}
		if len(list)-len(notAlive) < majority {
			f.Severity = Error
		}
		all = append(all, f)
	}
	if len(list) == 1 && !r.singleHost() {
		all = append(all, Finding{
			"voters-one", Warning, "", "only " + list[0] + " votes", "If it is lost, there is no leader, and no guest is moved or failed over.",
			"use 3 or 5 voters in different fault domains; with two hosts, let both vote, and add a witness if you can: " + changeVoters,
		})
	}
	domains := make([]ft.Domain, 0, len(byDomain))
	for d := range byDomain {
		domains = append(domains, d)
	}
	slices.SortFunc(domains, text.CompareNatural)
	for _, d := range domains {
		if len(byDomain[d]) >= majority && len(list) > 1 && d != "" {
			all = append(all, Finding{
				"voters-together", Warning, "", fmt.Sprintf("%s %s holds a majority of the voters: %s", r.level, d, strings.Join(byDomain[d], ", ")),
				"If that fault domain is lost, there is no leader, and its guests are not started elsewhere.",
				"choose voters in different fault domains: " + changeVoters,
			})
		}
	}
	return all
}

func votersOK(r *examination) string {
	lists, _ := r.voterLists()
	cannotVote := func(al ft.Alarm) bool { return al.Code == ft.AlarmVoters } // A voter is alive, but cannot vote.
	if len(lists) != 1 || r.singleHost() {
		return ""
	}
	if r.Status != nil && slices.ContainsFunc(r.Status.Alarms, cannotVote) {
		return ""
	}
	text := fmt.Sprintf("voters %s: all alive", lists[0])
	if !slices.ContainsFunc(strings.Split(lists[0], ", "), func(v string) bool { return r.domain[ft.HostID(v)] == "" }) {
		text += fmt.Sprintf(", no %s holds a majority", r.level)
	}
	return text
}

// checkSettings reports settings that differ between hosts, although they must be the same on all voters or on all hosts.
func checkSettings(r *examination) []Finding {
	lists, _ := r.voterLists()
	votes := func(c wire.Checkup) bool {
		return slices.ContainsFunc(lists, func(l string) bool { return slices.Contains(strings.Split(l, ", "), string(c.Host)) })
	}
	// Each version has its own settings and defaults, so the digests of different versions say nothing about the files.
	versions, _ := groupHosts(slices.DeleteFunc(slices.Clone(r.reports), func(c wire.Checkup) bool { return !votes(c) }), func(c wire.Checkup) string { return c.Version })
	isUpgrading := len(versions) > 1
	all := reportIfDifferent(r, func(c wire.Checkup) string {
		if !votes(c) || isUpgrading {
			return ""
		}
		return c.LeaderSettings
	}, Finding{
		Code: "settings", Severity: Warning, What: "[policy], [auto], [failover], [verify], [protect], [[fence]] or [[rules]] differ among the voters (compared by digest)",
		Why: "The cluster uses the settings of the leader, so its policy would change with the leader.",
		Do:  "use the same tables on all voters and restart their agents one by one, or set the values that differ with ftctl config set",
	})
	all = append(all, checkReceivers(r)...)
	all = append(all, reportIfDifferent(r, exceptWitnesses(func(c wire.Checkup) string { return c.ActivityLog }), Finding{
		Code: "settings-activity-log", Severity: Warning, What: "replication.activity_log differs",
		Why: "A guest that moves to another host may lose its activity log, and then needs a full comparison after its next crash.",
		Do:  "set one value for all hosts with ftctl config set replication.activity_log",
	})...)
	return append(all, reportIfDifferent(r, func(c wire.Checkup) string {
		if r.singleHost() {
			return ""
		}
		return "[" + strings.Join(c.SharedPaths, ", ") + "]"
	}, Finding{
		Code: "settings-shared", Severity: Warning, What: "libvirt.shared_paths differ",
		Why: "A disk in these directories counts as shared and is not copied, so its guest cannot start on a host without the directory.",
		Do:  "list the same directories on every host that has mounted them",
	})...)
}

// checkGossip reports hosts whose gossip does not see another host that is alive and has responded.
func checkGossip(r *examination) (all []Finding) {
	for _, c := range r.reports {
		var missing []ft.HostID
		for _, h := range r.Hosts {
			if h.State == ft.StateAlive && h.Checkup != nil && !slices.Contains(c.Sees, h.Host) {
				missing = append(missing, h.Host)
			}
		}
		if len(missing) > 0 {
			all = append(all, Finding{
				"members", Warning, c.Host, "it does not see " + joinHosts(missing) + ", which responded to this check",
				"Gossip does not reach all hosts, so live hosts may be considered dead.",
				"open ports 7946/tcp and 7946/udp between all hosts, and use the same gossip.key_file",
			})
		}
	}
	return all
}

// checkControls reports what keeps guests from being moved: pauses, cordons, drains, the mass-failure brake, and missing reports.
func checkControls(r *examination) (all []Finding) {
	if r.Status == nil {
		return nil
	}
	if s := r.Status.Controls; s != nil {
		if s.Pause != nil {
			all = append(all, Finding{"paused", Warning, "", "the cluster is " + s.Pause.String(), "No move starts until the pause ends.", "run ftctl resume to end the pause"})
		}
		for _, c := range s.Cordons {
			all = append(all, Finding{"cordoned", Note, ft.HostID(c.Target), c.Target + " is cordoned" + byAndReason(c), "No replica is moved to it.", "ftctl uncordon " + c.Target})
		}
		for _, d := range s.Drains {
			all = append(all, Finding{"draining", Note, "", d.Target + r.drainProgress(d) + byAndReason(d), "No replica is moved to it. ftctl status shows what is left, and why.", "ftctl drain " + d.Target + " --abort, when the work on it is done"})
		}
	}
	auto := r.Status.Auto
	paused := r.Status.Controls != nil && r.Status.Controls.Pause != nil
	if b := r.Status.Brake; b != "" {
		all = append(all, Finding{"held", Warning, "", "moves are held: " + b, "Guests that have lost their replicas get no new ones meanwhile.", "bring the hosts back online; if they are really lost, run ftctl resume"})
	} else if auto != nil && auto.Held != "" && !paused {
		all = append(all, Finding{"held", Warning, "", "automatic mode is held: " + auto.Held, "Replicas in the wrong place are not moved automatically.", "ftctl status shows the reason; ftctl resume lets automatic plans continue"})
	}
	if u := r.Status.Unsettled; u != "" {
		all = append(all, Finding{"unsettled", Warning, "", "no plan can be made now: " + u, "A plan needs a report from every live host. Until then no guest is moved.", "wait a few seconds; if this persists, check the named host"})
	}
	return all
}

// drainProgress describes the progress of a drain, as the end of a sentence about its target. A drain remains in effect after its
// hosts are empty.
func (r *examination) drainProgress(drain ft.Control) string {
	s := *r.Status
	s.Hosts = slices.Clone(s.Hosts)
	s.CountInstances()
	remaining := 0
	for i := range s.Hosts {
		h := &s.Hosts[i]
		if !(ft.Controls{Drains: []ft.Control{drain}}).Draining(h.Name, h.Labels) {
			continue
		}
		if h.State != ft.StateAlive || h.Others == nil {
			return " is drained" // It is unknown what still runs on this host.
		}
		remaining += h.Primaries + h.Secondaries + *h.Others
	}
	switch remaining {
	case 0:
		return " is kept empty"
	case 1:
		return " is drained, and 1 guest is left there"
	}
	return fmt.Sprintf(" is drained, and %d guests are left there", remaining)
}

// byAndReason returns who has set a control and why, in parentheses. It returns an empty string if neither is known.
func byAndReason(s ft.Control) string {
	switch {
	case s.By == "" && s.Reason == "":
		return ""
	case s.Reason == "":
		return " (by " + s.By + ")"
	case s.By == "":
		return " (" + text.Verbatim(s.Reason) + ")"
	}
	return " (by " + s.By + ": " + text.Verbatim(s.Reason) + ")"
}

func controlsOK(r *examination) string {
	if r.Status == nil {
		return ""
	}
	return "moves are not blocked by a pause or the mass-failure brake"
}

// coveredAlarms are the codes of alarms that other checks report in more detail.
var coveredAlarms = []string{ft.AlarmUnlabelled, ft.AlarmHypervisor, ft.AlarmCluster}

// checkAlarms reports the alarms of the cluster that no other check covers.
func checkAlarms(r *examination) (all []Finding) {
	if r.Status == nil {
		return nil
	}
	for _, al := range r.Status.Alarms {
		if slices.Contains(coveredAlarms, al.Code) {
			continue
		}
		text := al.Text
		if al.Pair != "" && !strings.Contains(text, al.Pair) {
			text = al.Pair + ": " + text
		}
		severity := Warning
		if al.Code == ft.AlarmAddress { // The other critical alarms were released as warnings, and scripts rely on the exit code.
			severity = Error
		}
		all = append(all, Finding{"alarm-" + al.Code, severity, al.Host, text, "ftctl status shows it until it is resolved.", "see \"Alarms\" in man 7 ftagent"})
	}
	return all
}
