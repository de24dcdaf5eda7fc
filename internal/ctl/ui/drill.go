package ui

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/planner"
)

// This file prints the results of "ftctl drill", which simulates the loss of fault domains, such as racks. A
// planner.DrillResult describes one such loss. A planner.Survey has a drill for every fault domain, and says whether the
// cluster survives any single loss (N+1). A "pair" is a protected guest (the primary) with its replicas (the secondaries).

// Drill prints the predicted consequences of losing some fault domains. s.Failover holds the leader's failover settings, and is
// nil if they are unknown.
func (p *Page) Drill(result *planner.DrillResult, s *overview.Status) {
	totals := &result.Summary
	p.Parf(4, "DRILL %s: %s (%s)", strings.Join(result.Domains, " and "), phrase.CountOf(len(result.Hosts), "host fails", "hosts fail"), phrase.SomeHosts(phrase.InOrder(result.Hosts)))
	if len(result.Unsure) > 0 {
		p.Parf(4, "%s: %s may also fail, but a missing label makes that impossible to determine (see ftctl doctor)", p.paint(styleWarn, "UNCLEAR"), phrase.SomeHosts(phrase.InOrder(result.Unsure)))
	}
	p.voterRisk(result.VoterRisk)
	p.Linef("")
	for _, g := range result.Groups {
		p.Parf(4, "%s: %d left, and %d must run; %d would be lost", p.paint(styleLoud, "GROUP "+g.Group), g.Leaves, g.Keep, g.Takes)
	}
	if totals.DataLost > 0 {
		p.Parf(4, "%s: %s no current copy elsewhere", p.paint(styleLoud, "DATA IS LOST"), phrase.CountOf(totals.DataLost, "stopped guest has", "stopped guests have"))
	}
	if len(result.Stopped) > 0 {
		p.Parf(4, "%s: %s", p.paint(styleWarn, "SHUT OFF THERE AND UNPROTECTED"), phrase.SomeOf(result.Stopped))
	}
	if totals.Pairs == totals.Unharmed {
		if len(result.Groups) == 0 {
			p.Parf(4, "%s: no protected guest or replica is affected", p.serviceVerdict(result, "NOTHING IS LOST"))
		}
		p.drillOutage(result.Outage, s)
		return
	}
	if totals.LostCapacity > 0 {
		p.Parf(4, "%s: %s, because the hosts of the surviving replicas have too little memory", p.paint(styleLoud, "SERVICE IS LOST"), phrase.Count(totals.LostCapacity, "guest"))
	}
	if lost := totals.Lost - totals.LostCapacity; lost > 0 {
		text := "the replica fails, too"
		if totals.LostUnprotected == lost {
			text = "no replica could take over"
		} else if totals.LostUnprotected > 0 {
			text += fmt.Sprintf(", or there is none (%d)", totals.LostUnprotected)
		}
		p.Parf(4, "%s: %s, because %s", p.paint(styleLoud, "SERVICE IS LOST"), phrase.Count(lost, "guest"), text)
	}
	if totals.Lost == 0 {
		p.Parf(4, "%s", p.serviceVerdict(result, "NO SERVICE IS LOST"))
	}
	p.Parf(4, "%s the host, %s a replica, %s not affected", phrase.CountOf(totals.LosePrimary+totals.LostCapacity, "protected guest loses", "protected guests lose"), phrase.CountOf(totals.LoseSecondary, "loses", "lose"), phrase.CountOf(totals.Unharmed, "is", "are"))
	p.drillOutage(result.Outage, s)
	p.starts(result.Starts)
	if totals.Unclear > 0 {
		p.Parf(4, "%s: %s in conflict, or seen on no host", p.paint(styleWarn, "UNCLEAR"), countIs(totals.Unclear, "guest"))
	}
	if totals.OverCPU > 0 {
		p.Parf(4, "%s: %s on a host that then has more vCPUs in use than it allows", p.paint(styleWarn, "TOO FEW CPUS"), phrase.CountOf(totals.OverCPU, "guest starts", "guests start"))
	}
	p.protectedAgain(totals)
	if totals.Fewer > 0 {
		p.Parf(8, "    %s fewer replicas than requested", phrase.CountOf(totals.Fewer, "guest has", "guests have"))
	}
	if totals.ShortOfReserve > 0 {
		p.Parf(8, "    %s then degraded in the whole cluster, because there is too little capacity for another failure", countIs(totals.ShortOfReserve, "guest"))
	}
	p.missingCapacity("", result.MissingOn, result.Missing)
	p.Parf(8, "    assumed: %s", result.Assumed)
	p.Linef("")
	p.drillPairs(result.Pairs)
}

