package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/monitor/summary"
)

// This file implements "ftctl check", a plugin for monitoring systems. Its verdict is that of the cluster's most severe problem, as
// package summary judges it. The first line counts the guests by their problem (tally).
//
// A "pair" is the cluster's record of a protected guest and its replicas. It is compliant if they are in different fault
// domains and break no placement rule.

// verdict is a result as defined by the Monitoring Plugins (Nagios) convention. Its value is the exit code.
type verdict int

const (
	checkOK verdict = iota
	checkWarning
	checkCritical
	checkUnknown
)

func (v verdict) String() string { return [...]string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[v] }

// thresholds holds the limits of "ftctl check". A limit applies when it is exceeded.
type thresholds struct {
	warning     int     // More non-compliant pairs than this are a WARNING.
	critical    int     // More non-compliant pairs than this are CRITICAL. A negative value disables the limit.
	unprotected int     // More unprotected pairs than this are CRITICAL.
	maxAgeS     float64 // Data from the leader that is older than this many seconds is a WARNING.
}

const checkLong = `Works as a plugin for Nagios, Icinga and similar monitoring systems. The first line of output has
the state and the performance data, and further lines list the problems. The exit code is 0 (OK),
1 (WARNING), 2 (CRITICAL) or 3 (UNKNOWN).

A problem has the same severity as in "ftctl status" and in the notifications.

The state is CRITICAL if a protected guest is down, has lost its last replica or is in conflict; if a
group has fewer running members than it must keep; if there is a critical alarm; if a maintenance has
stopped or stalled; or if there is no leader.

The state is WARNING in these cases:

  guests   A guest could be lost with one fault domain, breaks a placement rule or was not seen. A
           protected guest has fewer replicas in sync than requested, or no replica's host has the
           capacity to start it. A mirrored guest that is shut off is missing a copy. A guest
           matches a standing rule and cannot be protected. A guest without protection has crashed
           or, with protect.warn_unprotected, is running.
  groups   A group could lose too many members at once.
  cluster  A host is dead, there is an alarm that is not critical, or the leader's data is old.

The state is UNKNOWN if the agent does not respond, or if the command line is wrong.

Drains, cordons, and guests that a user has paused or shut off are shown, but do not change the state.
Neither does a guest that is getting a requested replica, unless an attempt has failed. A replicated
pair can be OK without a promotion program, because its application may promote the secondary.`

func (a *app) checkCommand() *cobra.Command {
	t := thresholds{critical: -1}
	c := &cobra.Command{
		Use:         "check",
		Short:       "Report OK, WARNING, CRITICAL or UNKNOWN to a monitoring system",
		Long:        checkLong,
		Example:     "  ftctl check\n  ftctl check --warning 2 --critical 10",
		Annotations: map[string]string{supportsDump: "yes"},
	}
	f := c.Flags()
	f.SortFlags = false
	f.IntVarP(&t.warning, "warning", "w", 0, "WARNING if more than `N` guests are not compliant")
	f.IntVarP(&t.critical, "critical", "c", -1, "CRITICAL if more than `N` guests are not compliant (default: never)")
	f.Lookup("critical").DefValue = "0" // The help omits a default of 0, whereas it would print -1.
	f.IntVar(&t.unprotected, "unprotected", 0, "CRITICAL if more than `N` protected guests have no replica")
	f.Float64Var(&t.maxAgeS, "max-age", 60, "WARNING if the leader's data is older than this many `SECONDS`")
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		f := unknownFlag(c, err)
		return a.printUnknown(f.Text + "; " + f.Hint)
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		a.command = c
		if len(args) > 0 {
			return a.printUnknown(fmt.Sprintf("check takes no arguments: %q", args[0]))
		}
		if err := a.checkGlobalFlags(c); err != nil {
			return a.printUnknown(err.Error())
		}
		return a.runCheck(c.Context(), t)
	}
	return c
}

// printUnknown prints the verdict UNKNOWN with a reason, and returns the error that sets the exit code.
func (a *app) printUnknown(reason string) error {
	reason = a.shortenError(reason, exit.Usage)
	return a.printVerdict(checkUnknown, text.Unchained(strings.ReplaceAll(reason, "\n", " ")), nil, "")
}

