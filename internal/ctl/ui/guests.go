package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// This file prints "ftctl guests" and "ftctl status GUEST". Package summary decides what there is to say, so that all outputs
// agree. An incident is one cause, such as a dead host, together with the guests that it affects. A replicated pair consists of
// two guests that replicate their own data, and fails over only if an operator has installed a promotion program.

// guestCount prints the number of guests by state and protection.
func (p *Page) guestCount(s *overview.Status) {
	n := s.GuestCount
	parts := []string{fmt.Sprintf("GUESTS %d", n.Guests)}
	for _, x := range summary.ShownCounts(n, s.Guests) {
		if x.N > 0 && isProtectionUnknown(s, x.DisplayState) {
			parts = append(parts, fmt.Sprintf("%s %d", strings.ToUpper(withStandby), x.N))
		} else {
			parts = append(parts, p.paint(styleIfAny(displayStyle(x.DisplayState, n.Warn), x.N), fmt.Sprintf("%s %d", strings.ToUpper(string(x.DisplayState)), x.N)))
		}
	}
	// Partial is the reason why only protected guests were counted, and is empty if all were.
	if n.Partial != "" && n.Unprotected == 0 {
		parts = append(parts, "(unprotected guests not counted)")
	}
	p.items(parts)
}

// withStandby is the displayed state of a replicated pair whose protection cannot be determined. See isProtectionUnknown.
const withStandby = "with-standby"

// isProtectionUnknown reports whether guests have a display state only because the status comes from a snapshot that names no promotion
// programs. The live cluster may consider these guests protected.
func isProtectionUnknown(s *overview.Status, state summary.DisplayState) bool {
	return state == summary.StandbyOnly && isBareSnapshot(s)
}

// isBareSnapshot reports whether a status comes from a snapshot without a list of guests. Such a snapshot names no promotion
// programs.
func isBareSnapshot(s *overview.Status) bool { return s.Leader == nil && s.GuestCount.Partial != "" }

// displayStyle returns the color of a display state. Unprotected guests are highlighted only if warn is true.
func displayStyle(state summary.DisplayState, warn bool) style {
	switch state {
	case summary.Down:
		return styleLoud
	case summary.Protected:
		return styleGood
	case summary.Paused, summary.Off, summary.Ignored:
		return ""
	case summary.Unprotected:
		return styleIfAny(styleWarn, countIf(warn))
	default:
		return styleWarn
	}
}

// incidents prints each incident, followed by the affected guests. A suggested command gets its own line, so that it can be
// pasted.
func (p *Page) incidents(all []summary.Incident) {
	shown, more := firstRows(p, all, causesMax)
	for _, incident := range shown {
		p.sentences(4, p.severityLabel(incident.Severity), incident.Text)
		for _, part := range slices.Concat(incident.Rescued, incident.Parts) {
			p.sentences(6, "    ", part.String())
			p.command(8, part.Help)
		}
		p.sentences(6, "    ", incident.Note)
	}
	p.omittedRows(more, "cause")
}

// severityLabel returns the word with which the line of a problem begins, and the space after it.
func (p *Page) severityLabel(s ft.Severity) string {
	if s == ft.SeverityCritical {
		return p.paint(styleLoud, "CRITICAL") + "  "
	}
	return p.paint(styleWarn, "WARNING") + "  "
}

// otherProblems prints the problems that no incident or remedy covers, except for the alarms.
func (p *Page) otherProblems(s *overview.Status, all []ft.Condition) {
	all = slices.DeleteFunc(slices.Clone(all), func(c ft.Condition) bool { return c.Kind == ft.ConditionAlarm })
	shown, more := firstRows(p, all, causesMax)
	for _, c := range shown {
		p.sentences(4, p.severityLabel(c.Severity), c.Text)
	}
	p.omittedRows(more, "problem")
	p.sentences(4, p.paint(styleWarn, "CONFIRM")+"  ", summary.FailoversWait(s))
}

