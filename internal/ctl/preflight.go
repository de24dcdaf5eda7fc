package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/wire"
)

func (a *app) preflightCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "preflight PAIR HOST",
		Short: "Check whether a pair's secondary could move to a host",
		Long: `Runs all checks of a real move on both hosts, without moving anything: fault domains,
the primary, name and uuid, room and huge pages, versions, machine type, CPU model,
disks, networks, host devices and ports.

Each check has the result ok, warning (unknown, or worth a look) or fails, and a code
for programs. The exit code is 5 if a check fails.`,
		Example: "  ftctl preflight vm-1 host-c\n  ftctl preflight vm-1 host-c -o json | jq '.checks[] | select(.result == \"fails\")'",
		Args: func(c *cobra.Command, args []string) error {
			switch {
			case len(args) < 2:
				return usage(c, "%q: want the pair's name and the host's", c.CommandPath())
			case len(args) > 2:
				return usage(c, "%q takes two arguments: %q is too much", c.CommandPath(), args[2])
			}
			return nil
		},
	}
	return a.online(c, func(ctx context.Context, cl Cluster, args []string) error {
		pair, err := askPairNamed(ctx, cl, args[0])
		if err != nil {
			return err
		}
		f, err := cl.Preflight(ctx, wire.PreflightRequest{Pair: pair, To: ft.HostID(args[1])})
		if err != nil {
			return err
		}
		if err := a.print(f, func(p *page) { p.preflight(&f) }); err != nil {
			return err
		}
		if f.Fails() {
			return exit.Silent(exit.Refused)
		}
		return nil
	})
}

var checkStyles = map[ft.CheckResult]style{ft.CheckOK: styleGood, ft.CheckWarning: styleWarn, ft.CheckFails: styleBad}

func (p *page) preflight(f *ft.Preflight) {
	p.linef("PAIR %s   %s %s -> %s", f.Pair, f.Domain, f.From, f.To)
	p.linef("")
	g := p.grid("RESULT", "CODE", "ASKED", "")
	n := map[ft.CheckResult]int{}
	for _, c := range f.Checks {
		n[c.Result]++
		g.row(p.paint(checkStyles[c.Result], c.Result.String()), c.Code, string(c.Host), c.Text)
	}
	g.end()
	p.linef("")
	switch {
	case n[ft.CheckFails] > 0:
		p.linef("%s: a move would be refused", p.paint(styleBad, phrase.Count(n[ft.CheckFails], "check")+" failed"))
	case n[ft.CheckWarning] > 0:
		p.linef("nothing speaks against it; %s", phrase.Count(n[ft.CheckWarning], "warning"))
	default:
		p.linef("nothing speaks against it")
	}
}

// unasked reports whether a host did not answer, and nothing else speaks against the move.
func unasked(f *ft.Preflight) bool {
	return f.Fails() && !slices.ContainsFunc(f.Checks, func(c ft.Check) bool { return c.Result == ft.CheckFails && c.Code != ft.RefusedUnreachable })
}

// refusals lists the moves of a plan that would be refused, with the reasons.
func (p *page) refusals(plan *ft.Plan) {
	if len(plan.Preflight) == 0 {
		return
	}
	refused, silent, warnings := 0, 0, 0
	for i := range plan.Preflight {
		f := &plan.Preflight[i]
		refused, silent = refused+one(f.Fails() && !unasked(f)), silent+one(unasked(f))
		for _, c := range plan.Preflight[i].Checks {
			warnings += one(c.Result == ft.CheckWarning)
		}
	}
	if refused+silent == 0 {
		text := fmt.Sprintf("%s: no objections to %s", p.paint(styleGood, "THE HOSTS WERE ASKED"), phrase.Count(len(plan.Preflight), "move"))
		if warnings > 0 {
			text += "; " + phrase.Count(warnings, "warning") + " (ftctl preflight PAIR HOST)"
		}
		p.parf(4, "%s", text)
		return
	}
	p.objections(plan.Preflight, "WOULD BE REFUSED", refused, func(f *ft.Preflight) bool { return !unasked(f) })
	p.objections(plan.Preflight, "NOT ASKED, BECAUSE A HOST DOES NOT ANSWER", silent, unasked)
}

// objections lists those of n moves.
func (p *page) objections(all []ft.Preflight, title string, n int, of func(*ft.Preflight) bool) {
	if n == 0 {
		return
	}
	p.parf(4, "%s: %d of %s", p.paint(styleBad, title), n, phrase.Count(len(all), "move"))
	for i := range all {
		f := &all[i]
		if !of(f) {
			continue
		}
		for _, c := range f.Checks {
			if c.Result == ft.CheckFails {
				p.parf(8, "    move %d, %s %s → %s: %s: %s", f.Move, f.Pair, f.From, f.To, c.Code, cmp.Or(c.Text, "it says no"))
			}
		}
	}
}

func one(b bool) int {
	if b {
		return 1
	}
	return 0
}
