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
)

// This file prints plans, and estimates their duration. A plan is a list of moves. Each move creates, relocates or deletes the
// secondary (the replica or standby) of a "pair", which is a protected guest. A pair is compliant if its primary and secondary
// are in different fault domains and break no placement rule.

// PlanText prints a plan: a summary, each move with its reason, the matrix before and after, and the problems that the plan
// does not solve. If hosts is nil, hosts are printed without their fault domain.
func (p *Page) PlanText(plan ft.Plan, hosts []overview.HostStatus) {
	compliance := plan.Compliance
	if len(plan.Moves) == 0 {
		switch {
		case len(plan.OtherWork) > 0: // The caller prints the work.
		case compliance.Before.Compliant < compliance.Before.Pairs && len(plan.Unresolved) == 0: // The request was limited to other pairs.
			p.Linef("nothing to move: %s", phrase.Compliant(compliance.Before))
		case compliance.Before.Compliant < compliance.Before.Pairs:
			p.Linef("no move helps: %s", phrase.Compliant(compliance.Before))
		case len(plan.Unresolved) > 0: // The problems come from a drain, a placement rule or a shortage of the reserve.
			p.Linef("no moves were found that solve the problems below")
		case slices.ContainsFunc(plan.Groups, func(g ft.GroupOutcome) bool { return g.After != ft.PairCompliant }):
			p.Linef("nothing for a plan to move, but a group needs the remedy below")
		case len(plan.Staying) > 0: // An operator has to act, because no plan can move these guests.
			p.Linef("nothing to move: %s", allCompliant(compliance.Before.Pairs))
		default:
			p.Linef("nothing to do: %s", allCompliant(compliance.Before.Pairs))
			p.warnOfUnreachable(hosts)
		}
		p.memoryUse(plan.MemoryUse)
		p.groupOutcomes(plan.Groups)
		p.problems(plan.Unresolved)
		p.staying(plan.Staying)
		return
	}
	p.planHead(plan)
	p.Linef("")
	p.moves(plan.Moves, domainsOf(hosts))
	p.groupOutcomes(plan.Groups)
	if compliance.After.Pairs > 0 {
		p.twoMatrices(plan.Matrix)
	}
	p.problems(plan.Unresolved)
	p.staying(plan.Staying)
}

// Proposal prints a plan before it is executed. The caller prints a confirmation prompt or the progress next.
func (p *Page) Proposal(plan ft.Plan, hosts []overview.HostStatus, pause *ft.Pause) {
	p.Paused(pause)
	p.PlanText(plan, hosts)
	if len(plan.Moves) > 0 {
		p.Linef("")
	}
}

// movesMax is the maximum number of moves that are listed without -o wide.
const movesMax = 50

func (p *Page) moves(all []ft.Move, domains map[ft.HostID]ft.Domain) {
	g := p.grid("ID", "PAIR", "GUEST", "MOVE", "KIND", "AFTER", "WAVE", "WHY")
	g.alignRight("ID", "WAVE")
	g.setOptional("GUEST", "WAVE", "AFTER")
	g.onlyWide("KIND") // The WHY column also gives the kind.
	all, more := firstRows(p, all, movesMax)
	for _, m := range all {
		why := m.Reason
		if !p.wide {
			why = whyMove(m)
		}
		g.row(strconv.Itoa(m.ID), m.Pair, m.Domain, describeMove(m, domains), moveKindText(m), formatMoveIDs(m.After), strconv.Itoa(m.Wave), why)
	}
	g.print()
	p.omittedRows(more, "move")
}

// whyMove returns the reason for a move without what the table shows already.
func whyMove(m ft.Move) string {
	switch {
	// With names the pair with which this one swaps hosts.
	case m.With == "":
		return cmp.Or(m.Brief, m.Reason)
	case m.Brief == "":
		return "swaps with " + m.With
	}
	return m.Brief + "; swaps with " + m.With
}

// warnOfUnreachable warns about hosts that are not alive, whose guests may or may not be running. A pair on such a host can
// still count as compliant by its placement, and no plan moves it.
func (p *Page) warnOfUnreachable(hosts []overview.HostStatus) {
	var names []string
	hosts = SortedHosts(hosts)
	for i := range hosts {
		if h := &hosts[i]; h.State != ft.StateAlive {
			names = append(names, fmt.Sprintf("%s is %v", h.Name, h.State))
		}
	}
	if len(names) > 0 {
		p.Parf(4, "%s: %s; ftctl status shows which guests are affected", p.paint(styleWarn, "BUT"), phrase.SomeOf(names))
	}
}

