package ui

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
)

// This file prints "ftctl status". A "pair" is a protected guest (the primary) with its replicas (the secondaries).
// It is compliant if they are in different fault domains and break no placement rule. An
// incident is one cause, such as a dead host, together with the guests that it affects. Whatever an incident covers is not
// repeated in later sections.

// Status prints the output of ftctl status. dumpFile is the name of the file that the status was read from, or empty for a live
// cluster. The matrix and the pairs are shown only with -o wide, or if the placement is wrong.
func (p *Page) Status(s overview.Status, dumpFile string) {
	problems := summary.OverviewOf(&s, time.Now())
	incidents := problems.Incidents
	p.guestCount(&s)
	p.incidents(incidents)
	p.otherProblems(&s, problems.Others)
	if text := summary.WithoutProtection(&s); text != "" && !s.GuestCount.Warn {
		p.Parf(4, "%s", text)
	}
	p.ruleProgress(&s)
	p.remedies(problems.Remedies)
	p.Linef("")
	showsPlacement := p.wide || hasPlacementProblem(&s)
	if showsPlacement { // The table of pairs explains all problems but those of a guest's setup.
		p.otherTroubledGuests(&s, slices.DeleteFunc(slices.Clone(s.Guests), func(g overview.GuestStatus) bool { return !g.IfLost.Flaw.IsOfSetup() }), incidents)
		p.items(p.appendSource(p.header(s), s, dumpFile))
	} else {
		p.otherTroubledGuests(&s, s.Guests, incidents)
		placement := summary.Placement(&s)
		p.items(p.appendSource([]string{fmt.Sprintf("PLACEMENT %d of %d compliant by %s", placement.Compliant, placement.Pairs, separation(&s))}, s, dumpFile))
		if s.Run != nil && s.Run.Outcome == ft.RunDone {
			s.Run = nil
		}
	}
	if s.Level == ft.LevelHost && len(s.Keys) == 0 {
		p.Parf(7, "%s  not used: each host is its own fault domain", p.paint(styleHead, "RACKS"))
	}
	s.Alarms = summary.OtherAlarms(&s, incidents)
	p.notices(s)
	if s.CanFinishUpgrade {
		p.Parf(9, "%s  %s", p.paint(styleHead, "UPGRADE"), summary.FinishUpgrade)
	}
	if offer := summary.FailbackOffer(&s); offer != "" {
		p.Parf(10, "%s  %s", p.paint(styleHead, "FAILBACK"), offer)
	}
	p.deadVoters(&s)
	p.worstLoss(&s)
	p.headroom(&s)
	p.staleCopies(&s)
	if showsPlacement {
		p.placementInFull(&s)
	} else if len(s.Pairs)+len(s.Groups) == 0 {
		p.Linef("\n" + noPairs)
	}
	if len(s.Groups) > 0 {
		p.Linef("")
		p.groupsOverview(s.Groups)
	}
}

// deadVoters names the voters that are dead, because fewer further failures then leave the cluster without a majority.
func (p *Page) deadVoters(s *overview.Status) {
	dead := s.DeadVoters()
	if len(dead) == 0 {
		return
	}
	voters := len(s.Failover.Voters)
	p.Parf(8, "%s  %d of %d are up, and a failover needs %d; dead: %s", p.paint(styleWarn, "VOTERS"), voters-len(dead), voters, ft.Majority(voters), phrase.SomeHosts(phrase.InOrder(dead)))
}

// hasPlacementProblem reports whether the placement of any pair is wrong, or cannot be judged because a label is missing. Guests that are
// down or have no replica do not count, because they are reported individually.
func hasPlacementProblem(s *overview.Status) bool {
	hosts := s.HostsByName()
	alive := func(h *overview.InstanceStatus) bool {
		return h != nil && hosts[h.Host] != nil && hosts[h.Host].State == ft.StateAlive
	}
	return slices.ContainsFunc(s.Pairs, func(pair overview.PairStatus) bool {
		unlabelled := pair.Status == ft.PairUnknown && alive(pair.Primary) && alive(pair.FirstSecondary())
		return pair.Status == ft.PairNonCompliant || pair.Status == ft.PairConflict || unlabelled
	})
}

