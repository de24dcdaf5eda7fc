package ctl

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/selftest"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

const selftestLong = `Tests whether these hosts can protect a guest, using their real storage pools, security driver,
firewall and certificates. The test needs no disk image and no guest network.

In each round, a tiny temporary guest writes numbered blocks and reads them back. The guest is
protected, verified, switched over and back, and resized. It then loses its replica, and is failed
over. Each host runs the guest once, and holds a replica once. The test measures the cost of a write
and of a commit, the pause during a switchover, and how long writes wait for a lost replica.

The test is safe to run alongside other guests. It cuts no link, stops no service, and raises no
alarm. It removes everything that it has created, even after Ctrl-C. If ftctl is killed, the next run
cleans up.

--power-cut HOST adds a final step. It runs the guest on HOST, asks you to cut that host's power, and
reports how long the guest was down and whether writes were lost. It is refused while HOST has other
guests or replicas. Run the command on another host.

The exit code is 0 if everything has passed, 1 if something has failed, and 4 or 5 if the test cannot
run now.`

func (a *app) selftestCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "selftest",
		Short: "Test protection on these hosts with a temporary guest",
		Long:  selftestLong,
		Example: `  ftctl selftest
  ftctl selftest --hosts host-a,rack=fd2 --pool fast
  ftctl selftest --yes -o json --report selftest.json
  ftctl selftest --power-cut host-c`,
		Args: noArgs,
	}
	f := c.Flags()
	hosts := f.StringSlice("hosts", nil, "test only these, as `HOST|LEVEL=NAME,...` (default: all that take guests)")
	pool := f.String("pool", "", "use the storage pool of this `NAME` (default: the one with the most disks)")
	powerCut := f.String("power-cut", "", "guide you through a power cut of this `HOST`")
	report := f.String("report", "", "write versions, hardware and results to this `FILE`, without any names")
	a.changeFlags(c)
	return a.setAction(c, func(ctx context.Context, _ []string) error {
		if err := refuseEmpty(c, "hosts", "pool", "power-cut", "report"); err != nil {
			return err
		}
		if !c.Flags().Changed("timeout") {
			a.target.Timeout = doctorTimeout // To explain a failure, the test requests checkups from all hosts.
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		o := selftest.Options{Cluster: cl, By: a.o.By, Hosts: *hosts, Pool: *pool, PowerCut: ft.HostID(*powerCut), Say: a.Say, Number: rand.Uint32}
		return a.selftest(ctx, o, *report)
	})
}

func (a *app) selftest(ctx context.Context, o selftest.Options, report string) error {
	test, err := selftest.New(ctx, o)
	if err != nil {
		return err
	}
	plan := test.Plan()
	a.Show(func(p *ui.Page) { p.SelftestPlan(plan, o.PowerCut) })
	if a.isDryRun {
		err := a.Print(plan, func(p *ui.Page) {
			p.SelftestFailures(plan.Failures)
			p.Linef(ui.DryRun)
		})
		return cmp.Or(err, failedIf(len(plan.Failures) > 0))
	}
	if err := a.askToConfirm(ctx, nothingDone, "Run the self-test?"); err != nil {
		return err
	}
	if err := writeSelftestReport(report, plan); err != nil { // Write the report once now, so that a wrong path is noticed before the test runs.
		return err
	}
	result, err := test.Run(ctx)
	if err != nil {
		return err
	}
	err = a.Print(result, func(p *ui.Page) { p.Selftest(result) })
	return cmp.Or(err, writeSelftestReport(report, result), ctx.Err(), failedIf(!result.Passed))
}

// failedIf returns the error for exit code 1 if failed is true, and nil otherwise. The error has no message.
func failedIf(failed bool) error {
	if failed {
		return exit.Silent(exit.Failed)
	}
	return nil
}

// writeSelftestReport writes the result, without any names, as JSON. It does nothing if file is empty.
func writeSelftestReport(file string, r selftest.Result) error {
	if file == "" {
		return nil
	}
	data, err := ui.EncodeJSON(r.Public())
	if err == nil {
		err = os.WriteFile(file, data, 0o644)
	}
	if err != nil {
		return fmt.Errorf("the report was not written to %s: %w", file, text.WithoutPath(err))
	}
	return nil
}
