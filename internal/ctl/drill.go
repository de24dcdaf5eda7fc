package ctl

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/planner"
)

// drill is one run of the command.
type drill struct {
	*app
	all       bool
	level     string
	bandwidth string
}

const drillLong = `Calculates what would happen if the named fault domains failed together: which pairs
lose their primary, their secondary or both; what becomes of each kind of guest, and
after how long; which pairs could be protected again, where, and by when. Nothing is
changed.

A new secondary needs room, another fault domain, and must break no placement rule.
Nothing else is moved to make room. Dead hosts count as failed. Times assume copies at
--bandwidth, as many at once as policy.limits allow. With --snapshot, takeover times and
guests in no pair are unknown.

--all tries each fault domain of a level on its own, and says which loss would be worst,
and whether the cluster survives any of them with all pairs protected again (N+1).`

func (a *app) drillCommand() *cobra.Command {
	d := &drill{app: a}
	c := &cobra.Command{
		Use:   "drill LEVEL=NAME...",
		Short: "Show what the loss of a fault domain would do",
		Long:  drillLong,
		Example: `  ftctl drill rack=fd2
  ftctl drill host=host-a host=host-b
  ftctl drill --all --level datacenter
  ftctl drill --all --exit-code >/dev/null || page-someone`,
		Annotations: map[string]string{offline: "yes"},
		Args:        cobra.ArbitraryArgs,
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&d.all, "all", false, "try each fault domain on its own")
	f.StringVar(&d.level, "level", "", "with --all: `LEVEL` to try: host, chassis, rack, pod, datacenter or another label (default: all in policy.separation)")
	f.StringVar(&d.bandwidth, "bandwidth", "", "`SPEED` of one copy, to estimate times (default: migration.bandwidth, or 1GiB/s)")
	f.BoolVar(&a.exitCode, "exit-code", false, "exit with 3 if guests would be down or could not be protected again")
	complete(c, "level", levelNames())
	c.AddCommand(a.drillPairCommand())
	return a.runs(c, func(ctx context.Context, args []string) error { return d.run(ctx, c, args) })
}

func levelNames() []string {
	var out []string
	for _, l := range ft.Levels() {
		out = append(out, l.String())
	}
	return out
}

func (d *drill) run(ctx context.Context, c *cobra.Command, args []string) error {
	level, key := ft.LevelUnset, ""
	var speed config.MiBps // 0: the limit of a migration
	var err error
	if d.bandwidth != "" {
		speed, err = config.ParseMiBps(d.bandwidth)
	}
	switch {
	case err != nil || speed == 0 && d.bandwidth != "":
		return usage(c, "--bandwidth: %q: want how fast one copy runs, such as 400MiB/s", d.bandwidth)
	case d.all && len(args) > 0:
		return usage(c, "--all takes no arguments: %q", args[0])
	case !d.all && len(args) == 0:
		return usage(c, "name the fault domains that fail, such as rack=fd2, or give --all")
	case c.Flags().Changed("level") && !d.all:
		return usage(c, "--level goes with --all")
	case c.Flags().Changed("level"):
		if level, err = ft.ParseLevel(d.level); err != nil {
			if ft.CheckKey(d.level) != nil {
				return usage(c, "--level: %v", err)
			}
			key = d.level
		}
	}
	s, err := d.now(ctx)
	if err != nil {
		return err
	}
	is, err := d.status(ctx)
	if err != nil {
		return err
	}
	outage := func(v *planner.DrillResult) { o := is.OutageOf(v.Hosts); v.Outage = &o }
	o := planner.DrillOptions{BandwidthMiBs: int64(speed), Key: key}
	var ok bool
	if d.all {
		v, drillErr := planner.DrillAll(s, level, o)
		err, ok = drillErr, v.NPlusOne
		if err == nil {
			for i := range v.Drills {
				outage(&v.Drills[i])
			}
			err = d.print(v, func(p *page) { p.survey(&v) })
		}
	} else {
		v, drillErr := planner.Drill(s, args, o)
		if drillErr != nil {
			return exit.New(exit.Usage, drillErr.Error(), "")
		}
		outage(&v)
		err, ok = d.print(v, func(p *page) { p.drill(&v, is.Failover) }), v.OK()
	}
	if err == nil && d.exitCode && !ok {
		return answerNo
	}
	return err
}

