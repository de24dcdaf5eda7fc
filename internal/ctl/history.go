package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

func (a *app) historyCommand() *cobra.Command {
	return a.setClusterAction(&cobra.Command{
		Use:   "history [GUEST]",
		Short: "Show how well guests were protected over time",
		Long: `Shows how many guests were protected over time, how long each guest was down, unprotected,
non-compliant, unknown or stopped on purpose (worst first), and the past plans. With GUEST, it shows
only that guest and its events. To see each outage, or the guests without protection, use ftctl report.`,
		Example:           "  ftctl history\n  ftctl history vm-1\n  ftctl history -o json | jq '.pairs[0]'",
		Args:              maybeArg,
		ValidArgsFunction: a.completeArgs(pairNames),
	}, func(ctx context.Context, c Cluster, args []string) error {
		h, err := c.History(ctx)
		if err != nil {
			return err
		}
		answer := ui.HistoryOf(h)
		s, _ := c.Status(ctx) // The history can be shown without the status.
		answer.Unsettled = s.Unsettled
		ended := leftPairs(&h, &s)
		answer.Pairs = slices.DeleteFunc(answer.Pairs, func(x ft.PairExposure) bool { return ended[x.Pair] })
		a.cacheNames(&s)
		if len(args) == 0 {
			return a.Print(answer, func(p *ui.Page) { p.History(answer) })
		}
		pair := args[0] // The history may include a pair that no longer exists, so the name need not be in the status.
		if p, err := operation.Lookup(s, pair); p != nil {
			pair = p.Name
		} else if err != nil && ft.CauseOf(err) != ft.CauseNoPair {
			return err
		} else {
			pair = formerPair(&h, &s, pair)
		}
		if err := restrictToPair(ctx, c, &answer, pair); err != nil {
			return err
		}
		return a.Print(answer, func(p *ui.Page) { p.PairHistory(answer) })
	})
}

// leftPairs returns the pairs that their guests have left. The history keeps such a pair for a few seconds, with its last status.
func leftPairs(h *wire.History, s *overview.Status) map[string]bool {
	ended := map[string]bool{}
	for i := range s.Guests {
		ended[h.PairOf(&s.Guests[i])] = true
	}
	for i := range s.Guests { // Another guest may have been given the name.
		delete(ended, s.Guests[i].Pair)
	}
	return ended
}

// formerPair returns the name of the pair that a guest without protection, or a deleted one, has had.
func formerPair(h *wire.History, s *overview.Status, guest string) string {
	for _, g := range summary.Find(s, guest) {
		if pair := h.PairOf(g); pair != "" {
			return pair
		}
	}
	return cmp.Or(ft.PairName(guest), guest)
}

// restrictToPair reduces a history to the entries about one pair, and adds that pair's events.
func restrictToPair(ctx context.Context, c Cluster, answer *ui.HistoryAnswer, pair string) error {
	names := make([]string, len(answer.Pairs))
	for i := range answer.Pairs {
		names[i] = answer.Pairs[i].Pair
	}
	answer.Pairs = slices.DeleteFunc(answer.Pairs, func(x ft.PairExposure) bool { return x.Pair != pair })
	answer.Samples = []ft.Sample{}
	answer.Runs = []ft.RunSummary{}
	answer.Groups, answer.Trend = nil, nil
	for e, err := range c.Events(ctx, wire.EventFilter{Kinds: []ft.EventKind{ft.EventPair, ft.EventMove, ft.EventFailover, ft.EventOperator}}) {
		if err != nil {
			return err
		}
		if e.Pair == pair {
			answer.Events = append(answer.Events, e)
		}
	}
	if len(answer.Pairs)+len(answer.Events) == 0 {
		return exit.New(exit.Usage, fmt.Sprintf("there is no history for the guest %q", pair), text.Suggest(pair, names, "ftctl guests lists them"))
	}
	return nil
}