// serviceVerdict returns the verdict of a drill in which no pair loses all of its instances. It returns goodVerdict only if no other
// guest stays down and no data is lost.
func (p *Page) serviceVerdict(result *planner.DrillResult, goodVerdict string) string {
	switch o := result.Outage; {
	case result.Stranded() > 0 || len(result.Groups) > 0:
		return p.paint(styleLoud, "SERVICE IS LOST")
	// Wait counts the replicated pairs that stay down unless their application promotes the secondary.
	case o != nil && o.Wait > 0:
		return p.paint(styleWarn, "SERVICE MAY BE LOST")
	case result.Summary.DataLost > 0:
		return "no running protected guest is lost"
	// Unpaired counts the unprotected guests that are lost, and is nil if that is unknown.
	case o != nil && o.Unpaired != nil && *o.Unpaired > 0, len(result.Stopped) > 0:
		return p.paint(styleWarn, "ONLY UNPROTECTED GUESTS ARE LOST")
	}
	return p.paint(styleGood, goodVerdict)
}

func (p *Page) voterRisk(risk string) {
	if risk != "" {
		p.Parf(4, "%s: %s", p.paint(styleWarn, "VOTERS"), risk)
	}
}

// missingCapacity prints which hosts need more capacity so that all pairs could be protected again. qualifier is inserted after the
// word "missing".
func (p *Page) missingCapacity(qualifier string, all []planner.HostCapacity, total ft.Resources) {
	const listedMax = 4
	switch {
	case len(all) == 0:
		return
	case len(all) > listedMax:
		p.Parf(8, "    missing%s: %s more, on %d hosts (-o json lists them)", qualifier, demandText(total), len(all))
		return
	}
	text := make([]string, len(all))
	for i, x := range phrase.ByName(all, func(x *planner.HostCapacity) ft.HostID { return x.Host }) {
		text[i] = fmt.Sprintf("%s more on %s", demandText(x.Capacity), x.Host)
	}
	p.Parf(8, "    missing%s: %s", qualifier, strings.Join(text, "; "))
}

// protectedAgain prints how many of the surviving guests can get a new replica, and how long that takes.
func (p *Page) protectedAgain(s *planner.DrillSummary) {
	survivors := s.ProtectedAgain + s.NotProtected
	switch {
	case survivors == 0:
	case s.NotProtected == 0 && s.ShortOfReserve > 0:
		p.Parf(4, "%s: %s, all within %s", p.paint(styleWarn, "CAN GET A REPLICA AGAIN"), phrase.Count(survivors, "guest"), formatSeconds(s.ProtectedAgainS))
	case s.NotProtected == 0:
		p.Parf(4, "%s: %s, all within %s", p.paint(styleGood, "CAN BE PROTECTED AGAIN"), phrase.Count(survivors, "guest"), formatSeconds(s.ProtectedAgainS))
	case s.ProtectedAgain == 0:
		p.Parf(4, "%s: none of the %d that survive", p.paint(styleBad, "CANNOT BE PROTECTED AGAIN"), survivors)
	default:
		p.Parf(4, "%s: %d of the %d that survive; the others can, within %s", p.paint(styleBad, "CANNOT BE PROTECTED AGAIN"),
			s.NotProtected, survivors, formatSeconds(s.ProtectedAgainS))
	}
}