// otherTroubledGuests lists those of the guests that should be protected and have a problem that no incident or other warning covers.
func (p *Page) otherTroubledGuests(s *overview.Status, guests []overview.GuestStatus, incidents []summary.Incident) {
	inIncident := summary.PairsIn(incidents)
	omit := func(g overview.GuestStatus) bool {
		if g.Pair == "" || inIncident[g.Pair] {
			return true
		}
		return summary.LacksCopy(&g) || summary.Why(&g) == "" || summary.DisplayStateOf(&g) == summary.StandbyOnly
	}
	all, more := firstRows(p, slices.DeleteFunc(slices.Clone(guests), omit), problemPairsMax)
	if len(all) == 0 {
		return
	}
	const highlightUnprotected = false
	p.guestTable(s, all, highlightUnprotected)
	if more > 0 {
		p.Linef("and %d more: ftctl guests lists all", more)
	}
	p.Linef("")
}

// placementInFull prints the matrix and the pairs.
func (p *Page) placementInFull(s *overview.Status) {
	p.Linef("")
	domains, cells := s.Shown()
	if n := len(domains); n > matrixDomainsMax {
		p.Linef("%d fault domains: \"ftctl matrix\" shows the matrix\n", n)
	} else if n > 0 {
		p.Matrix(domains, cells)
		p.Linef("")
	}
	for _, k := range s.Keys {
		if k.Shared > 0 {
			p.Parf(4, "%s   %s whose instances share this label: see \"ftctl matrix --by %s\"", p.paint(styleBad, strings.ToUpper(k.Key)), phrase.Count(k.Shared, "pair"), k.Key)
			p.Linef("")
		}
	}
	p.pairsOverview(SortedPairs(s.Pairs))
}

// separation returns the labels in which the hosts of a guest and its replica must differ, such as "rack+power".
func separation(s *overview.Status) string {
	level := s.Level.String()
	for _, k := range s.Keys {
		level += "+" + k.Key
	}
	return level
}

// header returns the items of the header line, which counts the pairs by status.
func (p *Page) header(s overview.Status) []string {
	c := summary.Placement(&s)
	parts := []string{
		"LEVEL " + separation(&s),
		fmt.Sprintf("PAIRS %d", c.Pairs),
		p.paint(styleIfAny(styleGood, c.Compliant), fmt.Sprintf("COMPLIANT %d", c.Compliant)),
		p.paint(styleIfAny(styleBad, c.NonCompliant), fmt.Sprintf("NON-COMPLIANT %d", c.NonCompliant)),
	}
	if c.Unknown > 0 {
		parts = append(parts, p.paint(styleWarn, fmt.Sprintf("UNKNOWN %d", c.Unknown)))
	}
	if c.Unprotected > 0 {
		parts = append(parts, p.paint(styleWarn, fmt.Sprintf("UNPROTECTED %d", c.Unprotected)))
	}
	exposed := 0
	for i := range s.Pairs {
		exposed += countIf(s.Pairs[i].Exposed())
	}
	if exposed > 0 {
		parts = append(parts, p.paint(styleWarn, fmt.Sprintf("NOT PROTECTED NOW %d", exposed)))
	}
	return append(parts, p.losses(s.Losses)...)
}

// appendSource appends to the items of a header line whether moves are paused, and where the status comes from, which is a snapshot
// or the leader.
func (p *Page) appendSource(parts []string, s overview.Status, dumpFile string) []string {
	if s.Paused() {
		parts = append(parts, p.paint(styleWarn, "PAUSED"))
	}
	switch {
	case dumpFile == "-":
		parts = append(parts, "SNAPSHOT standard input")
	case dumpFile != "":
		parts = append(parts, "SNAPSHOT "+dumpFile)
	case s.Leader == nil || *s.Leader == "":
		parts = append(parts, p.paint(styleLoud, "LEADER none"))
	default:
		parts = append(parts, fmt.Sprintf("LEADER %s (term %d)", *s.Leader, s.Term), "VIEW "+Age(s.ViewAgeS)+" old")
	}
	return parts
}