// printVerdict prints a result in the format of a monitoring plugin, and returns the error that sets the exit code. The first
// line has the summary and the performance data, and the detail lines follow it.
func (a *app) printVerdict(v verdict, summary string, detailLines []string, performanceData string) error {
	line := func(s string) string { return strings.ReplaceAll(text.Line(s), "|", "/") }
	out := fmt.Sprintf("FTAGENT %v - %s", v, line(summary))
	if performanceData != "" {
		out += " | " + performanceData
	}
	for _, m := range detailLines {
		out += "\n" + line(text.Unchained(m))
	}
	if err := a.Write([]byte(out + "\n")); err != nil {
		return err
	}
	if v == checkOK {
		return nil
	}
	return exit.Silent(int(v))
}

// summaryMax is the maximum length of the summary. It keeps the first line within an SMS of 160 characters.
const summaryMax = 140

// runCheck evaluates the cluster's status and prints the verdict. Findings that do not fit into the summary get lines of their
// own.
func (a *app) runCheck(ctx context.Context, t thresholds) error {
	s, err := a.status(ctx)
	if err != nil {
		return a.printStatusFailure(ctx, err)
	}
	v, findings := t.evaluate(s, a.dumpFile != "")
	detailLines := ui.ProblemLines(&s, time.Now())
	inSummary := len(findings)
	for inSummary > 1 && len(strings.Join(findings[:inSummary], ", ")) > summaryMax { // The most severe findings come first.
		inSummary--
	}
	for _, rest := range findings[inSummary:] {
		detailLines = append(detailLines, "also, "+rest)
	}
	return a.printVerdict(v, strings.Join(findings[:inSummary], ", "), detailLines, formatPerformanceData(s, t))
}

// printStatusFailure prints the verdict after the status request has failed with err. The verdict is CRITICAL if the agent responds
// but has no leader, and UNKNOWN otherwise.
func (a *app) printStatusFailure(ctx context.Context, err error) error {
	if a.dumpFile == "" && ft.HasCode(err, ft.FaultUnavailable) {
		if c, connectErr := a.cluster(); connectErr == nil {
			if _, probeErr := c.Version(ctx); probeErr == nil {
				why := a.toExitError(ctx, err)
				return a.printVerdict(checkCritical, "no leader", slices.Concat(ui.SplitMessage(why.Text), ui.SplitMessage(why.Hint)), "")
			}
		}
	}
	return a.printUnknown(err.Error())
}

// tally counts guests by the finding that the check reports for them. Each pair is counted at most once.
type tally struct {
	down    []string // down holds the names of the protected guests that are down.
	crashed int      // crashed counts the guests without protection that have crashed.

	off, paused, suspended int
	conflicts              int
	unprotected            int
	nonCompliant           int
	unknown                int
	onDeadHost             int // onDeadHost counts the pairs that have an instance on a dead host.
	onUnhealthyHost        int // onUnhealthyHost counts the other pairs that rely on a host that is not alive.
	notProtectedNow        int // notProtectedNow counts the pairs that are currently not protected for another reason, such as a resync.
	planned                int // planned counts the pairs that are not protected yet, because a requested change is proceeding normally.
}

