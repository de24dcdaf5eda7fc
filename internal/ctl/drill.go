package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ctl/exit"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// drill is one run of the command.
type drill struct {
	*app
	all       bool
	level     string
	bandwidth string
}

const drillLong = `Calculates what would happen if the named fault domains failed together: which guests
lose their host, a replica or both; what becomes of each kind of guest, and
after how long; which could be protected again, where, and by when. Nothing is
changed.

A new replica needs room, another fault domain, and must break no placement rule.
Nothing else is moved to make room. Dead hosts count as failed. Times assume syncs at
--bandwidth, as many at once as policy.limits allow. With --from-dump, takeover times and
unprotected guests are unknown, and so are promotion programs, and why a guest is off.

Unprotected guests, and replicated pairs without a promotion program, are shown but do not
change the exit code or n_plus_one: an application may promote its secondary by itself.
Neither do guests that are off or paused on purpose, which are shown as inactive,
unless a mirrored guest that is off would lose its last current copy.

--all tries each fault domain of a level on its own, and says which loss would be worst,
and whether the cluster survives any of them with all guests protected again (N+1). It gives up
if the replicas without a place, times the hosts, are more than 50 million.`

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
	f.StringVar(&d.level, "level", "", "with --all: `LEVEL` to try, which is host, chassis, rack, pod, datacenter or another label (default: all in policy.separation)")
	f.StringVar(&d.bandwidth, "bandwidth", "", "`SPEED` of one sync, to estimate times (default: migration.bandwidth, or 1GiB/s)")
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
		return usage(c, "--bandwidth %q: want how fast one sync runs, such as 400MiB/s", d.bandwidth)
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
	o := planner.DrillOptions{BandwidthMiBs: int64(speed), Key: key, Status: &is}
	if !d.all {
		if err := insteadOfDrill(&is, args); err != nil {
			return err
		}
		v, err := planner.Drill(s, args, o)
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		return d.answer(v, !v.OK(), func(p *ui.Page) { p.Drill(&v, is.Failover) })
	}
	v, err := planner.DrillAll(s, level, o)
	if err != nil {
		return err
	}
	return d.answer(v, !v.NPlusOne, func(p *ui.Page) { p.Survey(&v, &is) })
}
