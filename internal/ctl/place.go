package ctl

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"ftagent/internal/config"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/planner"
)

// placeFlags holds the flags of "ftctl place", which describe the new guest.
type placeFlags struct {
	cpu, copies       int64
	memory, disk, nic string
	separation, group string
	separateBy        ft.SeparateBy
	replicas          int
	allowed           ft.AllowedHosts
	hugePages, colo   bool
}

// othersShown is the number of next-best placements that are listed.
const othersShown = 3

const placeLong = `Finds the best two hosts for a new guest and its replica, and lists the next-best alternatives. The
hosts are in different fault domains, have enough free capacity, and leave the load most even. The
command does not reserve or start anything. If policy.reserve is "one-failure", it assumes a mirrored
guest, whose replica shares the reserve of its host with the replicas from other fault domains.

With --group, it places new members of a group instead, each on a single host. It places them so that
as many members as the group must keep survive the loss of any one fault domain.

With --copies N, it places N such guests one after another, and reports how many fit. With
--exit-code, the exit code is 3 if not all of them fit.`

func (a *app) placeCommand() *cobra.Command {
	var f placeFlags
	c := &cobra.Command{
		Use:         "place --cpu N --memory SIZE",
		Short:       "Find the best hosts for a new guest and its replica",
		Long:        placeLong,
		Example:     "  ftctl place --cpu 4 --memory 8GiB\n  ftctl place --cpu 4 --memory 8GiB --disk 40GiB --nic 200Mbit --separation rack\n  ftctl place --cpu 2 --memory 4GiB --copies 20\n  ftctl place --cpu 2 --memory 4GiB --group db --copies 3",
		Args:        noArgs,
		Annotations: map[string]string{supportsDump: "yes"},
	}
	fl := c.Flags()
	fl.SortFlags = false
	fl.Int64Var(&f.cpu, "cpu", 0, "`N` virtual CPUs for the guest")
	fl.StringVar(&f.memory, "memory", "", "`SIZE` of the memory of the guest, such as 8GiB")
	fl.BoolVar(&f.hugePages, "huge-pages", false, "the memory is in huge pages")
	fl.StringVar(&f.disk, "disk", "", "`SIZE` of the disks of the guest, such as 40GiB (default: none)")
	fl.StringVar(&f.nic, "nic", "", "network `SPEED` of the guest, such as 200Mbit (default: none)")
	fl.StringVar(&f.separation, "separation", "", "`LEVEL` at which guest and replica differ, if wider than the policy's")
	fl.BoolVar(&f.colo, "colo", false, "a COLO pair, whose secondary needs twice the memory")
	fl.IntVar(&f.replicas, "replicas", 0, "a mirrored guest with this `NUMBER` of replicas, 1 to 3 (default: protect.replicas)")
	fl.Int64Var(&f.copies, "copies", 1, "place `N` such guests, or members")
	fl.StringVar(&f.group, "group", "", "place new members of the group with this `NAME`, or all members of a new group")
	fl.BoolVar(&a.useExitCode, "exit-code", false, "exit with 3 if not all guests fit")
	separateByFlag(c, &f.separateBy, "`LABELS` in which guest and replica differ, instead of policy.separation: host, or rack,power")
	allowedHostsFlag(c, &f.allowed, "use only the hosts that match one of these `SELECTORS`: host-a,licence=windows")
	completeFlag(c, "separation", levelNames())
	return a.setAction(c, func(ctx context.Context, _ []string) error {
		demand, o, err := f.parse(c)
		if err != nil {
			return err
		}
		s, err := a.currentSnapshot(ctx)
		if err != nil {
			return err
		}
		if o.Replicas == 0 && !o.COLO && o.Group == "" {
			status, err := a.status(ctx)
			if err != nil {
				return err
			}
			o.Replicas = status.DefaultReplicas
		}
		if selector := f.allowed.Unmatched(s.Hosts); selector != "" {
			return usage(c, "--allowed-hosts: %q matches no host", selector)
		}
		v, err := planner.Place(s, demand, o)
		if errors.As(err, new(*ft.Fault)) {
			return err
		}
		if err != nil {
			return exit.New(exit.Usage, err.Error(), "")
		}
		hasGroupPlaces := v.Group != nil && len(v.Group.Places) > 0
		doesNotFit := len(v.Places) < v.Copies && !hasGroupPlaces
		return a.printAnswer(v, doesNotFit, func(p *ui.Page) { p.Placement(&v) })
	})
}

// parse validates the flags, and returns the resources that the guest needs and the options for the planner.
func (f *placeFlags) parse(c *cobra.Command) (ft.Resources, planner.PlaceOptions, error) {
	r := ft.Resources{CPU: f.cpu}
	o := planner.PlaceOptions{Copies: int(f.copies), Others: othersShown, COLO: f.colo, Group: f.group, Replicas: f.replicas}
	switch {
	case f.cpu <= 0:
		return r, o, usage(c, "--cpu %d: want 1 or more", f.cpu)
	case f.memory == "":
		return r, o, usage(c, "--memory is missing, such as --memory 8GiB")
	case f.group != "" && (f.colo || f.separation != ""):
		return r, o, usage(c, "--group cannot be combined with --colo or --separation: for a new group, use --separate-by")
	case f.copies < 1:
		return r, o, usage(c, "--copies %d: want 1 or more", f.copies)
	}
	if err := checkReplicas(c, f.replicas, ft.MechanismMirror); err != nil {
		return r, o, err
	}
	size, err := config.ParseSize(f.memory)
	if err != nil {
		return r, o, usage(c, "--memory: %v", err)
	}
	r.MemoryMiB = int64(size)
	if f.hugePages {
		r.HugeMiB = r.MemoryMiB
	}
	if f.disk != "" {
		if size, err = config.ParseSize(f.disk); err != nil {
			return r, o, usage(c, "--disk: %v", err)
		}
		r.DiskGiB = (int64(size) + 1023) / 1024
	}
	if f.nic != "" {
		speed, err := config.ParseMbps(f.nic)
		if err != nil {
			return r, o, usage(c, "--nic: %v", err)
		}
		r.NICMbps = int64(speed)
	}
	if err := checkOneSeparation(c, f.separateBy); err != nil {
		return r, o, err
	}
	o.SeparateBy = f.separateBy
	o.AllowedHosts = f.allowed
	if c.Flags().Changed("separation") {
		if o.Separation, err = ft.ParseLevel(f.separation); err != nil {
			return r, o, usage(c, "--separation: %v", err)
		}
	}
	return r, o, nil
}
