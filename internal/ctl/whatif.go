package ctl

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/planner"
)

const whatIfLong = `Helps with capacity planning, by simulating the cluster with added guests, added hosts or removed
hosts, as it would be after a rebalance. Nothing is moved. The command shows whether the new guests
would fit, each with its replica; which resource would run out first, and where; and whether any one
fault domain could still fail (N+1). If not, it shows the smallest number of new hosts that would help.

If you remove hosts, their guests continue on the hosts of their replicas, and get new replicas.

A size has the form [COUNTx]CPUScpu,MEMORY[,DISK[,NETWORK]]. For a new host, append @LABELS.`

func (a *app) whatIfCommand() *cobra.Command {
	var add, hosts, remove []string
	var failAny string
	var replicas int
	var allowed ft.AllowedHosts
	c := &cobra.Command{
		Use:   "whatif [--add SIZE] [--new-host SIZE@LABELS] [--remove HOST|LEVEL=NAME]",
		Short: "Show whether more guests would fit, or fewer hosts would suffice",
		Long:  whatIfLong,
		Example: `  ftctl whatif --add 20x4cpu,8GiB
  ftctl whatif --remove host-f
  ftctl whatif --new-host 2x64cpu,512GiB,4TiB,25Gbit@rack=r4,power=feed-B --add 100x2cpu,4GiB,40GiB`,
		Args:        noArgs,
		Annotations: map[string]string{supportsDump: "yes"},
	}
	f := c.Flags()
	f.SortFlags = false
	f.StringArrayVar(&add, "add", nil, "new guests: `SIZE`, such as 20x4cpu,8GiB; may be repeated")
	f.IntVar(&replicas, "replicas", 0, "`NUMBER` of replicas of each new guest, 1 to 3 (default: protect.replicas)")
	allowedHostsFlag(c, &allowed, "keep the new guests on the hosts that match one of these `SELECTORS`: host-a,licence=windows")
	f.StringArrayVar(&hosts, "new-host", nil, "new hosts: `SIZE`, such as 2x64cpu,512GiB@rack=r4; may be repeated")
	f.StringArrayVar(&remove, "remove", nil, "remove a `HOST` or a fault domain; may be repeated")
	f.StringVar(&failAny, "fail-any", "", "any one domain of this `LEVEL`, or of another label, may fail (default: all in policy.separation)")
	f.BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if not all guests fit, or N+1 is lost")
	a.setAction(c, func(ctx context.Context, _ []string) error {
		if err := checkReplicas(c, replicas, ft.MechanismMirror); err != nil {
			return err
		}
		o := planner.WhatIfOptions{Remove: remove, FailAny: failAny, AllowedHosts: allowed}
		for _, text := range add {
			n, size, err := parseSize(text)
			if err != nil {
				return usage(c, "--add: %v", err)
			}
			o.Add = append(o.Add, planner.NewPairs{Count: n, Demand: size})
		}
		for _, text := range hosts {
			size, place, _ := strings.Cut(text, "@")
			n, capacity, err := parseSize(size)
			if err != nil {
				return usage(c, "--new-host: %v", err)
			}
			labels, err := parseLabels(place)
			if err != nil {
				return usage(c, "--new-host: %v", err)
			}
			o.Hosts = append(o.Hosts, planner.NewHosts{Count: n, Capacity: capacity, Labels: labels})
		}
		s, err := a.currentSnapshot(ctx)
		if err != nil {
			return err
		}
		status, err := a.status(ctx)
		if err != nil {
			return err
		}
		// A selector may be meant for a new host.
		if selector := allowed.Unmatched(s.Hosts); selector != "" && len(o.Hosts) == 0 {
			return usage(c, "--allowed-hosts: %q matches no host", selector)
		}
		o.Replicas = cmp.Or(replicas, status.DefaultReplicas, 1)
		// Guests that were deliberately paused or shut off are inactive.
		for _, p := range status.Pairs {
			if p.Stopped.Rests() {
				o.Inactive = append(o.Inactive, p)
			}
		}
		v, err := planner.Suppose(s, o)
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		// Homeless lists the guests that would have no host after the removals.
		allFit := len(v.Homeless) == 0
		for _, g := range v.Added {
			allFit = allFit && g.Fit == g.Count
		}
		return a.printAnswer(v, !allFit || !v.NPlusOne, func(p *ui.Page) { p.WhatIf(&v) })
	})
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		// Users often write --host when they mean --new-host. A host name cannot contain a comma, so such a value must be a
		// size.
		if strings.Contains(a.target.Host, ",") {
			hosts = append(hosts, a.target.Host)
			a.target.Host = ""
			c.Flags().Lookup("host").Changed = false
		}
		return run(c, args)
	}
	return c
}

// parseSize parses a size such as "20x4cpu,8GiB,40GiB,200Mbit" into a count and the resources of each guest or host. The count,
// the disk and the network are optional.
func parseSize(text string) (count int, r ft.Resources, err error) {
	invalid := func() (int, ft.Resources, error) {
		return 0, r, fmt.Errorf("%q is not valid: use a value like 4cpu,8GiB or 20x4cpu,8GiB,40GiB,200Mbit", text)
	}
	count, size := 1, text
	if n, rest, many := strings.Cut(text, "x"); many {
		if count, err = strconv.Atoi(n); err != nil || count < 1 {
			return invalid()
		}
		size = rest
	}
	parts := strings.Split(size, ",")
	cpu, hasUnit := strings.CutSuffix(parts[0], "cpu")
	r.CPU, err = strconv.ParseInt(cpu, 10, 32)
	if !hasUnit || err != nil || r.CPU < 1 {
		return invalid()
	}
	if len(parts) < 2 || len(parts) > 4 {
		return invalid()
	}
	memory, err := config.ParseSize(parts[1])
	if err != nil {
		return 0, r, err
	}
	r.MemoryMiB = int64(memory)
	if len(parts) > 2 {
		disk, err := config.ParseSize(parts[2])
		if err != nil {
			return 0, r, err
		}
		r.DiskGiB = (int64(disk) + 1023) / 1024
	}
	if len(parts) > 3 {
		speed, err := config.ParseMbps(parts[3])
		if err != nil {
			return 0, r, err
		}
		r.NICMbps = int64(speed)
	}
	return count, r, nil
}

// parseLabels parses a list of labels such as "rack=r4,power=feed-B".
func parseLabels(text string) (l ft.Labels, err error) {
	for _, one := range strings.Split(text, ",") {
		if one == "" {
			continue
		}
		key, value, _ := strings.Cut(one, "=")
		if l, err = l.With(key, value); err != nil {
			return l, fmt.Errorf("%s: %w", key, err)
		}
	}
	return l, nil
}