// sentences prints a text after a prefix, or nothing if the text is empty. A long text is split between sentences into several
// indented lines.
func (p *Page) sentences(indent int, prefix, text string) {
	for _, line := range SplitMessage(text) {
		p.Parf(indent, "%s%s", prefix, line)
		prefix = strings.Repeat(" ", indent)
	}
}

// command prints a command on its own line, so that the line can be pasted into a shell. It prints nothing for an empty
// command.
func (p *Page) command(indent int, c overview.Command) {
	if c.Line != "" {
		p.Linef("%s%s", strings.Repeat(" ", indent), p.formatCommand(c))
	}
}

// formatCommand formats a command for pasting. If it must run on a particular host, a shell comment names that host.
func (p *Page) formatCommand(c overview.Command) string {
	if c.On == "" {
		return p.paint(styleHead, c.Line)
	}
	return fmt.Sprintf("%s   # on %s", p.paint(styleHead, c.Line), c.On)
}

// remedies prints each group of troubled guests with its severity and its remedy.
func (p *Page) remedies(all []summary.Remedy) {
	steps, more := firstRows(p, all, causesMax)
	for _, r := range steps {
		p.Linef("")
		p.Parf(4, "%s%s", p.severityLabel(r.Severity), r.Part)
		p.command(4, r.Help)
	}
	p.omittedRows(more, "step")
}

// Guests prints the output of ftctl guests: the incidents, a table of the chosen guests, and which of them would stay down if
// their host failed.
func (p *Page) Guests(s *overview.Status, chosen []overview.GuestStatus) {
	p.guestCount(s)
	problems := summary.OverviewOf(s, time.Now())
	p.incidents(problems.Incidents)
	p.otherProblems(s, problems.Others)
	p.Linef("")
	if len(chosen) == 0 {
		p.Linef("no guests to list")
	} else {
		p.guestTable(s, chosen, s.GuestCount.Warn)
	}
	p.remedies(summary.Remedies(s, chosen, problems.Incidents))
	p.risks(s, chosen)
	p.staleCopies(s)
	if why := summary.Incomplete(s.GuestCount); why != "" {
		p.Linef("")
		p.Parf(0, "this list may be incomplete: %s", why)
	}
}

// risks names the guests that would not restart automatically if their host failed now.
func (p *Page) risks(s *overview.Status, all []overview.GuestStatus) {
	var lost, short, manual, confirm []string
	protect := overview.Command{}
	for i := range all {
		switch g := &all[i]; {
		// Without knowing the promotion programs, the risk cannot be judged.
		case g.IfLost.Impact == overview.ImpactManual && isBareSnapshot(s):
		case g.IfLost.Impact == overview.ImpactManual:
			manual = append(manual, g.Called())
		case g.IfLost.Impact == overview.ImpactNoMemory:
			short = append(short, g.Called())
		case summary.AtRisk(g):
			lost = append(lost, g.Called())
			if summary.DisplayStateOf(g) == summary.Unprotected {
				protect.Line = "ftctl protect --all" + summary.MirrorFlag(s)
			}
		case g.IfLost.Confirm && !s.Failover.WaitsForOperator(): // Otherwise one line at the top covers all guests.
			confirm = append(confirm, g.Called())
		}
	}
	report := func(label string, names []string, one, many, suffix string) {
		if len(names) > 0 {
			p.Linef("")
			p.Parf(9, "%s  %s%s: %s", p.paint(styleWarn, label), phrase.CountOf(len(names), one, many), suffix, phrase.SomeOf(names))
		}
	}
	report("AT RISK", lost, "guest would stay down if its host died now", "guests would stay down if their host died now", "")
	p.command(9, protect)
	report("AT RISK", short, "guest", "guests", " may stay down for lack of memory after a failure (see ftctl drill --all)")
	report("AT RISK", manual, "guest", "guests", " would stay down "+summary.UnlessPromoted)
	if len(manual) > 0 {
		p.Parf(9, "         %s", summary.SeePromotion)
	}
	report("CONFIRM", confirm, "guest", "guests", " would restart only when you run ftctl failover")
}

