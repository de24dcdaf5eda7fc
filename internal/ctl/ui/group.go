package ui

import (
	"fmt"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// Groups prints the table of all groups.
func (p *Page) Groups(all []overview.GroupStatus) {
	if len(all) == 0 {
		p.Linef(`no groups: "ftctl group set" creates one`)
		return
	}
	g := p.grid("GROUP", "KEEP", "MEMBERS", "STATUS", "WHY")
	for _, l := range phrase.ByName(all, func(group *overview.GroupStatus) string { return group.Name }) {
		var members []string
		for _, m := range l.Members {
			members = append(members, m.Domain)
		}
		g.row(l.Name, fmt.Sprintf("%d of %d", l.Keep, len(l.Members)), strings.Join(phrase.InOrder(members), ", "), p.paint(statusStyle(l.Status), l.Status.String()), l.Reason)
	}
	g.print()
}

// Group prints a group with its members, and how many members would remain after the loss of each fault domain.
func (p *Page) Group(group *overview.GroupStatus) {
	by := ""
	if len(group.SeparateBy) > 0 {
		by = "   SEPARATE BY " + strings.Join(group.SeparateBy, "+")
	}
	p.Parf(4, "GROUP %s   KEEP %d of %d   RUN %d%s   %s", group.Name, group.Keep, len(group.Members), group.Running, by, p.paint(statusStyle(group.Status), strings.ToUpper(group.Status.String())))
	if group.Reason != "" {
		p.Parf(4, "    %s", group.Reason)
	}
	p.Linef("")
	g := p.grid("MEMBER", "HOST", "FAULT DOMAIN", "NOTE")
	for _, m := range phrase.ByName(group.Members, func(m *overview.GroupMemberStatus) string { return m.Domain }) {
		var notes []string
		if m.Why != "" {
			notes = append(notes, m.Why)
		}
		if m.Pinned {
			notes = append(notes, "pinned")
		}
		if m.Pair != "" {
			notes = append(notes, "protected as "+m.Pair)
		}
		g.row(m.Domain, string(m.Host), string(m.FaultDomain), strings.Join(notes, ", "))
	}
	g.print()
	p.Linef("")
	t := p.grid("LOSS OF", "TAKES", "LEAVES")
	t.alignRight("TAKES", "LEAVES")
	for _, x := range phrase.ByName(group.Losses, func(x *overview.GroupLoss) string { return x.Domain }) {
		t.row(x.Domain, strconv.Itoa(x.Takes), p.paint(styleIfAny(styleBad, max(0, group.Keep-x.Leaves)), strconv.Itoa(x.Leaves)))
	}
	t.print()
}

// BadGroups returns the groups that have a problem.
func BadGroups(all []overview.GroupStatus) (out []overview.GroupStatus) {
	for i := range all {
		if all[i].Status != ft.PairCompliant || all[i].Reason != "" {
			out = append(out, all[i])
		}
	}
	return out
}

// groupsOverview lists all groups in a small cluster, and only the groups that need attention in a large one.
func (p *Page) groupsOverview(all []overview.GroupStatus) {
	if len(all) <= pairsMax {
		p.Groups(all)
		return
	}
	bad := BadGroups(all)
	if len(bad) > 0 {
		p.Groups(bad)
	}
	p.Linef("%s are compliant: ftctl group list", phrase.CountOf(len(all)-len(bad), "group", "groups"))
}

// groupOutcomes prints each group's status before and after a plan, with the problems that remain.
func (p *Page) groupOutcomes(all []ft.GroupOutcome) {
	if len(all) == 0 {
		return
	}
	p.Linef("\n%s", p.paint(styleHead, "GROUPS"))
	for _, g := range phrase.ByName(all, func(g *ft.GroupOutcome) string { return g.Name }) {
		p.Parf(4, "%s: %v → %s", g.Name, g.Before, p.paint(statusStyle(g.After), g.After.String()))
		if g.Reason != "" {
			p.Parf(8, "    %s", g.Reason)
		}
		if g.Remedy != "" {
			p.Parf(8, "    remedy: %s", g.Remedy)
		}
		for _, m := range g.Staying {
			p.Parf(8, "    %s stays on %s: %s", m.Domain, m.Host, m.Reason)
		}
	}
}
