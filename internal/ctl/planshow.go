package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/wire"
	"ftagent/internal/workflow"
)

func (a *app) planCommand() *cobra.Command {
	c := a.group(&cobra.Command{
		Use:   "plan",
		Short: "List, show, apply and cancel plans",
		Long: `The cluster keeps the newest eight plans that have moves, such as that of "ftctl
rebalance --dry-run". When you apply one, the leader first checks that it still fits. If
not, it refuses the plan and lists what has changed.`,
		Example: `  ftctl plan list
  ftctl plan show p-7f3a2c
  ftctl plan apply p-7f3a2c
  ftctl plan cancel`,
	})
	cancel := a.cancelCommand() // the same as ftctl cancel
	cancel.Example = "  ftctl plan cancel\n  ftctl plan cancel p-7f3a2c --abort-running"
	c.AddCommand(a.planListCommand(), a.planShowCommand(), a.planApplyCommand(), cancel)
	return c
}

func (a *app) planShowCommand() *cobra.Command {
	var follow bool
	c := &cobra.Command{
		Use:   "show [ID]",
		Short: "Show a plan move by move",
		Long: `Shows the state of each move, and why it failed or was skipped. Without ID it shows the
running plan, or the last one. A stored plan is shown as proposed; of old plans only a
summary is kept.`,
		Example: "  ftctl plan show\n  ftctl plan show --follow\n  ftctl plan show p-7f3a2c -o json",
		Args:    maybeArg,

		ValidArgsFunction: a.complete(planNames),
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait until the plan has ended, with progress")
	return a.runs(c, func(ctx context.Context, args []string) error {
		id := workflow.CurrentRun
		if len(args) > 0 {
			id = args[0]
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		if len(args) > 0 {
			if id, err = planID(ctx, cl, id); err != nil {
				return err
			}
		}
		v, err := cl.Run(ctx, id)
		if ft.HasCode(err, ft.FaultInput) && id != workflow.CurrentRun {
			return a.planOf(ctx, cl, id)
		}
		if err != nil {
			return err
		}
		running := v.Run.Outcome == ft.RunRunning
		if follow && (running || !v.MendedUntil.IsZero()) {
			return a.runner(cl).Watch(ctx, v.Run.Plan.ID)
		}
		text := ""
		if running {
			text = a.copying(ctx, v.Run.Plan)
		}
		return a.print(v, func(p *page) { p.run(v, text) })
	})
}

// run prints a run for people. copying says how much it copies; empty: nothing is said about it.
func (p *page) run(v wire.RunView, copying string) {
	r := v.Run
	p.planHead(r.Plan)
	p.parf(4, "%s", p.runLine(r.Summary()))
	if copying != "" {
		p.parf(4, "%s", copying)
	}
	if !v.MendedUntil.IsZero() {
		p.parf(4, "%s (ftctl cancel ends this)", phrase.Replans(v.MendedUntil))
	}
	if r.Cancel != nil {
		p.linef("%s%s", p.paint(styleWarn, "cancelled"), phrase.Stamp(r.Cancel.Stamped))
	}
	if v.Held != "" && r.Outcome == ft.RunRunning {
		p.parf(6, "%s  no move starts: %s", p.paint(styleWarn, "HELD"), v.Held)
	}
	p.linef("")
	g := p.grid("ID", "PAIR", "GUEST", "MOVE", "KIND", "AFTER", "TRY", "STATE")
	g.rights("ID", "TRY")
	g.spares("GUEST", "AFTER", "TRY")
	g.onlyWide("KIND")
	all := steps(v)
	listed := all
	if !p.wide {
		listed = firstSteps(all)
	}
	for _, s := range listed {
		m := s.move
		g.row(strconv.Itoa(m.ID), m.Pair, m.Domain, moveIn(m, nil), kind(m), after(m.After), tries(s.attempt), p.paint(phaseStyle(s.phase), state(s)))
	}
	g.end()
	if more := len(all) - len(listed); more > 0 {
		p.linef("and %s: -o wide lists all", phrase.Count(more, "more move"))
	}
	p.problems(r.Plan.Unresolved)
}

// firstSteps returns all steps of a small plan. For a large one they are sorted by interest: what failed, what is under
// way, what comes next, and what is done.
func firstSteps(all []step) []step {
	if len(all) <= movesMax {
		return all
	}
	turn := map[ft.MovePhase]int{ft.MoveFailed: 0, ft.MoveSkipped: 0, ft.MoveIntent: 1, ft.MoveWaiting: 2, ft.MoveDone: 3}
	sorted := slices.Clone(all)
	slices.SortStableFunc(sorted, func(a, b step) int { return cmp.Compare(turn[a.phase], turn[b.phase]) })
	return sorted[:movesMax]
}

// state returns a step's text, also for a move that has not begun.
func state(s step) string {
	switch {
	case s.text != "":
		return s.text
	case s.phase == ft.MoveIntent:
		return "ordered"
	}
	return s.phase.String()
}

func tries(n int) string {
	if n == 0 {
		return "-"
	}
	return fmt.Sprint(n)
}

func phaseStyle(ph ft.MovePhase) style {
	switch ph {
	case ft.MoveDone:
		return styleGood
	case ft.MoveFailed, ft.MoveSkipped:
		return styleBad
	case ft.MoveWaiting, ft.MoveIntent:
	}
	return ""
}