// guestTable prints one row per guest. Unprotected guests are highlighted only if warn is true.
func (p *Page) guestTable(s *overview.Status, all []overview.GuestStatus, warn bool) {
	t := p.grid("GUEST", "UUID", "STATE", "PROTECTION", "KIND", "HOST", "REPLICA", "VERIFIED", "WHY")
	t.onlyWide("UUID")
	t.setLastResort("KIND", "VERIFIED")
	for i := range all {
		g := &all[i]
		state := string(g.State)
		protection := summary.Protection(g)
		why := summary.Why(g)
		if color := displayStyle(summary.DisplayStateOf(g), warn); isProtectionUnknown(s, summary.DisplayStateOf(g)) {
			protection = withStandby
		} else if g.State == overview.ServiceRunning {
			protection = p.paint(color, protection)
		} else {
			state = p.paint(color, state)
		}
		if g.Ignored {
			why = cmp.Or(why, "it is listed in protect.ignore")
		}
		t.row(g.Called(), cmp.Or(g.UUID, "-"), state, protection, cmp.Or(g.Kind, "-"), string(cmp.Or(g.Host, "-")), cmp.Or(summary.ReplicaHosts(g), "-"),
			cmp.Or(summary.VerifiedOn(g), "-"), why)
	}
	t.print()
}

// Guest prints the output of ftctl status GUEST: the verdict, details, hardware and alarms of one guest, and the command that
// helps it. With -o wide, it also lists the ftctl commands to use instead of certain virsh commands. hardware may be nil.
func (p *Page) Guest(s *overview.Status, g *overview.GuestStatus, alarms []ft.Alarm, hardware *wire.GuestHardware) {
	const highlightUnprotected = true
	verdict := p.paint(displayStyle(summary.DisplayStateOf(g), highlightUnprotected), summary.Verdict(g))
	if isProtectionUnknown(s, summary.DisplayStateOf(g)) {
		verdict = "is running and has a standby"
	}
	if len(alarms) > 0 {
		verdict = p.paint(styleWarn, summary.Verdict(g)+", with "+phrase.Count(len(alarms), "alarm"))
	}
	label := ""
	if problem := summary.WorstProblemOf(s, g, time.Now()); problem != nil {
		label = p.severityLabel(problem.Severity)
	}
	p.Parf(4, "%s%s %s", label, g.Called(), verdict)
	const indent = 18
	for _, f := range summary.Details(s, g) {
		p.sentences(indent, fmt.Sprintf("%-*s", indent, f.Label), f.Text)
	}
	p.hardware(indent, hardware)
	if p.wide {
		p.virshAlternatives(indent, g)
	}
	for _, a := range alarms {
		p.sentences(indent, fmt.Sprintf("%-*s", indent, "alarm"), a.Text)
	}
	if g.Help.Line != "" {
		label := "run"
		if g.LosslessAdvice != "" { // The warning about data loss is many lines above.
			label = "last resort"
		}
		p.Linef("%-*s%s", indent, label, p.formatCommand(g.Help))
	}
}

// virshAlternatives lists the virsh commands that work differently for a mirrored guest, each with the command to use instead.
func (p *Page) virshAlternatives(indent int, g *overview.GuestStatus) {
	label := "instead of"
	for _, d := range summary.Differences(g) {
		p.Parf(indent, "%-*s%s: %s", indent, label, d.Virsh, d.Instead)
		label = ""
	}
}

// Deleted prints where the replica of a deleted guest is kept, and the command that removes it.
func (p *Page) Deleted(g ft.DeletedGuest) {
	p.Parf(9, "DELETED  %s was deleted on %s. Its replica on %s is kept until %s, and may be its last copy. To remove it now:", g.Name, g.Host, phrase.WithSize(phrase.SomeHosts(g.Replicas), g.DataGiB), phrase.Clock(g.Until))
	p.command(9, overview.Command{Line: summary.Command("ftctl unprotect", g.UUID, "")})
}
