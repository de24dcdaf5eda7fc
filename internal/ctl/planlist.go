package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/wire"
)

// planLine is a plan of `ftctl plan list`.
type planLine struct {
	ID string `json:"id"` // the id to use with `ftctl plan show` and `ftctl plan apply`
	// `stored`: it can be applied; `running`, `done`, `partly` and `cancelled`: it is being, or was, carried out.
	State    string      `json:"state"`
	Moves    int         `json:"moves"`    // total number of moves
	Done     int         `json:"done"`     // number of completed moves
	Failed   int         `json:"failed"`   // number of moves that failed or were skipped
	Approach ft.Approach `json:"approach"` // how the planner found the moves
	// How many pairs are compliant before the plan and, as predicted, after it.
	Compliance ft.BeforeAfter `json:"compliance"`
	// The hosts and fault domains that the plan is to empty; only for stored plans.
	Drain []string `json:"drain,omitempty"`
	// Who proposed or applied it, as user@host; `auto`: the automatic mode.
	By string    `json:"by"`
	At time.Time `json:"at"` // when it was stored, or started
}

type plansAnswer struct {
	Version int `json:"version"`
	// The running plan, then the plans that can be applied, then earlier ones; each group newest first.
	Plans []planLine `json:"plans"`
}

// planLines returns the plans: first the running one, then those that may be applied, then those that have run, each
// newest first.
func planLines(l wire.PlanList) []planLine {
	var out []planLine
	ran := map[string]bool{}
	runs := slices.Clone(l.History)
	if l.Run != nil {
		runs = append(runs, *l.Run)
	}
	var past []planLine
	for _, r := range slices.Backward(runs) {
		ran[r.Plan] = true
		line := planLine{ID: r.Plan, State: r.Outcome.String(), Moves: r.Moves, Done: r.Done, Failed: r.Failed, Approach: r.Approach, Compliance: r.Compliance, By: r.By, At: r.Started}
		if r.Outcome == ft.RunRunning {
			out = append(out, line)
		} else {
			past = append(past, line)
		}
	}
	for _, p := range slices.Backward(l.Stored) {
		if !ran[p.Plan.ID] {
			out = append(out, planLine{
				ID: p.Plan.ID, State: "stored", Moves: len(p.Plan.Moves), Approach: p.Plan.Approach, Compliance: p.Plan.Compliance,
				Drain: p.Drain, By: p.Stored.By, At: p.Stored.At,
			})
		}
	}
	return append(out, past...)
}

// plansMax is how many plans the table lists.
const plansMax = 20

func (a *app) planListCommand() *cobra.Command {
	return a.online(&cobra.Command{
		Use:   "list",
		Short: "List running, stored and past plans",
		Long: `Shows the running plan, the newest stored plans that you may apply, and past plans. -o
wide and -o json list all.`,
		Example: "  ftctl plan list\n  ftctl plan apply p-7f3a2c",
		Args:    noArgs,
	}, func(ctx context.Context, c Cluster, _ []string) error {
		l, err := c.Plans(ctx)
		if err != nil {
			return err
		}
		v := plansAnswer{1, planLines(l)}
		if v.Plans == nil {
			v.Plans = []planLine{}
		}
		return a.print(v, func(p *page) {
			a.showPause(ctx, c, p)
			p.plans(v.Plans)
		})
	})
}

func (p *page) plans(all []planLine) {
	if len(all) == 0 {
		p.linef("no plans: \"ftctl rebalance --dry-run\" makes one")
		return
	}
	more := 0
	if n := len(all) - plansMax; n > 0 && !p.wide {
		all, more = all[:plansMax], n
	}
	g := p.grid("PLAN", "STATE", "MOVES", "COMPLIANT", "APPROACH", "WHEN", "BY")
	for _, l := range all {
		state := l.State
		moves := fmt.Sprint(l.Moves)
		if l.State != "stored" {
			moves = fmt.Sprintf("%d of %d done", l.Done, l.Moves)
		}
		if l.Failed > 0 {
			moves += fmt.Sprintf(", %d not", l.Failed)
		}
		c := l.Compliance
		g.row(l.ID, p.paint(planStyle(state), state), moves, fmt.Sprintf("%d → %d of %d", c.Before.Compliant, c.After.Compliant, c.After.Pairs), l.Approach.String(), phrase.Clock(l.At), dash(l.By))
	}
	g.end()
	if more > 0 {
		p.linef("and %d more: -o wide lists all", more)
	}
}

