package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/text"
	"ftagent/internal/workflow"
)

// pairsMax is how many pairs status lists. If there are more, it lists only those that are not compliant.
const pairsMax = 50

// pairsAnswer is `ftctl pairs -o json`.
type pairsAnswer struct {
	Version int `json:"version"`
	// The level at which the halves of a pair must be separated, unless the pair sets a wider one
	// (policy.separation).
	Level ft.Level `json:"level"`
	// The requested pairs; all pairs if no place or status is given. Of `ftctl unprotect --all`: the guests that are
	// still protected.
	Pairs []ft.PairLine `json:"pairs"`
}

func (a *app) pairsCommand() *cobra.Command {
	var only []string
	var order sorting
	c := &cobra.Command{
		Use:   "pairs [PAIR|HOST|LEVEL=NAME]",
		Short: "List the pairs with their hosts and status",
		Long: `Shows every pair with its hosts and fault domains, its status and the reason:
  compliant      both halves run, in different fault domains, and break no rule
  non-compliant  both halves are in one fault domain ("ftctl rebalance" solves it), or a
                 rule is broken ("ftctl rebalance --repair-rules")
  unprotected    there is no secondary
  unknown        a half was not seen, or its host is dead or lacks a label
  conflict       two guests claim the same role; ftagent leaves the pair alone
With HOST or LEVEL=NAME it shows only pairs with a half there, with PAIR only that pair,
and with --status only those with that status. -o wide adds the libvirt domains, their
uuids and the mechanism.`,
		Example:     "  ftctl pairs\n  ftctl pairs rack=fd2 --status non-compliant\n  ftctl pairs -o wide\n  ftctl pairs -o json | jq '.pairs[] | select(.status != \"compliant\")'",
		Args:        maybeArg,
		Annotations: map[string]string{offline: "yes"},

		ValidArgsFunction: a.complete(drainTargets),
	}
	c.Flags().StringSliceVar(&only, "status", nil, "only pairs with this `STATUS`; separate several with commas")
	complete(c, "status", pairStatuses())
	order.add(c, pairKeys.names())
	return a.runs(c, func(ctx context.Context, args []string) error {
		for _, text := range only {
			if !slices.Contains(pairStatuses(), text) {
				return usage(c, "--status %q: want %s", text, strings.Join(pairStatuses(), ", "))
			}
		}
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		chosen, err := choose(s, args, only)
		if err != nil {
			return err
		}
		v := pairsAnswer{s.Version, s.Level, sorted(chosen, &order, pairKeys)}
		return a.print(v, func(p *page) {
			switch {
			case len(s.Pairs) == 0:
				p.linef(noPairs)
			case len(chosen) == 0:
				p.linef("none of %s has this status", phrase.Count(len(s.Pairs), "pair"))
			default:
				p.pairs(sorted(byPair(chosen), &order, pairKeys))
			}
		})
	})
}

func pairStatuses() []string {
	var out []string
	for s := ft.PairUnknown; s <= ft.PairConflict; s++ {
		out = append(out, s.String())
	}
	return out
}

// choose selects the pairs by name or by a place of a half, if one is given, and by status, if any is given.
func choose(s ft.Status, place, only []string) ([]ft.PairLine, error) {
	if len(place) == 0 && len(only) == 0 {
		return s.Pairs, nil
	}
	there := map[ft.HostID]bool{}
	if len(place) > 0 {
		in, err := hostsIn(s, place[0])
		name, ambiguous := pairNamed(s, place[0])
		named := slices.IndexFunc(s.Pairs, func(l ft.PairLine) bool { return l.Name == name })
		switch {
		case err != nil && ambiguous != nil:
			return nil, ambiguous
		case err != nil && named >= 0:
			s.Pairs, place = s.Pairs[named:named+1], nil
		case err != nil:
			f := exit.New(exit.Usage, "pairs: "+err.Error(), "")
			if pair := text.Nearest(place[0], workflow.PairNames(s)); pair != "" {
				f.Text = fmt.Sprintf("pairs: %q is not a host and no pair: did you mean %s?", place[0], pair)
			}
			return nil, f
		}
		for _, h := range in {
			there[h.Name] = true
		}
	}
	out := []ft.PairLine{}
	for _, l := range s.Pairs {
		here := len(place) == 0 || l.Primary != nil && there[l.Primary.Host] || l.Secondary != nil && there[l.Secondary.Host]
		if here && (len(only) == 0 || slices.Contains(only, l.Status.String())) {
			out = append(out, l)
		}
	}
	return out, nil
}

