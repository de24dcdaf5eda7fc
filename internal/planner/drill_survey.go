package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file checks whether a cluster is N+1, which means that it survives the loss of any one fault domain. It runs a drill (a
// simulated failure, see drill.go) for each domain and combines the results. A pair is a protected guest with its replica.

// Survey is the result of `ftctl drill --all`: a drill of every fault domain of a level, one at a time.
type Survey struct {
	Version int           `json:"version"`
	Level   ft.Level      `json:"level"`        // level of the fault domains that fail, one after the other
	By      []string      `json:"by,omitempty"` // the level and the other labels whose domains fail
	Drills  []DrillResult `json:"drills"`       // a drill for each fault domain
	// Worst names the domain whose loss is worst. Losses are compared by groups with too few members left, then by pairs lost,
	// then by pairs that stay unprotected, then by the time until all are protected again. Left out if there is no domain.
	Worst string `json:"worst,omitempty"`
	// Whether any one domain can fail so that every pair continues and can be protected again.
	NPlusOne bool         `json:"n_plus_one"`
	Why      []string     `json:"why,omitempty"` // the reasons why the cluster is not N+1
	Missing  ft.Resources `json:"missing"`       // the sum of MissingOn
	// The additional capacity that would be enough for any one drill: for each host, the most that a drill is missing there.
	MissingOn []HostCapacity `json:"missing_on,omitempty"`
	Assumed   string         `json:"assumed"` // the assumptions behind the times
	// A loss of two hosts or fault domains that the replicas of a guest would survive, but the voters would not. Left out if
	// there is none.
	VoterRisk string `json:"voter_risk,omitempty"`
}

// surveyChecksMax limits the host checks of DrillAll. Its time is linear, except that a new secondary that fits nowhere is tried
// on every host, at about 0.3 µs each. 1,000 full hosts with 20,000 pairs are within the limit.
const surveyChecksMax = 50_000_000

// DrillAll simulates the failure of each fault domain on its own: the domains of a level, or of DrillOptions.Key. Without
// either, it uses everything that the policy separates by. A host with a missing label is in no domain, and the cluster is not
// N+1 if such a host has instances of pairs.
func DrillAll(s ft.Snapshot, level ft.Level, o DrillOptions) (Survey, error) {
	if err := s.Validate(); err != nil {
		return Survey{}, fmt.Errorf("drill: %w", err)
	}
	if level > ft.LevelDatacenter {
		return Survey{}, fmt.Errorf("drill: %v is not a level", level)
	}
	keys := s.Policy.Keys
	switch {
	case o.Key != "":
		keys = []string{o.Key}
	case level != ft.LevelUnset:
		keys = nil
	}
	out := Survey{Version: DrillVersion, Level: cmp.Or(level, s.Policy.Separation), Drills: []DrillResult{}}
	d, err := newDrill(s, o)
	if err != nil {
		return Survey{}, err
	}
	var losses []domainFailure
	if o.Key == "" {
		losses = d.domainFailures(out.Level.String(), d.scene.table.Layer(out.Level).Domains, d.scene.table.Layer(out.Level).KnownDomains())
		out.By = append(out.By, out.Level.String())
	}
	for _, key := range keys {
		k := fdmatrix.NewKey(d.scene.table.Snapshot.Hosts, key)
		if len(k.Domains) == 0 && o.Key != "" {
			return Survey{}, fmt.Errorf("drill: no host has a %s label", key)
		}
		losses = append(losses, d.domainFailures(key, k.Domains, k.Of)...)
		out.By = append(out.By, key)
	}
	unlabelled := map[string][]string{} // by missing label: the hosts with protected guests
	for h := range d.pairsOn {
		for _, by := range out.By {
			if lacks := d.missingLabel(h, by); lacks != "" && len(d.pairsOn[h]) > 0 {
				unlabelled[lacks] = append(unlabelled[lacks], string(d.scene.table.Snapshot.Hosts[h].Name))
			}
		}
	}
	missingOn := map[ft.HostID]ft.Resources{}
	worst, unplaced := -1, 0
	for i := range losses {
		if unplaced*len(d.pairsOn) > cmp.Or(o.checksMax, surveyChecksMax) {
			return Survey{}, fmt.Errorf("the cluster is not N+1. After %d of %d domains, %d replicas are unplaced, "+
				"too many for %d hosts. Drill a single fault domain, such as %s", i, len(losses), unplaced, len(d.pairsOn), losses[0].domain)
		}
		result := d.run([]string{losses[i].domain}, losses[i].hosts)
		result.Unsure = d.uncertainHosts(losses[i].domain, losses[i].hosts[0])
		out.Drills, unplaced = append(out.Drills, result), unplaced+result.Summary.NotProtected
		out.Assumed = result.Assumed
		raiseToAtLeast(missingOn, result.MissingOn)
		if worst < 0 || worse(&result, &out.Drills[worst]) {
			worst = i
		}
		if o.stopAtFirstFailure && !result.OK() {
			break
		}
	}
	for _, h := range slices.Sorted(maps.Keys(missingOn)) {
		out.MissingOn = append(out.MissingOn, HostCapacity{h, missingOn[h]})
	}
	out.Missing = totalCapacity(out.MissingOn)
	if worst >= 0 {
		out.Worst = out.Drills[worst].Domains[0]
	}
	noun := out.By[0]
	if len(out.By) > 1 {
		noun = "fault domain"
	}
	if o.Status != nil {
		addOutages(out.Drills, o.Status)
		out.VoterRisk = o.Status.VoterRisk(o.Status.Pairs...)
	}
	out.Why = d.whyNotNPlusOne(out.Drills, noun, unlabelled)
	out.NPlusOne = len(out.Why) == 0
	return out, nil
}

// domainFailure is the failure of one fault domain.
type domainFailure struct {
	domain string
	hosts  []int
}

// domainFailures returns the fault domains of a level or of another label, with their hosts.
func (d *drill) domainFailures(by string, domains []ft.Domain, of []int) []domainFailure {
	out := make([]domainFailure, len(domains))
	for i := range out {
		out[i].domain = fmt.Sprintf("%s=%s", by, domains[i])
	}
	for h, at := range of {
		if at >= 0 && at < len(out) { // the others are in no domain
			out[at].hosts = append(out[at].hosts, h)
		}
	}
	slices.SortFunc(out, func(a, b domainFailure) int { return cmp.Compare(a.domain, b.domain) })
	return slices.DeleteFunc(out, func(l domainFailure) bool { return len(l.hosts) == 0 })
}

// missingLabel returns the missing label that leaves host h's fault domain unknown for the level or key by. It returns an empty string
// if the domain is known.
func (d *drill) missingLabel(h int, by string) string {
	if level, err := ft.ParseLevel(by); err == nil {
		if l := d.scene.table.Layer(level); l.Lacks != nil {
			return l.Lacks[h].String()
		}
		return ""
	}
	if d.scene.table.Snapshot.Hosts[h].Labels.More.Values(by) == nil {
		return by
	}
	return ""
}

// worse reports whether drill x has a worse outcome than y. On a tie, the domain that comes first in natural order counts as
// worse.
func worse(x, y *DrillResult) bool {
	harmed := func(s *DrillSummary) int { return s.Pairs - s.Unharmed - s.Inactive }
	a, b := &x.Summary, &y.Summary
	return cmp.Or(cmp.Compare(len(x.Groups), len(y.Groups)), cmp.Compare(a.Lost+a.DataLost, b.Lost+b.DataLost), cmp.Compare(a.NotProtected, b.NotProtected), cmp.Compare(a.Unclear, b.Unclear),
		cmp.Compare(a.ProtectedAgainS, b.ProtectedAgainS), cmp.Compare(harmed(a), harmed(b)), text.CompareNatural(y.Domains[0], x.Domains[0])) > 0
}

// pairsOnDeadHosts returns the names of the pairs that have lost an instance before any drill.
func (d *drill) pairsOnDeadHosts() map[string]bool {
	names := map[string]bool{}
	for _, h := range d.dead {
		for _, p := range d.pairsOn[h] {
			names[d.scene.table.Snapshot.Pairs[p].Name] = true
		}
	}
	return names
}

// whyNotNPlusOne says why the cluster is not N+1, with one sentence per kind of problem.
func (d *drill) whyNotNPlusOne(drills []DrillResult, noun string, unlabelled map[string][]string) []string {
	var lost, withoutReplica, unprotectedAfter, unclear, majorityLostAfter, overCPUAfter []string
	pairsWhere := func(keep func(*DrillPair) bool) []string {
		var out []string
		for i := range drills {
			for j := range drills[i].Pairs {
				if p := &drills[i].Pairs[j]; keep(p) {
					out = append(out, p.Pair)
				}
			}
		}
		slices.SortFunc(out, text.CompareNatural)
		return slices.Compact(out)
	}
	onDeadHost := d.pairsOnDeadHosts()
	sharesDomain := func(p *DrillPair) bool { return p.Loses == LossBoth && !onDeadHost[p.Pair] }
	lost = pairsWhere(sharesDomain)
	withoutReplica = pairsWhere(func(p *DrillPair) bool { return p.Loses == LossOnly })
	unclear = pairsWhere(func(p *DrillPair) bool { return p.Loses == LossUnclear })
	for i := range drills {
		if drills[i].Stranded() > 0 {
			majorityLostAfter = append(majorityLostAfter, drills[i].Domains[0])
		}
		if drills[i].Summary.OverCPU > 0 {
			overCPUAfter = append(overCPUAfter, drills[i].Domains[0])
		}
		if drills[i].Summary.NotProtected > 0 {
			unprotectedAfter = append(unprotectedAfter, drills[i].Domains[0])
		}
	}
	var out []string
	if len(drills) == 0 {
		out = append(out, fmt.Sprintf("the %s is not known for any host", noun))
	}
	if n := len(lost); n > 0 {
		most := 0
		for i := range drills {
			takenDown := 0
			for j := range drills[i].Pairs {
				if sharesDomain(&drills[i].Pairs[j]) {
					takenDown++
				}
			}
			most = max(most, takenDown)
		}
		many := counted(most, "guest")
		if n > most {
			many = fmt.Sprintf("up to %s (%d across all %ss)", many, n, noun)
		}
		out = append(out, fmt.Sprintf("the loss of one %s can take down %s, because guest and replica share it (%s)", noun, many, someOf(lost)))
	}
	if last := pairsWhere(func(p *DrillPair) bool { return p.Loses == LossBoth && onDeadHost[p.Pair] }); len(last) > 0 {
		out = append(out, fmt.Sprintf("the loss of one %s can destroy the last copy of %s, because another copy is on a dead host (%s)",
			noun, counted(len(last), "guest"), someOf(last)))
	}
	if n := len(withoutReplica); n > 0 {
		out = append(out, fmt.Sprintf("%s without a replica that could take over: %s", countedWithVerb(n, "guest"), someOf(withoutReplica)))
	}
	if short := pairsWhere(func(p *DrillPair) bool { return p.Loses == LossCapacity }); len(short) > 0 {
		out = append(out, fmt.Sprintf("%s could not start after the loss of one %s, because there is too little memory: %s", counted(len(short), "guest"), noun, someOf(short)))
	}
	if len(overCPUAfter) > 0 {
		out = append(out, "the guests would use more vCPUs than their hosts allow after the loss of "+someOf(overCPUAfter))
	}
	if stopped := pairsWhere(func(p *DrillPair) bool { return p.Loses == LossData }); len(stopped) > 0 {
		out = append(out, fmt.Sprintf("the loss of one %s can destroy every current copy of %s: %s", noun, counted(len(stopped), "stopped guest"), someOf(stopped)))
	}
	if n := len(unprotectedAfter); n > 0 {
		out = append(out, fmt.Sprintf("not all surviving guests can be protected again after the loss of %s", someOf(unprotectedAfter)))
	}
	if n := len(unclear); n > 0 {
		out = append(out, fmt.Sprintf("it is unclear what %s would lose: %s", counted(n, "guest"), someOf(unclear)))
	}
	if len(majorityLostAfter) > 0 {
		out = append(out, "the voters would lose their majority, and guests would stay down, after the loss of "+someOf(majorityLostAfter))
	}
	var groups []string
	for i := range drills {
		for _, g := range drills[i].Groups {
			groups = append(groups, g.Group)
		}
	}
	if len(groups) > 0 {
		slices.SortFunc(groups, text.CompareNatural)
		groups = slices.Compact(groups)
		out = append(out, fmt.Sprintf("the loss of one %s can take down too many members of these groups: %s", noun, someOf(groups)))
	}
	for _, label := range slices.Sorted(maps.Keys(unlabelled)) {
		hosts := unlabelled[label]
		has := "have"
		if len(hosts) == 1 {
			has = "has"
		}
		out = append(out, fmt.Sprintf("%s with protected guests %s no %s label: %s", counted(len(hosts), "host"), has, label, someOf(hosts)))
	}
	return out
}

// countedWithVerb returns a count with its noun and verb: "1 guest is", "4 guests are".
func countedWithVerb(n int, noun string) string {
	if n == 1 {
		return counted(n, noun) + " is"
	}
	return counted(n, noun) + " are"
}

// addOutages sets Outage and Starts in all drills. It indexes the pairs by host once, instead of scanning all pairs for each
// drill.
func addOutages(drills []DrillResult, s *overview.Status) {
	serving := map[ft.HostID][]overview.PairStatus{}
	for _, p := range s.Pairs {
		if p.Primary != nil && p.Protection != nil {
			serving[p.Primary.Host] = append(serving[p.Primary.Host], p)
		}
	}
	all := make([]*DrillResult, len(drills))
	for i := range drills {
		var there overview.Status
		for _, h := range drills[i].Hosts {
			there.Pairs = append(there.Pairs, serving[h]...)
		}
		drills[i].Starts = there.StartsAfterLossOf(drills[i].Hosts)
		all[i] = &drills[i]
	}
	applyShortages(all, s)
}