func tallyOf(s *overview.Status) (counts tally) {
	states := make(map[string]summary.DisplayState, len(s.Pairs))
	firstCopy, planned := map[string]bool{}, map[string]bool{}
	for i := range s.Guests {
		g := &s.Guests[i]
		firstCopy[g.Pair] = summary.FirstCopy(g)
		planned[g.Pair] = g.Planned
		states[g.Pair] = summary.DisplayStateOf(g)
		if summary.Critical(g) {
			counts.down = append(counts.down, g.Name)
		} else if g.State == overview.ServiceDown && g.Cause == "" {
			counts.crashed++
		}
	}
	for _, p := range s.Pairs {
		switch state := states[p.Name]; {
		// These guests were counted in the loop above.
		case state == summary.Down:
		case state == summary.Off:
			counts.off++
		case state == summary.Paused:
			counts.paused++
		case planned[p.Name] && state == summary.Syncing:
			counts.planned++
		case planned[p.Name]:
		case p.Suspended():
			counts.suspended++
		case p.Status == ft.PairConflict:
			counts.conflicts++
		case p.Status == ft.PairUnprotected && firstCopy[p.Name]:
			counts.notProtectedNow++
		case p.Status == ft.PairUnprotected:
			counts.unprotected++
		case p.Status == ft.PairNonCompliant:
			counts.nonCompliant++
		case p.Lost != overview.LostNothing:
			counts.onDeadHost++
		case p.Status == ft.PairUnknown:
			counts.unknown++
		case p.Reason != "" && !p.Exposed():
			counts.onUnhealthyHost++
		case state != summary.Protected && state != summary.StandbyOnly:
			counts.notProtectedNow++
		}
	}
	return counts
}

// evaluate returns the verdict for a status, and the findings that explain it. fromDump is true if the status comes from a
// file, in which case a missing leader is not a problem.
func (t thresholds) evaluate(s overview.Status, fromDump bool) (verdict, []string) {
	problems, counts := summary.Problems(&s, time.Now()), tallyOf(&s)
	findings := t.findings(s, problems, counts)
	if noLeader := s.Leader == nil || *s.Leader == ""; noLeader && !fromDump {
		return checkCritical, slices.Insert(findings, 0, "no leader")
	}
	return t.judge(&s, problems, counts), findings
}

// judge returns the verdict of the most severe problem. The thresholds raise or lower it for the guests that they count.
func (t thresholds) judge(s *overview.Status, problems []ft.Condition, counts tally) (worst verdict) {
	if s.ViewAgeS > t.maxAgeS {
		worst = checkWarning
	}
	if t.critical >= 0 && counts.nonCompliant > t.critical {
		worst = checkCritical
	}
	pairs := s.PairsByName()
	for _, c := range problems {
		status := ft.PairUnknown
		if p := pairs[c.Pair]; c.Kind == ft.ConditionPair && p != nil && p.Stopped == "" {
			status = p.Status
		}
		switch isCritical := c.Severity == ft.SeverityCritical; {
		case status == ft.PairNonCompliant && counts.nonCompliant <= t.warning && !isCritical:
		case status == ft.PairUnprotected && counts.unprotected <= t.unprotected && isCritical:
		case isCritical && c.Kind != ft.ConditionHost: // A dead host is critical only through its guests, which have problems of their own.
			worst = checkCritical
		default:
			worst = max(worst, checkWarning)
		}
	}
	return worst
}

