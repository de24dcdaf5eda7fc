package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/text"
	"ftagent/internal/wire"
)

// historyAnswer is `ftctl history -o json`. The exposures are counted up to Now
// and sorted, the worst first.
type historyAnswer struct {
	Version int `json:"version"`
	// The end of the period that the pairs' times cover, by the leader's clock.
	Now time.Time `json:"now"`
	// The compliance after each change, oldest first; empty if a pair is named.
	Samples []ft.Sample       `json:"samples"`
	Groups  []ft.PairExposure `json:"groups,omitempty"` // the same for groups; left out if a pair is named
	Pairs   []ft.PairExposure `json:"pairs"`            // how long each pair was not protected, worst first
	// The plans that were carried out, oldest first; empty if a pair is named.
	Runs   []ft.RunSummary `json:"runs"`
	Events []ft.Event      `json:"events,omitempty"` // the events of the named pair
	// Why no change is recorded at present, such as a live host that does not report; left out: changes are recorded.
	Unsettled string `json:"unsettled,omitempty"`
}

func (a *app) historyCommand() *cobra.Command {
	return a.online(&cobra.Command{
		Use:   "history [PAIR]",
		Short: "Show over time how well guests were protected",
		Long: `Shows how many pairs were compliant over time, for how long each pair was unprotected,
non-compliant or unknown (worst first), and past plans. It covers the newest 2048
changes. With PAIR, it shows that pair and its events.`,
		Example:           "  ftctl history\n  ftctl history vm-1\n  ftctl history -o json | jq '.pairs[0]'",
		Args:              maybeArg,
		ValidArgsFunction: a.complete(pairNames),
	}, func(ctx context.Context, c Cluster, args []string) error {
		h, err := c.History(ctx)
		if err != nil {
			return err
		}
		v := historyOf(h)
		s, _ := c.Status(ctx) // the history does not depend on it
		v.Unsettled = s.Unsettled
		if len(args) == 0 {
			return a.print(v, func(p *page) {
				p.standsStill(v.Unsettled)
				p.history(v)
			})
		}
		pair := args[0] // one that has ended keeps its name here
		if !slices.ContainsFunc(v.Pairs, func(x ft.PairExposure) bool { return x.Pair == pair }) {
			if pair, err = pairNamed(s, pair); err != nil {
				return err
			}
		}
		if err := v.only(ctx, c, pair); err != nil {
			return err
		}
		return a.print(v, func(p *page) {
			p.standsStill(v.Unsettled)
			p.pairHistory(v)
		})
	})
}

func historyOf(h wire.History) historyAnswer {
	v := historyAnswer{Version: 1, Now: h.Now, Samples: append([]ft.Sample{}, h.Record.Samples...), Pairs: []ft.PairExposure{}, Runs: h.Runs}
	for _, x := range h.Record.Pairs {
		v.Pairs = append(v.Pairs, x.At(h.Now))
	}
	slices.SortStableFunc(v.Pairs, worse)
	for _, x := range h.Record.Groups {
		v.Groups = append(v.Groups, x.At(h.Now))
	}
	slices.SortStableFunc(v.Groups, worse)
	return v
}

// worse compares how long two pairs were not protected, the longest first.
func worse(a, b ft.PairExposure) int {
	return cmp.Or(cmp.Compare(b.UnprotectedS, a.UnprotectedS), cmp.Compare(b.NonCompliantS, a.NonCompliantS), cmp.Compare(b.UnknownS, a.UnknownS))
}

// only removes everything that is not about one pair.
func (v *historyAnswer) only(ctx context.Context, c Cluster, pair string) error {
	names := make([]string, len(v.Pairs))
	for i := range v.Pairs {
		names[i] = v.Pairs[i].Pair
	}
	v.Pairs = slices.DeleteFunc(v.Pairs, func(x ft.PairExposure) bool { return x.Pair != pair })
	if len(v.Pairs) == 0 {
		return exit.New(exit.Usage, fmt.Sprintf("nothing is recorded of a pair %q", pair), text.Suggest(pair, names, "ftctl pairs lists them"))
	}
	v.Samples, v.Runs, v.Groups = []ft.Sample{}, []ft.RunSummary{}, nil
	for e, err := range c.Events(ctx, wire.EventFilter{Kinds: []ft.EventKind{ft.EventPair, ft.EventMove, ft.EventFailover}}) {
		if err != nil {
			return err
		}
		if e.Pair == pair {
			v.Events = append(v.Events, e)
		}
	}
	return nil
}

const (
	historyPairsMax   = 20
	historySamplesMax = 10
	historyRunsMax    = 10
)