// drillPairs lists the consequences of a drill for each pair, the worst first.
func (p *Page) drillPairs(all []planner.DrillPair) {
	const (
		rankLost = iota
		rankUnclear
		rankUnprotected
		rankProtectedAgain
		rankInactive
	)
	rank := func(d planner.DrillPair) int {
		switch {
		case d.Loses == planner.LossBoth, d.Loses == planner.LossOnly, d.Loses == planner.LossData, d.Loses == planner.LossCapacity:
			return rankLost
		case d.Loses == planner.LossUnclear:
			return rankUnclear
		case d.Loses == planner.LossInactive:
			return rankInactive
		case d.NewSecondary == "":
			return rankUnprotected
		}
		return rankProtectedAgain
	}
	sorted := phrase.ByName(all, func(d *planner.DrillPair) string { return d.Pair })
	slices.SortStableFunc(sorted, func(a, b planner.DrillPair) int { return cmp.Compare(rank(a), rank(b)) })
	g := p.grid("GUEST", "LOSES", "RUNS ON", "NEW REPLICA ON", "AFTER", "WHY NOT")
	g.alignRight("AFTER")
	sorted, hidden := firstRows(p, sorted, pairsMax)
	for _, d := range sorted {
		if len(d.Keeps) > 0 && d.Why != "" {
			d.Why += "; it still has a replica on " + phrase.SomeHosts(d.Keeps)
		}
		switch rank(d) {
		case rankLost:
			g.row(p.displayName(d.Pair), p.paint(styleLoud, lossText(d.Loses)), p.paint(styleLoud, "nowhere"), "-", "-", d.Why)
		case rankUnclear:
			g.row(p.displayName(d.Pair), p.paint(styleWarn, lossText(d.Loses)), "?", "-", "-", "")
		case rankUnprotected:
			g.row(p.displayName(d.Pair), lossText(d.Loses), string(d.RunsOn), p.paint(styleBad, "none"), "-", d.Why)
		case rankInactive:
			g.row(p.displayName(d.Pair), lossText(d.Loses), "-", "-", "-", "it is shut off or paused")
		default:
			g.row(p.displayName(d.Pair), lossText(d.Loses), string(d.RunsOn), phrase.SomeHosts(d.NewHosts()), formatSeconds(d.ProtectedAfterS), d.Why)
		}
	}
	g.print()
	if hidden > 0 {
		p.Parf(4, "and %s that can be protected again or are no worse: -o wide lists all", phrase.Count(hidden, "more guest"))
	}
}

// lossText returns the text of the LOSES column, which says what a guest loses in a drill.
func lossText(l planner.Loss) string {
	switch l {
	case planner.LossPrimary, planner.LossOnly, planner.LossCapacity:
		return "host"
	case planner.LossSecondary:
		return "replica"
	default:
		return l.String()
	}
}

// survivors prints how many running guests would survive the loss of any single fault domain in a survey.
func (p *Page) survivors(survey *planner.Survey, s *overview.Status) {
	lostPairs, lostGroups := map[string]bool{}, map[string]bool{} // These hold the pairs and groups that at least one of the drills takes down.
	for i := range survey.Drills {
		d := &survey.Drills[i]
		for _, x := range d.Pairs {
			losesOneInstance := x.Loses == planner.LossPrimary || x.Loses == planner.LossSecondary
			if d.Stranded() > 0 || !losesOneInstance {
				lostPairs[x.Pair] = true
			}
		}
		for _, g := range d.Groups {
			lostGroups[g.Group] = true
		}
	}
	safe, others := 0, 0
	for i := range s.Guests {
		g := &s.Guests[i]
		mayPromote := g.IfLost.Impact == overview.ImpactManual && isBareSnapshot(s)
		switch {
		case g.State != overview.ServiceRunning:
		case lostPairs[g.Pair], lostGroups[g.Group], g.Protection == overview.ProtectionLevelNone, summary.AtRisk(g) && !mayPromote:
			others++
		default:
			safe++
		}
	}
	line := fmt.Sprintf("%s the loss of any %s.", phrase.CountOf(safe, "protected guest survives", "protected guests survive"), strings.Join(survey.By, " or "))
	if others > 0 {
		line += " " + p.paint(styleWarn, phrase.CountOf(others, "other does not.", "others do not."))
	}
	p.Parf(4, "%s", line)
}

// nPlusOne prints whether the cluster tolerates the loss of any single fault domain. If it does, explanation completes the
// sentence. Otherwise, reasons says why not.
func (p *Page) nPlusOne(levels []string, isTolerated bool, explanation string, reasons []string) {
	answer := p.paint(styleLoud, "NO")
	if isTolerated {
		answer = p.paint(styleGood, "yes") + fmt.Sprintf(", any one %s %s", strings.Join(levels, " or "), explanation)
	}
	p.Parf(4, "N+1 BY %s: %s", strings.ToUpper(strings.Join(levels, " AND ")), answer)
	for _, line := range reasons {
		p.Parf(8, "    %s", line)
	}
}

