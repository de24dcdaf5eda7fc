package ctl

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/text"
)

func (a *app) groupCommand() *cobra.Command {
	c := a.group(&cobra.Command{
		Use:   "group",
		Short: "Keep a majority of a group of guests running, such as of three databases",
		Long: `For guests that need a majority, such as three etcd members or three PostgreSQL servers
with Patroni. The loss of any one fault domain must leave a majority of the group
running, or the number in --keep. If it would not, "ftctl rebalance" live-migrates
members, one at a time. The group is recorded in the guests' libvirt metadata.`,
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
		Long: `Creates a group, or replaces the one with this name, so name all members again. No guest
is moved, started or stopped. A member may also belong to a pair.`,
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
	separateByFlag(c, &set.SeparateBy, "`LABELS` whose fault domains count, in place of policy.separation: host, or rack,power")
	f.StringArrayVar(&set.Pinned, "pinned", nil, "never move this `GUEST`; may be repeated")
	return a.runs(c, func(ctx context.Context, args []string) error {
		set.Name = args[0]
		if err := ft.CheckName(set.Name); err != nil {
			return usage(c, "group: %v", err)
		}
		if len(set.Members) == 0 {
			return usage(c, "--member: missing: name each guest of the group with one")
		}
		for i, m := range set.Members {
			if slices.Contains(set.Members[:i], m) {
				return usage(c, "--member: %s is named twice", m)
			}
		}
		for _, m := range set.Pinned {
			if !slices.Contains(set.Members, m) {
				return usage(c, "--pinned %s: it is not a --member", m)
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
		if err := cl.SetGroup(ctx, set); err != nil {
			return err
		}
		return a.print(set, func(p *page) {
			p.linef("group %s is set: %d of %s must survive the loss of any one fault domain", set.Name, keep, strings.Join(set.Members, ", "))
		})
	})
}

func (a *app) groupUnsetCommand() *cobra.Command {
	return a.online(&cobra.Command{
		Use:   "unset NAME",
		Short: "Remove a group; its guests keep running",
		Long: `Removes the group from its members' metadata. The guests keep running, and those that
belong to a pair stay in it.`,
		Example:           "  ftctl group unset db",
		Args:              oneArg("NAME"),
		ValidArgsFunction: a.complete(groupNames),
	}, func(ctx context.Context, cl Cluster, args []string) error {
		if err := cl.UnsetGroup(ctx, args[0]); err != nil {
			return err
		}
		v := struct {
			Unset string `json:"unset"`
		}{args[0]}
		return a.Result(v, fmt.Sprintf("group %s is removed; its guests keep running", args[0]))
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
	Version int            `json:"version"`
	Groups  []ft.GroupLine `json:"groups"` // the groups, sorted by name
}

const noGroups = `no groups: "ftctl group set" creates one`

func (a *app) groupListCommand() *cobra.Command {
	return a.runs(&cobra.Command{
		Use:   "list",
		Short: "List the groups with their status",
		Long: `Shows every group with the number of members that must survive, and its status:
  compliant      enough members survive the loss of any one fault domain
  non-compliant  one fault domain has too many members; "ftctl rebalance" solves it
  unprotected    too few members are running
  unknown        the host of a member lacks a label`,
		Example:     "  ftctl group list\n  ftctl group list -o json | jq '.groups[] | select(.status != \"compliant\")'",
		Args:        noArgs,
		Annotations: map[string]string{offline: "yes"},
	}, func(ctx context.Context, _ []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		return a.print(groupsAnswer{1, append([]ft.GroupLine{}, s.Groups...)}, func(p *page) {
			if len(s.Groups) == 0 {
				p.linef(noGroups)
				return
			}
			p.groups(s.Groups)
		})
	})
}

func (a *app) groupShowCommand() *cobra.Command {
	return a.runs(&cobra.Command{
		Use:   "show NAME",
		Short: "Show the members of a group, and how many survive each loss",
		Long: `Shows the members with their hosts and fault domains, and how many members the loss of
each fault domain would stop and leave.`,
		Example:     "  ftctl group show db",
		Args:        oneArg("NAME"),
		Annotations: map[string]string{offline: "yes"},

		ValidArgsFunction: a.complete(groupNames),
	}, func(ctx context.Context, args []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		var names []string
		for i := range s.Groups {
			g := &s.Groups[i]
			if g.Name == args[0] {
				return a.print(g, func(p *page) { p.group(g) })
			}
			names = append(names, g.Name)
		}
		return exit.New(exit.Usage, fmt.Sprintf("no group %q", args[0]), text.Suggest(args[0], names, "ftctl group list shows them"))
	})
}

// groups prints the table of all groups.
func (p *page) groups(all []ft.GroupLine) {
	g := p.grid("GROUP", "KEEP", "MEMBERS", "STATUS", "WHY")
	for _, l := range phrase.ByName(all, func(l *ft.GroupLine) string { return l.Name }) {
		var at []string
		for _, m := range l.Members {
			at = append(at, m.Domain)
		}
		g.row(l.Name, fmt.Sprintf("%d of %d", l.Keep, len(l.Members)), strings.Join(phrase.InOrder(at), ", "), p.paint(statusStyle(l.Status), l.Status.String()), l.Reason)
	}
	g.end()
}

func (p *page) group(l *ft.GroupLine) {
	by := ""
	if len(l.SeparateBy) > 0 {
		by = "   SEPARATE BY " + strings.Join(l.SeparateBy, "+")
	}
	p.parf(4, "GROUP %s   KEEP %d of %d   RUN %d%s   %s", l.Name, l.Keep, len(l.Members), l.Running, by, p.paint(statusStyle(l.Status), strings.ToUpper(l.Status.String())))
	if l.Reason != "" {
		p.parf(4, "    %s", l.Reason)
	}
	p.linef("")
	g := p.grid("MEMBER", "HOST", "FAULT DOMAIN", "NOTE")
	for _, m := range phrase.ByName(l.Members, func(m *ft.GroupMemberLine) string { return m.Domain }) {
		var notes []string
		if m.Why != "" {
			notes = append(notes, m.Why)
		}
		if m.Pinned {
			notes = append(notes, "pinned")
		}
		if m.Pair != "" {
			notes = append(notes, "half of pair "+m.Pair)
		}
		g.row(m.Domain, string(m.Host), string(m.FaultDomain), strings.Join(notes, ", "))
	}
	g.end()
	p.linef("")
	t := p.grid("LOSS OF", "TAKES", "LEAVES")
	t.rights("TAKES", "LEAVES")
	for _, x := range phrase.ByName(l.Losses, func(x *ft.GroupLoss) string { return x.Domain }) {
		t.row(x.Domain, strconv.Itoa(x.Takes), p.paint(some(styleBad, max(0, l.Keep-x.Leaves)), strconv.Itoa(x.Leaves)))
	}
	t.end()
}

// badGroups returns the groups that have a problem.
func badGroups(all []ft.GroupLine) (out []ft.GroupLine) {
	for i := range all {
		if all[i].Status != ft.PairCompliant || all[i].Reason != "" {
			out = append(out, all[i])
		}
	}
	return out
}

// groupsInShort lists all groups of a small cluster. Of a large one it lists those that need attention.
func (p *page) groupsInShort(all []ft.GroupLine) {
	if len(all) <= pairsMax {
		p.groups(all)
		return
	}
	bad := badGroups(all)
	if len(bad) > 0 {
		p.groups(bad)
	}
	p.linef("%s are compliant: ftctl group list", phrase.CountOf(len(all)-len(bad), "group", "groups"))
}

// groupOutcomes prints what a plan does for groups, and what remains.
func (p *page) groupOutcomes(all []ft.GroupOutcome) {
	if len(all) == 0 {
		return
	}
	p.linef("\n%s", p.paint(styleHead, "GROUPS"))
	for _, g := range phrase.ByName(all, func(g *ft.GroupOutcome) string { return g.Name }) {
		p.parf(4, "%s: %v → %s", g.Name, g.Before, p.paint(statusStyle(g.After), g.After.String()))
		if g.Reason != "" {
			p.parf(8, "    %s", g.Reason)
		}
		if g.Remedy != "" {
			p.parf(8, "    remedy: %s", g.Remedy)
		}
		for _, m := range g.Staying {
			p.parf(8, "    %s stays on %s: %s", m.Domain, m.Host, m.Reason)
		}
	}
}