const noPairs = `no pairs: "ftctl pair set" makes one of two guests`

// pairsInShort lists all pairs of a small cluster. Of a large one it lists those that need attention.
func (p *page) pairsInShort(all []ft.PairLine) {
	if len(all) == 0 {
		p.linef(noPairs)
		return
	}
	if len(all) <= pairsMax {
		p.pairs(all)
		return
	}
	var bad []ft.PairLine
	for _, l := range all {
		if l.Status != ft.PairCompliant || l.Reason != "" || l.Exposed() {
			bad = append(bad, l)
		}
	}
	if len(bad) > badMax {
		p.causes(bad)
		p.linef("")
	}
	if len(bad) > 0 {
		p.worst(bad)
		p.linef("")
	}
	p.linef("%s compliant: \"ftctl pairs\" lists all %d", is(len(all)-len(bad), "pair"), len(all))
}

// is returns a number with its noun and verb: "1 pair is", "4 pairs are".
func is(n int, noun string) string { return phrase.CountOf(n, noun+" is", noun+"s are") }

func (p *page) pairs(all []ft.PairLine) {
	if p.wide {
		p.pairsWide(all)
		return
	}
	g := p.grid("PAIR", "PRIMARY", "SECONDARY", "STATUS", "WHY")
	for _, l := range all {
		g.row(l.Name, place(l.Primary), place(l.Secondary), p.paint(lineStyle(l), l.Status.String()), beside(l, l.Why()))
	}
	g.end()
}

// beside removes from a reason the names of hosts and fault domains that the table shows already: "both halves in rack
// fd1" becomes "same rack".
func beside(l ft.PairLine, why string) string {
	if l.Primary == nil || l.Secondary == nil {
		return why
	}
	a, b := string(l.Primary.Host), string(l.Secondary.Host)
	if m := sharedIn.FindStringSubmatch(why); m != nil && (m[3] == a || m[3] == string(l.Primary.FaultDomain)) {
		why = "same " + m[2] + why[len(m[0]):]
	}
	return strings.NewReplacer(
		a+", where its primary is,", "primary's host",
		b+", where its secondary is,", "secondary's host",
		a+", where both halves are,", "their host",
		a+" and "+b+", where its halves are,", "both hosts",
		"host "+a+" has no ", a+" has no ",
		"host "+b+" has no ", b+" has no ",
	).Replace(why)
}

func (p *page) pairsWide(all []ft.PairLine) {
	g := p.grid("PAIR", "MECHANISM", "PRIMARY", "DOMAIN", "UUID", "SECONDARY", "DOMAIN", "UUID", "STATUS", "WHY")
	for _, l := range all {
		pd, pu := identity(l.Primary)
		sd, su := identity(l.Secondary)
		g.row(l.Name, l.Mechanism.String(), place(l.Primary), pd, pu, place(l.Secondary), sd, su,
			p.paint(lineStyle(l), l.Status.String()), l.Why())
	}
	g.end()
}

// place returns where a half runs: "host-a (fd1)"; "-" if there is none, or none was seen.
func place(h *ft.HalfStatus) string {
	if h == nil {
		return "-"
	}
	return hostIn(h.Host, h.FaultDomain)
}

// hostIn returns a host with its fault domain.
func hostIn(h ft.HostID, d ft.Domain) string {
	if d == "" {
		return fmt.Sprintf("%s (no label)", h)
	}
	around := strings.TrimSuffix(strings.TrimSuffix(string(d), string(h)), "/") // at level host, the domain ends with the host
	if around == "" {
		return string(h)
	}
	return fmt.Sprintf("%s (%s)", h, around)
}

func identity(h *ft.HalfStatus) (domain, uuid string) {
	if h == nil {
		return "-", "-"
	}
	if h.UUID == "" {
		return h.Domain, "-"
	}
	return h.Domain, h.UUID
}

// lineStyle returns the color of a pair's status. A compliant pair has a reason only if the host of a half is not
// alive.
func lineStyle(l ft.PairLine) style {
	if l.Status == ft.PairCompliant && l.Reason != "" || l.Exposed() {
		return styleWarn
	}
	return statusStyle(l.Status)
}

func statusStyle(s ft.PairStatus) style {
	switch s {
	case ft.PairCompliant:
		return styleGood
	case ft.PairNonCompliant:
		return styleBad
	case ft.PairConflict:
		return styleLoud
	case ft.PairUnprotected, ft.PairUnknown:
	}
	return styleWarn
}