func (p *Page) planHead(plan ft.Plan) {
	parts := []string{"PLAN " + plan.ID, "APPROACH " + plan.Approach.String(), fmt.Sprintf("MOVES %d", len(plan.Moves))}
	if c := plan.Compliance; c.After.Pairs > 0 { // Otherwise the plan concerns only groups.
		parts = append(parts, p.paint(styleGood, fmt.Sprintf("COMPLIANT %d → %d of %d", c.Before.Compliant, c.After.Compliant, c.After.Pairs)))
		// A compliant guest can still have a problem, such as a shortage of the reserve, so the count alone would suggest success.
		if c.After.Compliant == c.After.Pairs && len(plan.Unresolved) > 0 {
			parts = append(parts, p.paint(styleWarn, fmt.Sprintf("NOT SOLVED %d", len(plan.Unresolved))))
		}
	}
	p.items(parts)
	if plan.Reason != "" {
		p.Parf(4, "%s", plan.Reason)
	}
	p.memoryUse(plan.MemoryUse)
}

// memoryUse prints the effect of a plan that balances the use of memory.
func (p *Page) memoryUse(u *ft.MemoryUse) {
	if u == nil {
		return
	}
	points := func(v float64) string { return phrase.Count(int(math.Round(100*v)), "point") }
	text := "the hosts' memory usage differs by " + points(u.Before)
	switch {
	case u.Before <= u.Bound:
		text += fmt.Sprintf(", which is within the requested %.3g", 100*u.Bound)
	case u.After > u.Bound:
		text += fmt.Sprintf(", by %s after this plan: no replica move brings it closer to the requested %.3g", points(u.After), 100*u.Bound)
	default:
		text += fmt.Sprintf(", by %s after this plan", points(u.After))
	}
	p.Parf(4, "%s", text)
}

// staying lists the primaries that remain on draining hosts, because a plan does not move them.
func (p *Page) staying(all []ft.Staying) {
	if len(all) == 0 {
		return
	}
	p.Linef("\n%s", p.paint(styleWarn, fmt.Sprintf("PRIMARIES ON DRAINING HOSTS: %d, which no plan moves", len(all))))
	g := p.grid("PAIR", "PRIMARY", "HOST", "WHAT TO DO")
	all, rest := firstRows(p, phrase.ByName(all, func(s *ft.Staying) string { return s.Pair }), problemPairsMax)
	for _, s := range all {
		g.row(s.Pair, s.Domain, string(s.Host), s.Remedy)
	}
	g.print()
	p.omittedRows(rest, "")
}

// problemsMax is the maximum number of reasons that are listed for the problems that a plan does not solve.
const problemsMax = 10

// problems lists the pairs that the plan cannot fix. If there are many reasons, it lists those that concern the most
// pairs.
func (p *Page) problems(all []ft.Problem) {
	if len(all) == 0 {
		return
	}
	p.Linef("\n%s", p.paint(styleWarn, fmt.Sprintf("NOT SOLVED: %s", phrase.Count(len(all), "guest"))))
	type cause struct{ rule, reason, remedy string } // Violations of a rule are grouped by the rule, because their reason differs for each pair.
	name := func(u *ft.Problem) string { return p.displayName(u.Pair) }
	causes := byCause(phrase.ByName(all, name), name, func(u *ft.Problem) cause {
		if u.Rule != "" {
			return cause{rule: u.Rule, remedy: u.Remedy}
		}
		return cause{reason: u.Reason, remedy: u.Remedy}
	})
	more := 0
	if !p.wide && len(causes) > problemsMax {
		more = len(causes) - problemsMax
		largestFirst(causes)
	}
	listed := 0
	for _, c := range causes[:len(causes)-more] {
		u := &c.first
		what := u.Code.String()
		if u.Rule != "" && len(c.names) > 1 {
			what = fmt.Sprintf("rule %s, such as %s", u.Rule, name(u))
		}
		p.Parf(4, "%s (%s): %s", p.paint(styleHead, phrase.SomeOf(c.names)), what, u.Reason)
		if u.Remedy != "" {
			p.Parf(8, "    remedy: %s", u.Remedy)
		}
		listed += len(c.names)
	}
	if more > 0 {
		p.Linef("and %s, for %s: -o wide lists all", phrase.Count(len(all)-listed, "more guest"), phrase.Count(more, "other reason"))
	}
	withoutCapacity := 0
	for i := range all {
		if all[i].Code == ft.ProblemNoCapacity {
			withoutCapacity++
		}
	}
	if withoutCapacity > 1 {
		p.Linef("each remedy helps one guest: create a new plan after applying one")
	}
}

func allCompliant(n int) string {
	switch n {
	case 0:
		return "no guest is protected"
	case 1:
		return "the only protected guest is compliant"
	}
	return fmt.Sprintf("all %d protected guests are compliant", n)
}

// describeMove describes the source and destination of a move, with their fault domains if domains has them.
func describeMove(m ft.Move, domains map[ft.HostID]ft.Domain) string {
	at := func(h ft.HostID) string {
		if d := domains[h]; d != "" {
			return hostIn(h, d)
		}
		return string(h)
	}
	return describeRoute(at(m.From), at(m.To), m)
}