// drill prints the consequences of losing some fault domains.
func (p *page) drill(v *planner.DrillResult, f *ft.FailoverTerms) {
	s := &v.Summary
	p.parf(4, "DRILL %s: %s: %s", strings.Join(v.Domains, " and "), phrase.CountOf(len(v.Hosts), "host fails", "hosts fail"), phrase.SomeHosts(phrase.InOrder(v.Hosts)))
	if len(v.Unsure) > 0 {
		p.parf(4, "%s: %s may fail, too: a label is missing that would tell (see ftctl doctor)", p.paint(styleWarn, "UNCLEAR"), phrase.SomeHosts(phrase.InOrder(v.Unsure)))
	}
	p.linef("")
	for _, g := range v.Groups {
		p.parf(4, "%s: %d left, and %d must run: the loss takes %d", p.paint(styleLoud, "GROUP "+g.Group), g.Leaves, g.Keep, g.Takes)
	}
	if s.Pairs == s.Unharmed {
		if len(v.Groups) == 0 {
			p.parf(4, "%s: no pair has a half there", p.paint(styleGood, "NOTHING IS LOST"))
		}
		p.afterwards(v.Outage, f)
		return
	}
	if s.Lost > 0 {
		text := "both halves fail"
		if s.LostUnprotected == s.Lost {
			text = "no secondary"
		} else if s.LostUnprotected > 0 {
			text += fmt.Sprintf(", or the only one (%d)", s.LostUnprotected)
		}
		p.parf(4, "%s: %s: %s", p.paint(styleLoud, "SERVICE IS LOST"), phrase.Count(s.Lost, "pair"), text)
	} else {
		p.parf(4, "%s", p.paint(styleGood, "NO SERVICE IS LOST"))
	}
	p.parf(4, "%s over to the secondary, %s the secondary, %s not touched", phrase.CountOf(s.LosePrimary, "pair goes", "pairs go"), phrase.CountOf(s.LoseSecondary, "loses", "lose"), is(s.Unharmed, "pair"))
	p.afterwards(v.Outage, f)
	if s.Unclear > 0 {
		p.parf(4, "%s: %s in conflict, or without a primary that is seen", p.paint(styleWarn, "UNCLEAR"), is(s.Unclear, "pair"))
	}
	p.protectedAgain(s)
	p.missing("", v.MissingOn, v.Missing)
	p.parf(8, "    assumed: %s", v.Assumed)
	p.linef("")
	p.drillPairs(v.Pairs)
}

// missing says where more room would let all pairs be protected again.
func (p *page) missing(what string, all []planner.HostRoom, total ft.Resources) {
	const most = 4
	switch {
	case len(all) == 0:
		return
	case len(all) > most:
		p.parf(8, "    missing%s: %s more, on %d hosts (-o json lists them)", what, demandText(total), len(all))
		return
	}
	text := make([]string, len(all))
	for i, x := range phrase.ByName(all, func(x *planner.HostRoom) ft.HostID { return x.Host }) {
		text[i] = fmt.Sprintf("%s more on %s", demandText(x.Room), x.Host)
	}
	p.parf(8, "    missing%s: %s", what, strings.Join(text, "; "))
}

func (p *page) protectedAgain(s *planner.DrillSummary) {
	survivors := s.ProtectedAgain + s.NotProtected
	switch {
	case survivors == 0:
	case s.NotProtected == 0:
		p.parf(4, "%s: all %d that lose a half and run on, the last after %s", p.paint(styleGood, "CAN BE PROTECTED AGAIN"), survivors, seconds(s.ProtectedAgainS))
	case s.ProtectedAgain == 0:
		p.parf(4, "%s: none of the %d that run on", p.paint(styleBad, "CANNOT BE PROTECTED AGAIN"), survivors)
	default:
		p.parf(4, "%s: %d of the %d that run on; the others can, the last after %s", p.paint(styleBad, "CANNOT BE PROTECTED AGAIN"),
			s.NotProtected, survivors, seconds(s.ProtectedAgainS))
	}
}