// losses returns the header items that count the dead hosts, and the pairs that have lost one or all instances with them.
func (p *Page) losses(l overview.Losses) []string {
	var parts []string
	for _, x := range []struct {
		n     int
		style style
		text  string
	}{
		{l.DeadHosts, styleWarn, "DEAD HOSTS"},
		{l.OneInstance, styleWarn, "LOST ONE INSTANCE"},
		{l.Whole, styleLoud, "LOST ENTIRELY"},
	} {
		if x.n > 0 {
			parts = append(parts, p.paint(x.style, fmt.Sprintf("%s %d", x.text, x.n)))
		}
	}
	return parts
}

// notices prints the lines between the header and the tables, which an operator should read first. They cover alarms, operator
// controls, the running plan, restores and rebuilds.
func (p *Page) notices(s overview.Status) {
	for _, merged := range mergedAlarms(s) {
		alarm := merged.message
		words := []string{p.paint(styleWarn, "ALARM"), alarm.Code}
		if alarm.Severity() == ft.SeverityCritical {
			words[0] = p.paint(styleLoud, "CRITICAL ALARM")
		}
		for _, w := range []string{string(alarm.Host), s.Called(alarm.Pair)} {
			if w != "" {
				words = append(words, w)
			}
		}
		p.sentences(4, strings.Join(words, " ")+": ", alarm.Text+alsoAppliesTo(merged.otherHosts))
	}
	p.Controls(s.Controls, &s)
	if s.Controls == nil {
		p.drainedInFile(s.Hosts)
	}
	if s.Unsettled != "" {
		p.Parf(6, "%s  no plan can be created now: %s", p.paint(styleWarn, "HOLD"), s.Unsettled)
	}
	paused := s.Controls != nil && s.Controls.Pause != nil
	if a := s.Auto; a != nil && !paused {
		if a.Held != "" && a.Held != s.Unsettled {
			p.Parf(6, "%s  automatic mode held: %s", p.paint(styleWarn, "HOLD"), a.Held)
		}
	}
	if s.Run != nil {
		p.Parf(6, "%s  %s", p.paint(styleHead, "PLAN"), p.runLine(*s.Run))
	}
	p.rehearsal(s.Rehearsal)
	for _, r := range s.Restores {
		p.restoreProgress(r)
	}
	if rebuilding := phrase.Rebuilding(s.Rebuilding); rebuilding != "" {
		p.Parf(6, "%s  %s", p.paint(styleHead, "COPY"), rebuilding)
	}
}

// runLine returns a one-line description of a run and its progress.
func (p *Page) runLine(r ft.RunSummary) string {
	text := fmt.Sprintf("%s by %s: %d of %s done", r.Plan, r.By, r.Done, phrase.Count(r.Moves, "move"))
	if r.Failed > 0 {
		text += p.paint(styleBad, fmt.Sprintf(", %d failed or skipped", r.Failed))
	}
	after := durationSuffix(r)
	switch r.Outcome {
	case ft.RunRunning:
		text += fmt.Sprintf(", %d in progress (watch: ftctl plan show --follow)", r.Running)
	case ft.RunDone:
		text += ", ended" + after
	case ft.RunPartly:
		text += ", ended" + after + " (why: ftctl plan show)"
	case ft.RunCancelled:
		text += ", cancelled" + after + " (why: ftctl plan show)"
	}
	return text
}

// durationSuffix returns the duration of a run as " after DURATION". It returns an empty string if the run has not ended or its
// duration is unknown.
func durationSuffix(r ft.RunSummary) string {
	if took := phrase.Took(r.Started, r.Ended); took != "" {
		return " after " + took
	}
	return ""
}

// styleIfAny returns the style s if n is not 0, and the plain style otherwise.
func styleIfAny(s style, n int) style {
	if n == 0 {
		return ""
	}
	return s
}

// Age formats an age in seconds, with one decimal below 10 seconds and rounded to whole seconds above.
func Age(seconds float64) string {
	if seconds < 10 {
		return fmt.Sprintf("%.1fs", max(0, seconds))
	}
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}