// describeRoute returns where a move goes. A move that protects a guest has no source, and one that removes a replica has no
// destination.
func describeRoute(from, to string, m ft.Move) string {
	switch {
	case m.From == "":
		return "+ " + to
	case m.Destination() == "":
		return "- " + from
	}
	return from + " → " + to
}

func moveKindText(m ft.Move) string {
	if m.With != "" {
		return fmt.Sprintf("%v with %s", m.Kind, m.With)
	}
	return m.Kind.String()
}

// formatMoveIDs formats the IDs of the moves that a move waits for, or returns "-" if there are none.
func formatMoveIDs(ids []int) string {
	if len(ids) == 0 {
		return "-"
	}
	s := make([]string, len(ids))
	for i, id := range ids {
		s[i] = strconv.Itoa(id)
	}
	return strings.Join(s, ",")
}

// domainsOf maps hosts to their fault domains.
func domainsOf(hosts []overview.HostStatus) map[ft.HostID]ft.Domain {
	m := make(map[ft.HostID]ft.Domain, len(hosts))
	for _, h := range hosts {
		m[h.Name] = h.FaultDomain
	}
	return m
}

// assumedSpeed is the throughput of a move in MiB/s that estimates use if none was measured. Drills assume the same value.
const assumedSpeed = 1024

// PlanEstimate returns a sentence that says how much data a plan and its other work copy, and how long that takes.
// The moves of one wave run in parallel, so only the largest move of each wave counts for the time. The throughput comes from the
// last run, or from the migration bandwidth limit (0 for no limit).
func PlanEstimate(plan ft.Plan, pairs []ft.Pair, last ft.Run, limitMiBps int64) string {
	data := moveMiBByPair(pairs)
	total, serial := WorkVolume(plan.OtherWork, ft.DefaultLimits.HostOut)
	longest := map[int]int64{} // the size of the largest move, by wave
	for _, m := range plan.Moves {
		if m.Destination() != "" { // Any other move only removes a replica.
			total += data[m.Pair]
			longest[m.Wave] = max(longest[m.Wave], data[m.Pair])
		}
	}
	for _, n := range longest {
		serial += n
	}
	return Estimate(total, serial, last, limitMiBps, "migration.bandwidth")
}

// Estimate returns a sentence that says how long it takes to copy totalMiB, of which serialMiB cannot be copied in parallel. It
// returns an empty string if there is nothing to copy. A disk counts with the size of its data, rounded up to GiB. limitSetting
// is the name of the setting that the bandwidth limit comes from.
func Estimate(totalMiB, serialMiB int64, last ft.Run, limitMiBps int64, limitSetting string) string {
	if totalMiB == 0 {
		return ""
	}
	speed, from := estimatedThroughput(last, limitMiBps, limitSetting)
	return fmt.Sprintf("up to %s to copy: about %s %s", phrase.Size(totalMiB<<20), formatSeconds(float64(serialMiB)/float64(speed)), from)
}

// EstimateLine prints the result of Estimate or PlanEstimate, unless it is empty.
func (p *Page) EstimateLine(estimate string) {
	if estimate != "" {
		p.Linef("%s", estimate)
	}
}

// estimatedThroughput returns the expected throughput of a move in MiB/s, and a phrase that names the source of the figure. It
// uses the lower of the last run's throughput and the bandwidth limit (0 for no limit). If neither is known, it uses
// assumedSpeed.
func estimatedThroughput(last ft.Run, limitMiBps int64, limitSetting string) (speed int64, source string) {
	speed = measuredSpeed(last)
	switch {
	case limitMiBps > 0 && (speed == 0 || speed > limitMiBps):
		return limitMiBps, fmt.Sprintf("at %v/s per move, the limit of %s", ft.MiB(limitMiBps), limitSetting)
	case speed > 0:
		return speed, fmt.Sprintf("at %v/s per move, as in the last plan", ft.MiB(speed))
	}
	return assumedSpeed, "if a move copies 1 GiB/s"
}

// moveMiBByPair returns, by pair name, how many MiB are copied when the pair's secondary moves.
func moveMiBByPair(pairs []ft.Pair) map[string]int64 {
	out := make(map[string]int64, len(pairs))
	for i := range pairs {
		out[pairs[i].Name] = pairs[i].MoveMiB()
	}
	return out
}

// measuredSpeed returns the median throughput of the completed moves of a run, in MiB/s. It returns 0 if there are none.
func measuredSpeed(r ft.Run) int64 {
	data := moveMiBByPair(r.Pairs)
	var all []int64
	for i, m := range r.Moves {
		if took := m.Ended.Sub(m.Started); m.Phase == ft.MoveDone && took > 0 && i < len(r.Plan.Moves) {
			if n := data[r.Plan.Moves[i].Pair] * int64(time.Second) / int64(took); n > 0 {
				all = append(all, n)
			}
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/2]
}
