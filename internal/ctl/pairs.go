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
	"ftagent/internal/ft/phrase"
	"ftagent/internal/operation"
)

// pairsAnswer is `ftctl pairs -o json`.
type pairsAnswer struct {
	Version int `json:"version"`
	// The level at which a pair's primary and secondary must be separated (policy.separation), unless the pair sets a wider
	// one.
	Level ft.Level `json:"level"`
	// The requested pairs, or all pairs if no place or status is given. For `ftctl unprotect --all`, the guests that are still
	// protected.
	Pairs []overview.PairStatus `json:"pairs"`
}

func (a *app) pairsCommand() *cobra.Command {
	var only []string
	var order sortFlag
	c := &cobra.Command{
		Use:   "pairs [GUEST|HOST|LEVEL=NAME]",
		Short: "List the pairs with their hosts and status",
		Long: `Shows every pair with its hosts, their fault domains, its status and the reason for that status. A
pair consists of a primary and a secondary. For a mirrored guest, these are the guest and its replica.

The status is one of:
  compliant      Both instances run, are in different fault domains, and break no rule.
  non-compliant  Both instances are in one fault domain ("ftctl rebalance" fixes this), or a rule is
                 broken ("ftctl rebalance --repair-rules" fixes this).
  unprotected    There is no secondary.
  unknown        An instance was not seen, or its host is dead or is missing a label.
  conflict       Two guests claim the same role. ftagent does not touch the pair.

With HOST or LEVEL=NAME, the command shows only the pairs that have an instance there. With GUEST, it
shows only that guest's pair. --status selects pairs by status. -o wide adds the libvirt domains,
their UUIDs and the mechanism.`,
		Example:     "  ftctl pairs\n  ftctl pairs rack=fd2 --status non-compliant\n  ftctl pairs -o wide\n  ftctl pairs -o json | jq '.pairs[] | select(.status != \"compliant\")'",
		Args:        maybeArg,
		Annotations: map[string]string{supportsDump: "yes"},

		ValidArgsFunction: a.completeArgs(pairsAndDrainTargets),
	}
	c.Flags().StringSliceVar(&only, "status", nil, "only pairs with this `STATUS`; separate several with commas")
	completeFlag(c, "status", ui.PairStatuses())
	order.add(c, pairKeys.names())
	return a.setAction(c, func(ctx context.Context, args []string) error {
		for _, text := range only {
			if !slices.Contains(ui.PairStatuses(), text) {
				return usage(c, "--status %q: want %s", text, strings.Join(ui.PairStatuses(), ", "))
			}
		}
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		chosen, err := choosePairs(s, args, only)
		if err != nil {
			return err
		}
		v := pairsAnswer{s.Version, s.Level, sorted(chosen, &order, pairKeys)}
		return a.Print(v, func(p *ui.Page) {
			if len(chosen) == 0 && len(s.Pairs) > 0 {
				p.Linef("none of %s has this status", phrase.Count(len(s.Pairs), "pair"))
			} else {
				p.Pairs(sorted(ui.SortedPairs(chosen), &order, pairKeys))
			}
		})
	})
}

// choosePairs returns the pairs that match place and have one of the given statuses. place holds at most one name, of a guest,
// a host or a fault domain. An empty list does not restrict the selection.
func choosePairs(s overview.Status, place, statuses []string) ([]overview.PairStatus, error) {
	if len(place) == 0 && len(statuses) == 0 {
		return s.Pairs, nil
	}
	isSelected := map[ft.HostID]bool{}
	if len(place) > 0 {
		in, err := hostsIn(s, place[0])
		if err != nil && strings.Contains(place[0], "=") {
			return nil, exit.New(exit.Usage, "pairs: "+err.Error(), "")
		}
		if err != nil {
			return choosePairOfGuest(s, place[0], statuses)
		}
		for _, h := range in {
			isSelected[h.Name] = true
		}
	}
	out := []overview.PairStatus{}
	for _, p := range s.Pairs {
		hasPrimaryThere := p.Primary != nil && isSelected[p.Primary.Host]
		hasSecondaryThere := slices.ContainsFunc(p.Secondaries, func(h overview.InstanceStatus) bool { return isSelected[h.Host] })
		matchesPlace := len(place) == 0 || hasPrimaryThere || hasSecondaryThere
		if matchesPlace && (len(statuses) == 0 || slices.Contains(statuses, p.Status.String())) {
			out = append(out, p)
		}
	}
	return out, nil
}

// choosePairOfGuest returns the pair of the named guest, if it has one of the given statuses. choosePairs calls it for a name
// that is not a host's.
func choosePairOfGuest(s overview.Status, name string, statuses []string) ([]overview.PairStatus, error) {
	p, err := operation.LookupPair(s, name)
	if ft.CauseOf(err) == ft.CauseNoPair {
		known := append(operation.GuestNames(s), operation.PairNames(s)...)
		for i := range s.Hosts {
			known = append(known, string(s.Hosts[i].Name))
		}
		err = exit.New(exit.Usage, fmt.Sprintf("pairs: no guest, pair or host is named %q", name), text.Suggest(name, known, "ftctl pairs lists them"))
	}
	if err != nil {
		return nil, err
	}
	s.Pairs = []overview.PairStatus{*p}
	return choosePairs(s, nil, statuses)
}
