package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/planner"
)

// drill holds the flags of one run of "ftctl drill".
type drill struct {
	*app
	all       bool
	level     string
	bandwidth string
}

const drillLong = `Simulates the simultaneous failure of the named fault domains, and changes nothing. It shows which
guests would lose their host, a replica or both; what would happen to each kind of guest, and how
soon; and which guests could be protected again, where, and by when.

Guests start by priority, and only if the host of a replica has the memory for them.
A new replica needs enough free capacity in another fault domain, and must not break a placement
rule. The simulation does not move anything else to free up capacity. Dead hosts count as failed.
Time estimates assume that each sync runs at --bandwidth, with as many parallel syncs as
policy.limits allows. A dump (--from-dump) has no information about failover times, unprotected
guests, promotion programs, or why a guest is shut off.

Some guests are shown, but affect neither the exit code nor n_plus_one. These are unprotected
guests, and replicated pairs without a promotion program, whose application may promote the
secondary automatically. The same applies to guests that were deliberately shut off or paused, which
are shown as inactive, unless a mirrored guest that is shut off would lose its last current copy.

--all simulates the loss of each fault domain of a level separately. It reports the worst loss, and
whether the cluster survives any single loss with all guests protected again (N+1). It gives up if
the number of replicas that need a new host, multiplied by the number of hosts, exceeds 50 million.`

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
		Annotations: map[string]string{supportsDump: "yes"},
		Args:        cobra.ArbitraryArgs,
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&d.all, "all", false, "simulate the loss of each fault domain separately")
	f.StringVar(&d.level, "level", "", "with --all: `LEVEL` to simulate, which is host, chassis, rack, pod, datacenter or another label (default: all in policy.separation)")
	f.StringVar(&d.bandwidth, "bandwidth", "", "`SPEED` of one sync, to estimate times (default: migration.bandwidth, or 1GiB/s)")
	f.BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if guests would be down or could not be protected again")
	completeFlag(c, "level", levelNames())
	return a.setAction(c, func(ctx context.Context, args []string) error { return d.run(ctx, c, args) })
}

func levelNames() []string {
	var out []string
	for _, l := range ft.Levels() {
		out = append(out, l.String())
	}
	return out
}

func (d *drill) run(ctx context.Context, c *cobra.Command, args []string) error {
	level := ft.LevelUnset
	key := ""              // key is set instead of level if --level names another label.
	var speed config.MiBps // 0 means the bandwidth limit of a migration.
	var err error
	if d.bandwidth != "" {
		speed, err = config.ParseMiBps(d.bandwidth)
	}
	switch {
	case err != nil || speed == 0 && d.bandwidth != "":
		return usage(c, "--bandwidth %q: want the bandwidth of one sync, such as 400MiB/s", d.bandwidth)
	case len(args) > 1 && args[0] == "pair":
		return unknownCommand(c, args[0])
	case d.all && len(args) > 0:
		return usage(c, "--all takes no arguments: %q", args[0])
	case !d.all && len(args) == 0:
		return usage(c, "name the fault domains that fail, such as rack=fd2, or give --all")
	case c.Flags().Changed("level") && !d.all:
		return usage(c, "--level requires --all")
	case c.Flags().Changed("level"):
		if level, err = ft.ParseLevel(d.level); err != nil {
			if ft.CheckKey(d.level) != nil {
				return usage(c, "--level: %v", err)
			}
			key = d.level
		}
	}
	s, err := d.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	status, err := d.status(ctx)
	if err != nil {
		return err
	}
	o := planner.DrillOptions{BandwidthMiBs: int64(speed), Key: key, Status: &status}
	if !d.all {
		if err := refuseGuestsInDrill(&status, args); err != nil {
			return err
		}
		v, err := planner.Drill(s, args, o)
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		return d.printAnswer(v, !v.OK(), func(p *ui.Page) { p.Drill(&v, &status) })
	}
	v, err := planner.DrillAll(s, level, o)
	if err != nil {
		return err
	}
	return d.printAnswer(v, !v.NPlusOne, func(p *ui.Page) { p.Survey(&v, &status) })
}