// standsStill says that changes are missing in what follows, and why.
func (p *page) standsStill(why string) {
	if why != "" {
		p.parf(4, "%s: no change is recorded until this is over: %s", p.paint(styleWarn, "STANDS STILL"), why)
	}
}

func (p *page) history(v historyAnswer) {
	if len(v.Samples) == 0 {
		p.linef("nothing is recorded yet: the leader writes down each change of a pair that it sees")
		return
	}
	p.chart(v.Samples, v.Now)
	p.linef("")
	p.samples(v.Samples, v.Now)
	p.linef("")
	p.exposures("PAIR", v.Pairs)
	if len(v.Groups) > 0 {
		p.linef("")
		p.exposures("GROUP", v.Groups)
	}
	if len(v.Runs) == 0 {
		return
	}
	p.linef("\n%s", p.paint(styleHead, "PLANS"))
	runs := v.Runs
	if n := len(runs) - historyRunsMax; n > 0 && !p.wide {
		p.linef("and %d earlier: ftctl plan list", n)
		runs = runs[n:]
	}
	for _, r := range runs {
		p.parf(4, "%s", p.pastLine(r))
	}
}

// samples prints the latest changes of compliance as a table.
func (p *page) samples(all []ft.Sample, now time.Time) {
	first := 0
	if !p.wide {
		first = max(0, len(all)-historySamplesMax)
	}
	g := p.grid("FROM", "FOR", "PAIRS", "COMPLIANT", "NON-COMPLIANT", "UNPROTECTED", "UNKNOWN")
	g.rights("FOR", "PAIRS", "COMPLIANT", "NON-COMPLIANT", "UNPROTECTED", "UNKNOWN")
	for i, s := range all[first:] {
		until := now
		if n := first + i + 1; n < len(all) {
			until = all[n].At
		}
		c := s.Compliance
		g.row(phrase.Clock(s.At), long(int64(until.Sub(s.At)/time.Second)), fmt.Sprint(c.Pairs), fmt.Sprint(c.Compliant), fmt.Sprint(c.NonCompliant), fmt.Sprint(c.Unprotected), fmt.Sprint(c.Unknown))
	}
	g.end()
	if first > 0 {
		p.linef("and %d earlier: -o wide lists all", first)
	}
}

// exposures lists how long pairs, or groups, were not protected.
func (p *page) exposures(what string, all []ft.PairExposure) {
	noun := strings.ToLower(what)
	rest := 0
	shown := slices.DeleteFunc(phrase.ByName(all, func(x *ft.PairExposure) string { return x.Pair }), func(x ft.PairExposure) bool { return x.UnprotectedS+x.NonCompliantS+x.UnknownS == 0 })
	slices.SortStableFunc(shown, worse)
	good := len(all) - len(shown)
	if n := len(shown) - historyPairsMax; n > 0 && !p.wide {
		shown, rest = shown[:historyPairsMax], n
	}
	if len(shown) == 0 {
		p.linef("every %s was always compliant", noun)
		return
	}
	g := p.grid(what, "NOW", "UNPROTECTED FOR", "NON-COMPLIANT FOR", "UNKNOWN FOR")
	g.rights("UNPROTECTED FOR", "NON-COMPLIANT FOR", "UNKNOWN FOR")
	for _, x := range shown {
		g.row(x.Pair, p.paint(statusStyle(x.Status), x.Status.String()), long(x.UnprotectedS), long(x.NonCompliantS), long(x.UnknownS))
	}
	g.end()
	if rest > 0 {
		p.linef("and %d more: -o wide lists all", rest)
	}
	if good > 0 {
		p.linef("%s: never less than compliant", phrase.Count(good, "other "+noun))
	}
}

func (p *page) pairHistory(v historyAnswer) {
	p.exposures("PAIR", v.Pairs)
	if len(v.Events) == 0 {
		return
	}
	p.linef("")
	for _, e := range v.Events {
		p.event(e)
	}
}

// long formats a number of seconds for people: "3d 4h", "2h 5m", "40s", "-" for none.
func long(seconds int64) string {
	d, h, m := seconds/86400, seconds/3600%24, seconds/60%60
	switch {
	case seconds <= 0:
		return "-"
	case d > 0:
		return fmt.Sprintf("%dd %dh", d, h)
	case h > 0:
		return fmt.Sprintf("%dh %dm", h, m)
	case m > 0:
		return fmt.Sprintf("%dm %ds", m, seconds%60)
	}
	return fmt.Sprintf("%ds", seconds)
}