// Survey prints the consequences of losing each fault domain of a level.
func (p *Page) Survey(survey *planner.Survey, s *overview.Status) {
	if len(survey.Drills) == 0 {
		p.Linef("no fault domains: no host has a label of level %v or wider", survey.Level)
		return
	}
	needsManualPromotion, losesUnprotected := false, false
	for i := range survey.Drills {
		if o := survey.Drills[i].Outage; o != nil && o.Unpaired != nil { // A snapshot has neither figure.
			needsManualPromotion = needsManualPromotion || o.Wait > 0
			losesUnprotected = losesUnprotected || *o.Unpaired > 0
		}
	}
	p.survivors(survey, s)
	if !survey.NPlusOne {
		p.nPlusOne(survey.By, false, "", survey.Why)
	}
	if needsManualPromotion {
		p.Parf(8, "    replicated pairs without a promotion program stay down %s", summary.UnlessPromoted)
	}
	if losesUnprotected {
		p.Parf(8, "    unprotected guests stay down with their hosts: ftctl guests --only at-risk")
	}
	if slices.ContainsFunc(survey.Drills, func(d planner.DrillResult) bool { return d.Summary.LostCapacity > 0 }) {
		p.Parf(8, "    LOST includes guests whose data is safe, and that stay down until there is memory to start them")
	}
	p.voterRisk(survey.VoterRisk)
	p.missingCapacity(", to cover any single loss", survey.MissingOn, survey.Missing)
	p.Parf(4, "WORST %s   ASSUMED %s", survey.Worst, survey.Assumed)
	p.Linef("")
	g := p.grid("DOMAIN", "HOSTS", "LOSE HOST", "LOSE REPLICA", "LOST", "GROUPS LOST", "UNCLEAR", "PROTECTED AGAIN", "WITHIN")
	g.alignRight("HOSTS", "LOSE HOST", "LOSE REPLICA", "LOST", "GROUPS LOST", "UNCLEAR", "WITHIN")
	var zero []string // These columns contain only zeros, and may be omitted.
	if !slices.ContainsFunc(survey.Drills, func(d planner.DrillResult) bool { return d.Summary.Unclear > 0 }) {
		zero = append(zero, "UNCLEAR")
	}
	if !slices.ContainsFunc(survey.Drills, func(d planner.DrillResult) bool { return len(d.Groups) > 0 }) {
		zero = append(zero, "GROUPS LOST")
	}
	g.setOptional(zero...)
	hidden := 0
	drills := phrase.ByName(survey.Drills, func(d *planner.DrillResult) string { return d.Domains[0] })
	abbreviate := !p.wide && len(survey.Drills) > pairsMax
	for i := range drills {
		d := &drills[i]
		if abbreviate && d.OK() && d.Domains[0] != survey.Worst {
			hidden++
			continue
		}
		p.surveyRow(g, d)
	}
	g.print()
	if hidden > 0 {
		p.Parf(4, "and %s whose loss is no worse: -o wide lists all", phrase.Count(hidden, "more domain"))
	}
}

func (p *Page) surveyRow(g *grid, d *planner.DrillResult) {
	s := &d.Summary
	again := fmt.Sprintf("%d of %d", s.ProtectedAgain, s.ProtectedAgain+s.NotProtected)
	within := "-"
	if s.ProtectedAgain > 0 {
		within = formatSeconds(s.ProtectedAgainS)
	}
	lost := s.Lost + s.DataLost
	g.row(d.Domains[0], strconv.Itoa(len(d.Hosts)), strconv.Itoa(s.LosePrimary+s.LostCapacity), strconv.Itoa(s.LoseSecondary),
		p.paint(styleIfAny(styleLoud, lost), strconv.Itoa(lost)),
		p.paint(styleIfAny(styleLoud, len(d.Groups)), strconv.Itoa(len(d.Groups))),
		p.paint(styleIfAny(styleWarn, s.Unclear), strconv.Itoa(s.Unclear)),
		p.paint(styleIfAny(styleBad, s.NotProtected), again), within)
}

// formatSeconds formats a duration, rounded up, such as 0.4s, 12s or 3m20s.
func formatSeconds(s float64) string {
	if s < 10 {
		return strconv.FormatFloat(math.Ceil(s*10)/10, 'f', -1, 64) + "s"
	}
	return (time.Duration(math.Ceil(s)) * time.Second).String()
}