// Controls prints what operators have set: a pause, fenced hosts, maintenance, drains and cordons. status is nil if the
// cluster's status is unknown.
func (p *Page) Controls(controls *ft.Controls, status *overview.Status) {
	if controls == nil {
		return
	}
	p.Paused(controls.Pause)
	for _, f := range controls.Fenced {
		p.Parf(5, "%s  %s was powered off%s", p.paint(styleWarn, "OFF"), f.Target, phrase.AuditInfo(f.AuditInfo))
	}
	p.switchOffs(controls.SwitchOffs)
	if m := controls.Maintenance; !m.Over() {
		p.roundState(13, p.paint(styleWarn, "MAINTENANCE")+"  ", m)
	}
	for _, d := range byTarget(controls.Drains) {
		p.sentences(7, p.paint(styleWarn, "DRAIN")+"  ", fmt.Sprintf("%s: %sdrained%s", d.Target, withSeparator(p.drained.describeDrain(d, status)), phrase.AuditInfo(d.AuditInfo)))
	}
	for _, c := range byTarget(controls.Cordons) {
		p.Parf(8, "%s  %s accepts no replicas%s", p.paint(styleWarn, "CORDON"), c.Target, phrase.AuditInfo(c.AuditInfo))
	}
}

// drainedInFile prints the draining hosts of a snapshot, which does not record who requested the drain.
func (p *Page) drainedInFile(all []overview.HostStatus) {
	var hosts []overview.HostStatus
	var names []string
	for _, h := range SortedHosts(all) {
		if h.Draining {
			hosts = append(hosts, h)
			names = append(names, string(h.Name))
		}
	}
	if len(hosts) > 0 {
		p.sentences(7, p.paint(styleWarn, "DRAIN")+"  ", phrase.SomeOf(names)+": "+p.drained.describeHosts(hosts, names[0]))
	}
}

// cordonAndDrainNotes returns the notes to show if a host is cordoned or draining. They name the operator and the reason if
// controls is not nil.
func cordonAndDrainNotes(controls *ft.Controls, h overview.HostStatus) (cordon, drain string) {
	cordon, drain = "cordoned", "draining"
	if controls == nil {
		return cordon, drain
	}
	for _, c := range controls.Cordons {
		if c.Target == string(h.Name) {
			cordon += phrase.AuditInfo(c.AuditInfo)
		}
	}
	for _, d := range controls.Drains {
		single := ft.Controls{Drains: []ft.Control{d}}
		if single.Draining(h.Name, h.Labels) {
			if d.Target != string(h.Name) {
				drain += " (" + d.Target + ")"
			}
			drain += phrase.AuditInfo(d.AuditInfo)
		}
	}
	return cordon, drain
}

// Paused prints who has paused the moves. It prints nothing if pause is nil.
func (p *Page) Paused(pause *ft.Pause) {
	if pause != nil {
		p.Parf(8, "%s  no moves are started%s (run ftctl resume to continue)", p.paint(styleWarn, "PAUSED"), phrase.PausedBy(pause))
	}
}

// switchOffs prints the hosts that the leader is switching off automatically.
func (p *Page) switchOffs(all []ft.SwitchOff) {
	for _, f := range all {
		text := f.Detail
		if text != "" {
			text = "; it may still be on: " + text
		}
		p.Parf(7, "%s  %s is being powered off (started %s): %s%s", p.paint(styleWarn, "FENCE"), f.Target, phrase.Clock(f.At), f.Reason, text)
	}
}

// ClosedHosts lists the hosts that accept no secondaries because an operator has drained or cordoned them.
func ClosedHosts(hosts []overview.HostStatus) []string {
	var draining, cordoned []string
	for _, h := range SortedHosts(hosts) {
		switch {
		case h.Draining:
			draining = append(draining, string(h.Name))
		case h.Cordoned && !h.IsWitness():
			cordoned = append(cordoned, string(h.Name))
		}
	}
	var out []string
	if len(draining) > 0 {
		out = append(out, "draining "+phrase.SomeOf(draining))
	}
	if len(cordoned) > 0 {
		out = append(out, "cordoned "+phrase.SomeOf(cordoned))
	}
	return out
}