// findings returns the phrases of the first line, the most severe first.
func (t thresholds) findings(s overview.Status, problems []ft.Condition, counts tally) (findings []string) {
	placement := summary.Placement(&s)
	report := func(applies bool, format string, args ...any) {
		if applies {
			findings = append(findings, fmt.Sprintf(format, args...))
		}
	}
	report(len(counts.down) > 0, "%s down (%s)", phrase.CountOf(len(counts.down), "protected guest is", "protected guests are"), phrase.List(counts.down, 4))
	report(counts.conflicts > 0, "%s in conflict", phrase.Count(counts.conflicts, "guest"))
	report(counts.unprotected > t.unprotected, "%s without a replica", phrase.Count(counts.unprotected, "guest"))
	report(slices.ContainsFunc(problems, func(c ft.Condition) bool { return c.Kind == ft.ConditionMaintenance }), "the maintenance has stopped")
	tooManyMisplaced := counts.nonCompliant > t.warning || t.critical >= 0 && counts.nonCompliant > t.critical
	report(tooManyMisplaced, "%d of %s non-compliant", counts.nonCompliant, phrase.Count(placement.Pairs, "guest"))
	short := summary.ShortOfReplicas(&s)
	report(short != "", "%s", short)
	missingCopy := len(summary.Where(&s, func(g *overview.GuestStatus) bool { return summary.LacksCopy(g) && !g.Planned }))
	refused := len(summary.AtStage(&s, ft.RuleRefused))
	report(missingCopy > 0, "%s a copy", phrase.CountOf(missingCopy, "stopped guest is missing", "stopped guests are missing"))
	report(refused > 0, "%s that a rule cannot protect", phrase.Count(refused, "guest"))
	report(counts.onDeadHost > 0, "%s with a replica on a dead host", phrase.Count(counts.onDeadHost, "guest"))
	report(counts.unknown > 0, "%s unknown", phrase.Count(counts.unknown, "guest"))
	report(counts.notProtectedNow > 0, "%s not protected now", phrase.Count(counts.notProtectedNow, "guest"))
	report(counts.onDeadHost == 0 && s.Losses.DeadHosts > 0, "%s", phrase.Count(s.Losses.DeadHosts, "dead host"))
	report(counts.crashed > 0, "%s crashed", phrase.CountOf(counts.crashed, "unprotected guest has", "unprotected guests have"))
	report(counts.onUnhealthyHost > 0, "%s relying on a host that is not alive", phrase.Count(counts.onUnhealthyHost, "guest"))
	groups := map[ft.PairCompliance]int{}
	for i := range s.Groups {
		groups[s.Groups[i].Status]++
	}
	report(groups[ft.PairUnprotected] > 0, "%s with too few running members", phrase.Count(groups[ft.PairUnprotected], "group"))
	report(groups[ft.PairNonCompliant] > 0, "%s that would lose too many members in one failure", phrase.Count(groups[ft.PairNonCompliant], "group"))
	report(groups[ft.PairUnknown] > 0, "%s unknown", phrase.Count(groups[ft.PairUnknown], "group"))
	report(len(s.Alarms) > 0, "%s", phrase.Count(len(s.Alarms), "alarm"))
	report(s.ViewAgeS > t.maxAgeS, "the view is %s old", ui.Age(s.ViewAgeS))
	if len(findings) == 0 {
		report(s.GuestCount.Protected > 0, "%s protected", phrase.Count(s.GuestCount.Protected, "guest"))
		findings = append(findings, fmt.Sprintf("placement %d of %d compliant", placement.Compliant, placement.Pairs))
	}
	report(s.Unsettled != "", "not settled: %s", s.Unsettled) // This only delays plans. A host that does not report has an alarm.
	report(counts.planned > 0, "%s not protected yet", phrase.Count(counts.planned, "guest"))
	report(s.GuestCount.Unprotected > 0, "%s without protection", phrase.Count(s.GuestCount.Unprotected, "guest"))
	report(counts.off > 0, "%s off", phrase.Count(counts.off, "protected guest"))
	report(counts.paused > 0, "%s paused", phrase.Count(counts.paused, "protected guest"))
	if s.Paused() {
		findings = append(findings, "paused"+phrase.PausedBy(s.Controls.Pause))
	}
	waits := summary.FailoversWait(&s)
	report(waits != "", "%s", waits)
	report(counts.suspended > 0, "mirroring suspended for %s", phrase.Count(counts.suspended, "guest"))
	return append(findings, ui.ClosedHosts(s.Hosts)...)
}

// formatPerformanceData returns the plugin's performance data, in the format label=value;warning;critical;minimum;maximum.
func formatPerformanceData(s overview.Status, t thresholds) string {
	c := s.Summary
	critical := ""
	if t.critical >= 0 {
		critical = fmt.Sprint(t.critical)
	}
	return fmt.Sprintf("pairs=%d compliant=%d;;;0;%d non_compliant=%d;%d;%s;0;%d unprotected=%d;;%d;0;%d unknown=%d;;;0;%d alarms=%d view_age=%.1fs;%g guests=%d guests_down=%d guests_unprotected=%d",
		c.Pairs, c.Compliant, c.Pairs, c.NonCompliant, t.warning, critical, c.Pairs, c.Unprotected, t.unprotected, c.Pairs, c.Unknown, c.Pairs, len(s.Alarms), s.ViewAgeS, t.maxAgeS,
		s.GuestCount.Guests, s.GuestCount.Down, s.GuestCount.Unprotected)
}