// drillPairs lists the consequences for each pair, the worst first.
func (p *page) drillPairs(all []planner.DrillPair) {
	rank := func(d planner.DrillPair) int {
		switch {
		case d.Loses == planner.LossBoth || d.Loses == planner.LossOnly:
			return 0
		case d.Loses == planner.LossUnclear:
			return 1
		case d.NewSecondary == "":
			return 2
		}
		return 3
	}
	sorted := phrase.ByName(all, func(d *planner.DrillPair) string { return d.Pair })
	slices.SortStableFunc(sorted, func(a, b planner.DrillPair) int { return cmp.Compare(rank(a), rank(b)) })
	g := p.grid("PAIR", "LOSES", "RUNS ON", "NEW SECONDARY ON", "AFTER", "WHY NOT")
	g.rights("AFTER")
	hidden := 0
	for i, d := range sorted {
		if !p.wide && i >= pairsMax {
			hidden++
			continue
		}
		switch rank(d) {
		case 0:
			g.row(d.Pair, p.paint(styleLoud, d.Loses.String()), p.paint(styleLoud, "nowhere"), "-", "-", "")
		case 1:
			g.row(d.Pair, p.paint(styleWarn, d.Loses.String()), "?", "-", "-", "")
		case 2:
			g.row(d.Pair, d.Loses.String(), string(d.RunsOn), p.paint(styleBad, "none"), "-", d.Why)
		default:
			g.row(d.Pair, d.Loses.String(), string(d.RunsOn), string(d.NewSecondary), seconds(d.ProtectedAfterS), "")
		}
	}
	g.end()
	if hidden > 0 {
		p.parf(4, "and %s that can be protected again or are no worse: -o wide lists all", phrase.Count(hidden, "more pair"))
	}
}

// nPlusOne prints whether any single fault domain may fail, and what that means, or why not.
func (p *page) nPlusOne(by []string, yes bool, means string, why []string) {
	answer := p.paint(styleLoud, "NO")
	if yes {
		answer = p.paint(styleGood, "yes") + fmt.Sprintf(": any one %s %s", strings.Join(by, " or "), means)
	}
	p.parf(4, "N+1 BY %s: %s", strings.ToUpper(strings.Join(by, " AND ")), answer)
	for _, line := range why {
		p.parf(8, "    %s", line)
	}
}

// survey prints the consequences of losing each fault domain of a level.
func (p *page) survey(v *planner.Survey) {
	if len(v.Drills) == 0 {
		p.linef("no fault domains: no host has a label of level %v or wider", v.Level)
		return
	}
	p.nPlusOne(v.By, v.NPlusOne, "may fail: every pair keeps running and can be protected again", v.Why)
	p.missing(", enough for each alone", v.MissingOn, v.Missing)
	p.parf(4, "WORST %s   ASSUMED %s", v.Worst, v.Assumed)
	p.linef("")
	g := p.grid("DOMAIN", "HOSTS", "LOSE PRIMARY", "LOSE SECONDARY", "LOST", "GROUPS LOST", "UNCLEAR", "PROTECTED AGAIN", "WITHIN")
	g.rights("HOSTS", "LOSE PRIMARY", "LOSE SECONDARY", "LOST", "GROUPS LOST", "UNCLEAR", "WITHIN")
	var zero []string // columns without a number above 0
	if !slices.ContainsFunc(v.Drills, func(d planner.DrillResult) bool { return d.Summary.Unclear > 0 }) {
		zero = append(zero, "UNCLEAR")
	}
	if !slices.ContainsFunc(v.Drills, func(d planner.DrillResult) bool { return len(d.Groups) > 0 }) {
		zero = append(zero, "GROUPS LOST")
	}
	g.spares(zero...)
	hidden := 0
	drills := phrase.ByName(v.Drills, func(d *planner.DrillResult) string { return d.Domains[0] })
	for i := range drills {
		d := &drills[i]
		if !p.wide && len(v.Drills) > pairsMax && d.OK() && d.Domains[0] != v.Worst {
			hidden++
			continue
		}
		p.surveyRow(g, d)
	}
	g.end()
	if hidden > 0 {
		p.parf(4, "and %s whose loss does no harm: -o wide lists all", phrase.Count(hidden, "more domain"))
	}
}

func (p *page) surveyRow(g *grid, d *planner.DrillResult) {
	s := &d.Summary
	again := fmt.Sprintf("%d of %d", s.ProtectedAgain, s.ProtectedAgain+s.NotProtected)
	within := "-"
	if s.ProtectedAgain > 0 {
		within = seconds(s.ProtectedAgainS)
	}
	g.row(d.Domains[0], strconv.Itoa(len(d.Hosts)), strconv.Itoa(s.LosePrimary), strconv.Itoa(s.LoseSecondary),
		p.paint(some(styleLoud, s.Lost), strconv.Itoa(s.Lost)), p.paint(some(styleLoud, len(d.Groups)), strconv.Itoa(len(d.Groups))), p.paint(some(styleWarn, s.Unclear), strconv.Itoa(s.Unclear)),
		p.paint(some(styleBad, s.NotProtected), again), within)
}

// seconds formats a time for people: 0.4s, 12s, 3m20s.
func seconds(s float64) string {
	if s < 10 {
		return strconv.FormatFloat(math.Ceil(s*10)/10, 'f', -1, 64) + "s"
	}
	return (time.Duration(math.Ceil(s)) * time.Second).String()
}