func planStyle(state string) style {
	switch state {
	case "done":
		return styleGood
	case "partly", "cancelled":
		return styleBad
	case "running":
		return styleHead
	}
	return ""
}

func (a *app) planApplyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "apply ID",
		Short: "Carry out a plan from a dry run",
		Long: `Shows a stored plan (see "ftctl plan list"), asks, and carries it out as "ftctl
rebalance" does. If the plan no longer fits, it is refused with exit code 5 and a list
of what has changed.`,
		Example:           "  ftctl rebalance --dry-run\n  ftctl plan apply p-7f3a2c",
		Args:              oneArg("ID"),
		ValidArgsFunction: a.complete(storedNames),
	}
	a.runFlags(c)
	return a.online(c, func(ctx context.Context, cl Cluster, args []string) error {
		id, err := planID(ctx, cl, args[0])
		if err != nil {
			return err
		}
		plan, err := cl.Plan(ctx, id)
		if err != nil {
			return err
		}
		return a.execute(ctx, cl, plan)
	})
}

// planOf shows a plan that is neither running nor the last one that ran: a stored one, or else the summary of an old
// run.
func (a *app) planOf(ctx context.Context, c Cluster, id string) error {
	l, err := c.Plans(ctx)
	if err != nil {
		return err
	}
	for _, s := range l.Stored {
		if s.Plan.ID == id {
			hosts, pause := a.runner(c).Surroundings(ctx)
			copying := a.copying(ctx, s.Plan)
			return a.print(s, func(p *page) {
				p.proposal(s.Plan, hosts, pause)
				if copying != "" {
					p.linef("%s", copying)
				}
				p.parf(4, "not applied%s: \"ftctl plan apply %s\" carries it out", phrase.Stamp(s.Stored), id)
			})
		}
	}
	for _, r := range slices.Backward(l.History) {
		if r.Plan == id {
			return a.print(r, func(p *page) { p.parf(4, "%s", p.pastLine(r)) })
		}
	}
	return exit.New(exit.Usage, fmt.Sprintf("there is no plan %q", id), "ftctl plan list shows the stored ones")
}

// planID returns the plan whose id begins with word, or word itself if none does.
func planID(ctx context.Context, c Cluster, word string) (string, error) {
	l, err := c.Plans(ctx)
	if err != nil || word == "" {
		return word, err
	}
	var ids []string
	for _, p := range planLines(l) {
		if p.ID == word {
			return word, nil
		}
		if strings.HasPrefix(p.ID, word) || strings.HasPrefix(p.ID, "p-"+word) {
			ids = append(ids, p.ID)
		}
	}
	slices.Sort(ids)
	switch ids = slices.Compact(ids); len(ids) {
	case 0:
		return word, nil
	case 1:
		return ids[0], nil
	}
	return "", exit.New(exit.Usage, fmt.Sprintf("%q fits more than one plan: %s", word, phrase.SomeOf(ids)), "")
}

// pastLine prints the summary of a run in one line.
func (p *page) pastLine(r ft.RunSummary) string {
	return fmt.Sprintf("%s   %s   %v%s: %d of %s done, %d not   compliant %d → %d of %d   by %s", r.Plan, phrase.Clock(r.Started), r.Outcome, lasted(r),
		r.Done, phrase.Count(r.Moves, "move"), r.Moves-r.Done, r.Compliance.Before.Compliant, r.Compliance.After.Compliant, r.Compliance.After.Pairs, dash(r.By))
}

// showPause prints a pause for commands about moves. It prints nothing if there is none, or if that is not known.
func (a *app) showPause(ctx context.Context, c Cluster, p *page) {
	_, pause := a.runner(c).Surroundings(ctx)
	p.pause(pause)
}
