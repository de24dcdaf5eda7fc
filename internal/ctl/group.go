package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
)

func (a *app) groupCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "group",
		Short: "Spread a group of guests so that a majority survives any failure",
		Long: `Manages groups of guests that need a majority to work, such as three etcd members, or three
PostgreSQL servers with Patroni. After the loss of any one fault domain, a majority of the group (or
the number given with --keep) must still be running. If the placement does not guarantee that, "ftctl
rebalance" live-migrates members, one at a time. A group is recorded in its guests' libvirt metadata.`,
		Example: `  ftctl group set db --member pg-1 --member pg-2 --member pg-3
  ftctl group list
  ftctl group show db
  ftctl group unset db`,
	})
	c.AddCommand(a.groupSetCommand(), a.groupListCommand(), a.groupShowCommand(), a.groupUnsetCommand())
	return c
}

func (a *app) groupSetCommand() *cobra.Command {
	set := ft.GroupSet{}
	c := &cobra.Command{
		Use:   "set NAME --member GUEST --member GUEST...",
		Short: "Create or change a group",
		Long: `Creates a group, or replaces the group with this name. To change a group, name all of its members
again. No guest is moved, started or stopped. A member may also belong to a pair.`,
		Example: `  ftctl group set db --member pg-1 --member pg-2 --member pg-3
  ftctl group set web --member web-1 --member web-2 --member web-3 --keep 1
  ftctl group set db --member pg-1 --member pg-2 --member pg-3 --separate-by rack,power
  ftctl group set db --member host-a/pg --member host-b/pg --member host-c/pg --pinned host-a/pg`,
		Args: oneArg("NAME"),
	}
	f := c.Flags()
	f.SortFlags = false
	f.StringArrayVar(&set.Members, "member", nil, "a `GUEST` of the group, by its name in libvirt, or HOST/GUEST if two have the same name; may be repeated")
	f.IntVar(&set.Keep, "keep", 0, "`N` members must survive the loss of any one fault domain (default: the majority, or one of two)")
	separateByFlag(c, &set.SeparateBy, "`LABELS` that define the group's fault domains, instead of policy.separation: host, or rack,power")
	f.StringArrayVar(&set.Pinned, "pinned", nil, "never move this `GUEST`; may be repeated")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		set.Name = args[0]
		if err := ft.CheckName(set.Name); err != nil {
			return usage(c, "group: %v", err)
		}
		if len(set.Members) == 0 {
			return usage(c, "--member is missing: give it once for each guest of the group")
		}
		for i, m := range set.Members {
			if slices.Contains(set.Members[:i], m) {
				return usage(c, "--member: %s is named twice", m)
			}
		}
		for _, m := range set.Pinned {
			if !slices.Contains(set.Members, m) {
				return usage(c, "--pinned %s: this guest was not given with --member", m)
			}
		}
		keep := set.Keep
		if !f.Changed("keep") {
			keep = ft.DefaultKeep(len(set.Members))
		}
		if err := ft.CheckKeep(keep, len(set.Members)); err != nil {
			return usage(c, "%v", err)
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		rule := fmt.Sprintf("%d of %s must survive the loss of any one fault domain", keep, strings.Join(set.Members, ", "))
		return a.sendChange(ctx, func(ctx context.Context) error { return cl.SetGroup(ctx, set) }, set,
			fmt.Sprintf("group %s is set: %s", set.Name, rule), fmt.Sprintf("group %s would be set: %s", set.Name, rule))
	})
}

func (a *app) groupUnsetCommand() *cobra.Command {
	return a.setClusterAction(a.changeFlags(&cobra.Command{
		Use:   "unset NAME",
		Short: "Remove a group; its guests keep running",
		Long: `Removes the group from its members' metadata. The guests keep running, and a guest that belongs to a
pair stays in that pair.`,
		Example:           "  ftctl group unset db",
		Args:              oneArg("NAME"),
		ValidArgsFunction: a.completeArgs(groupNames),
	}), func(ctx context.Context, cl Cluster, args []string) error {
		group := args[0]
		return a.sendChange(ctx, func(ctx context.Context) error { return cl.UnsetGroup(ctx, group) }, unsetAnswer{group},
			"group "+group+" was removed; its guests keep running", "group "+group+" would be removed; its guests would keep running")
	})
}

func groupNames(ctx context.Context, c Cluster) (all []string, err error) {
	s, err := c.Status(ctx)
	for i := range s.Groups {
		all = append(all, s.Groups[i].Name)
	}
	return all, err
}

// groupsAnswer is `ftctl group list -o json`.
type groupsAnswer struct {
	Version int                    `json:"version"`
	Groups  []overview.GroupStatus `json:"groups"` // the groups, sorted by name
}

func (a *app) groupListCommand() *cobra.Command {
	return a.setAction(&cobra.Command{
		Use:   "list",
		Short: "List the groups with their status",
		Long: `Shows every group with the number of members that must survive, and its status:
  compliant      enough members survive the loss of any one fault domain
  non-compliant  one fault domain has too many members; "ftctl rebalance" fixes this
  unprotected    too few members are running
  unknown        the host of a member is missing a label`,
		Example:     "  ftctl group list\n  ftctl group list -o json | jq '.groups[] | select(.status != \"compliant\")'",
		Args:        noArgs,
		Annotations: map[string]string{supportsDump: "yes"},
	}, func(ctx context.Context, _ []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		return a.Print(groupsAnswer{1, append([]overview.GroupStatus{}, s.Groups...)}, func(p *ui.Page) { p.Groups(s.Groups) })
	})
}

func (a *app) groupShowCommand() *cobra.Command {
	return a.setAction(&cobra.Command{
		Use:   "show NAME",
		Short: "Show the members of a group, and how many survive each failure",
		Long: `Shows the members of a group, with their hosts and fault domains. For each fault domain, it shows how
many members its loss would stop, and how many would keep running.`,
		Example:     "  ftctl group show db",
		Args:        oneArg("NAME"),
		Annotations: map[string]string{supportsDump: "yes"},

		ValidArgsFunction: a.completeArgs(groupNames),
	}, func(ctx context.Context, args []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		var names []string
		for i := range s.Groups {
			g := &s.Groups[i]
			if g.Name == args[0] {
				return a.Print(g, func(p *ui.Page) { p.Group(g) })
			}
			names = append(names, g.Name)
		}
		return exit.New(exit.Usage, fmt.Sprintf("no group %q", args[0]), text.Suggest(args[0], names, "ftctl group list shows them"))
	})
}
