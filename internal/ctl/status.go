package ctl

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

func (a *app) statusCommand() *cobra.Command {
	c := a.setAction(&cobra.Command{
		Use:   "status [GUEST]",
		Short: "Show which guests are protected, which are not, and why",
		Long: `Shows the state of the cluster. It counts the guests, and lists those that are down, grouped by
cause, with the command that fixes the problem. It then shows the placement, anything that needs
attention (ALARM, HOLD), what operators have set (PAUSED, DRAIN, CORDON), and the worst effect that
the loss of one fault domain would have (LOSS). The placement takes one line, unless it is wrong or
you use -o wide. To list every guest, run "ftctl guests".

With GUEST, it shows the details of that guest: whether it is safe, the progress of its replica, what
would happen if its host failed now, and its processors, memory, disks and addresses. Add -o wide to
also list the virsh commands that work differently for the guest, and what to use instead.

If no leader answers, it shows the last state that the agent knows, with its age, and exits with 4.`,
		Example: `  ftctl status
  ftctl status web
  ftctl status -o json
  ftctl status --exit-code >/dev/null || page-someone`,
		Args:        maybeArg,
		Annotations: map[string]string{supportsDump: "yes"},
	}, func(ctx context.Context, args []string) error {
		s, err := a.status(ctx)
		if err != nil {
			a.showLastStatus(ctx, err, args)
			return err
		}
		if len(args) > 0 {
			return a.guestStatus(ctx, &s, args[0])
		}
		return a.printAnswer(s, hasProblems(&s), func(p *ui.Page) {
			a.explainDrains(ctx, p, &s)
			p.Status(s, a.dumpFile)
		})
	})
	c.Flags().BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if a guest or a group has a problem")
	return c
}

// hasProblems reports whether "ftctl status --exit-code" should exit with 3.
func hasProblems(s *overview.Status) bool {
	troubled := s.GuestCount.Down+s.GuestCount.Unknown > 0 || slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool { return summary.Troubled(&g, s.GuestCount.Warn) })
	alarmed := slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Severity() == ft.SeverityCritical })
	misplaced := slices.ContainsFunc(s.Pairs, func(p overview.PairStatus) bool {
		return p.Status != ft.PairCompliant && p.Stopped != overview.ServiceOff
	})
	if troubled || alarmed || misplaced {
		return true
	}
	return len(ui.BadGroups(s.Groups)) > 0
}

// matrixAnswer is `ftctl matrix -o json`.
type matrixAnswer struct {
	Version int         `json:"version"`
	Level   ft.Level    `json:"level"`         // level of the fault domains, unless `key` is present
	Key     string      `json:"key,omitempty"` // the label that defines the fault domains, if it is not a level
	Domains []ft.Domain `json:"domains"`       // the fault domains, in the order of the rows and columns
	// Number of pairs by fault domain: one row for each domain of the primary, one column for each
	// domain of the secondary.
	Cells [][]int `json:"cells"`
}

func (a *app) matrixCommand() *cobra.Command {
	by := ""
	c := &cobra.Command{
		Use:   "matrix",
		Short: "Count the pairs by fault domain",
		Long: `Shows a matrix that counts the pairs by fault domain. Each row is the fault domain of a primary, and
each column is the fault domain of a secondary. Pairs on the diagonal, marked with '!', have both
instances in the same fault domain.

On a narrow terminal, only the worst fault domains are shown; -o wide shows all of them. --by uses
another label from policy.separation, such as power.`,
		Example:     "  ftctl matrix\n  ftctl matrix --by power\n  ftctl matrix --from-dump now.json -o json",
		Args:        noArgs,
		Annotations: map[string]string{supportsDump: "yes"},
	}
	c.Flags().StringVar(&by, "by", "", "use this `LABEL` (default: the level of policy.separation)")
	return a.setAction(c, func(ctx context.Context, _ []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		v := matrixAnswer{Version: s.Version, Level: s.Level, Domains: s.Matrix.Domains, Cells: s.Matrix.Cells}
		if by != "" && by != s.Level.String() {
			all := []string{s.Level.String()}
			for _, k := range s.Keys {
				all = append(all, k.Key)
				if k.Key == by {
					v.Key = k.Key
					v.Domains = k.Matrix.Domains
					v.Cells = k.Matrix.Cells
				}
			}
			if v.Key == "" {
				return usage(c, "--by %q: policy.separation has %s", by, strings.Join(all, ", "))
			}
		}
		return a.Print(v, func(p *ui.Page) {
			domains, cells := v.Domains, v.Cells
			if v.Key == "" {
				domains, cells = s.Shown()
			}
			if len(domains) == 0 {
				p.Linef("no fault domains: no host has a label of level %v or wider", v.Level)
				return
			}
			p.Matrix(domains, cells)
		})
	})
}
