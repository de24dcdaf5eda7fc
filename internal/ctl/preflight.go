package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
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
	return a.runs(c, func(ctx context.Context, args []string) error {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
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
			return &failure{code: exitRefused} // everything is printed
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
		p.linef("%s: a move would be refused", p.paint(styleBad, count(n[ft.CheckFails], "check")+" failed"))
	case n[ft.CheckWarning] > 0:
		p.linef("nothing speaks against it; %s", count(n[ft.CheckWarning], "warning"))
	default:
		p.linef("nothing speaks against it")
	}
}
