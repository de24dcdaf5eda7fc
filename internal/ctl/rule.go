package ctl

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/protect"
)

const ruleLong = `A standing rule mirrors every guest whose name matches a pattern, including guests that are created
later. The rules are stored in the cluster. A rule never restarts or moves a guest, and does not
change a guest that is already protected. Rules are not applied during "ftctl pause".

Rules skip the guests in protect.ignore, members of pairs and groups, transient guests, and guests
that have not been seen running, such as templates. "ftctl unprotect" exempts a guest from all rules.
A guest that matches a rule but cannot be protected causes a warning.`

func (a *app) ruleCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "rule",
		Short: "Protect new guests automatically, by name",
		Long:  ruleLong,
		Example: `  ftctl rule set --all --dry-run
  ftctl rule set 'db-*' --replicas 2 --priority 10
  ftctl rule list
  ftctl rule remove 'db-*'`,
	})
	c.AddCommand(a.ruleSetCommand(), a.ruleListCommand(), a.ruleRemoveCommand())
	return c
}

// patternArgument adds --all to a command. The returned function yields the pattern from the arguments, or the pattern for all
// guests.
func patternArgument(c *cobra.Command) func(args []string) (string, error) {
	all := c.Flags().Bool("all", false, "the rule for all guests, whose pattern is '*'")
	return func(args []string) (string, error) {
		switch {
		case *all && len(args) == 0:
			return ft.AllGuests, nil
		case !*all && len(args) == 1:
			return args[0], nil
		}
		return "", usage(c, "give either --all or one PATTERN, in quotes so that the shell does not expand it")
	}
}

func (a *app) ruleSetCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "set PATTERN|--all",
		Short: "Create or replace a rule",
		Long: `Creates a standing rule. The command first lists the guests that the rule would mirror now, and asks
for confirmation. PATTERN can contain *, ? and [a-z], as in a shell.

An existing rule with the same pattern is replaced, so give all of its settings again. If several
rules match a guest, the rule whose pattern has the most literal characters applies.`,
		Example: `  ftctl rule set --all --dry-run
  ftctl rule set 'db-*' --replicas 2 --priority 10
  ftctl rule set 'win-*' --allowed-hosts licence=windows
  ftctl rule set 'ci-*' --delay 2h --no-clients`,
		Args: cobra.ArbitraryArgs,
	}
	var rule ft.StandingRule
	f := c.Flags()
	f.SortFlags = false
	pattern := patternArgument(c)
	f.IntVar(&rule.Replicas, "replicas", 0, "give each guest `N` replicas, 1 to 3 (default: protect.replicas)")
	f.IntVar(&rule.Priority, "priority", 0, "a guest with a higher `NUMBER` (-1000 to 1000) starts earlier, and gets capacity first")
	allowedHostsFlag(c, &rule.AllowedHosts, "keep each guest and its replicas on the hosts that match one of these `SELECTORS`: host-a,licence=windows")
	f.BoolVar(&rule.NoClients, noClientsName, false, "no client needs the addresses of these guests, so they are protected without an address hook")
	delay := f.Duration("delay", ft.DefaultRuleWait, "wait for this `TIME` after a guest is first seen running, before protecting it")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) (err error) {
		if rule.Pattern, err = pattern(args); err != nil {
			return err
		}
		if f.Changed("replicas") && (rule.Replicas < 1 || rule.Replicas > ft.MaxReplicas) {
			return usage(c, "--replicas %d: want 1 to %d", rule.Replicas, ft.MaxReplicas)
		}
		if rule.Priority < -ft.PriorityMax || rule.Priority > ft.PriorityMax {
			return usage(c, "--priority %d: want %d to %d", rule.Priority, -ft.PriorityMax, ft.PriorityMax)
		}
		if wait := delay.Truncate(time.Second); wait < ft.RuleWaitMin || wait > ft.RuleWaitMax {
			return usage(c, "--delay %v: want %v to %v", *delay, ft.RuleWaitMin, ft.RuleWaitMax)
		}
		rule.WaitS = int64(*delay / time.Second)
		if err := rule.Check(); err != nil {
			return usage(c, "%v", err)
		}
		return a.setRule(ctx, rule)
	})
}

func (a *app) setRule(ctx context.Context, rule ft.StandingRule) error {
	cl, err := a.cluster()
	if err != nil {
		return err
	}
	request := wire.RuleRequest{Set: &rule}
	preview, err := a.changeRules(api.DryRun(ctx), cl, request)
	if err != nil {
		return err
	}
	survey := a.completeSurvey(ctx, cl, nil, protect.Survey{All: wire.ProtectAll{Guests: preview.Guests}})
	survey.CheckListed(ctx)
	a.Show(func(p *ui.Page) { p.RulePreview(&preview) })
	if a.isDryRun {
		status, _ := cl.Status(ctx) // Without the status, the estimate assumes one replica.
		survey.Status, survey.Replicas = &status, rule.Replicas
		survey.All.Limits = ft.DefaultLimits
		a.Show(func(p *ui.Page) { p.EstimateLine(a.surveyEstimate(ctx, survey)) })
		return a.printDryRun(preview, "%v would be set", rule)
	}
	if !preview.Changed {
		return a.Result(preview, fmt.Sprintf("%v is set (already)", rule))
	}
	if err := a.askToConfirm(ctx, nothingChanged, "Set %v?", rule); err != nil {
		return err
	}
	if _, err := a.changeRules(ctx, cl, request); err != nil {
		return err
	}
	return a.Result(preview, fmt.Sprintf("%v is set; it protects each guest %v after the guest is first seen running", rule, rule.Wait()))
}

func (a *app) ruleRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "remove PATTERN|--all",
		Short: "Remove a rule; its guests stay protected",
		Long: `Removes one rule. The guests that it has protected keep their replicas, and a sync that has already
begun continues. Guests that were exempted stay exempt from the other rules.`,
		Example: "  ftctl rule remove 'db-*'",
		Args:    cobra.ArbitraryArgs,
	}
	pattern := patternArgument(c)
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		name, err := pattern(args)
		if err != nil {
			return err
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		removed, err := a.changeRules(ctx, cl, wire.RuleRequest{Remove: name})
		if err != nil {
			return err
		}
		if a.isDryRun {
			return a.printDryRun(removed, "%v would be removed, and its guests would stay protected", removed.Rule)
		}
		return a.Result(removed, fmt.Sprintf("%v was removed, and its guests stay protected", removed.Rule))
	})
}

// rulesAnswer is `ftctl rule list -o json`.
type rulesAnswer struct {
	Version int                    `json:"version"`
	Rules   []ft.StandingRule      `json:"rules"`  // the rules; the first that matches a guest applies
	Guests  []overview.GuestStatus `json:"guests"` // the guests that match a rule, but have not had a replica yet
}

func (a *app) ruleListCommand() *cobra.Command {
	return a.setAction(&cobra.Command{
		Use:     "list",
		Short:   "List the rules, and the guests that they have not protected",
		Long:    `Lists the rules in the order in which they apply, and explains why any matching guest is not protected.`,
		Example: "  ftctl rule list",
		Args:    noArgs,
	}, func(ctx context.Context, _ []string) error {
		s, err := a.status(ctx)
		if err != nil {
			return err
		}
		answer := rulesAnswer{Version: 1, Rules: append([]ft.StandingRule{}, s.Rules...), Guests: []overview.GuestStatus{}}
		for _, g := range s.Guests {
			if g.Rule != nil {
				answer.Guests = append(answer.Guests, g)
			}
		}
		return a.Print(answer, func(p *ui.Page) { p.StandingRules(&s, answer.Guests) })
	})
}

// keepUnprotected implements "ftctl unprotect" for a guest that is not protected. If a rule matches the guest, the guest is
// exempted from all rules.
func (a *app) keepUnprotected(ctx context.Context, cl Cluster, r *operation.Run, name string) error {
	goal := &protect.Unprotect{}
	for _, g := range summary.Find(&r.Status, name) {
		if g.Rule != nil {
			goal.Guests = append(goal.Guests, operation.Guest{UUID: g.UUID, Name: g.Name})
		}
	}
	exempted := len(goal.Guests) > 0
	if exempted {
		p, err := a.propose(ctx, cl, r, goal)
		if err == nil && !a.isDryRun {
			err = p.submit(ctx, nothingChanged)
			exempted = goal.Result.Exempted
		}
		if err != nil {
			return err
		}
	}
	switch answer := (wire.Unprotected{Pair: name}); {
	case !exempted:
		return a.Result(answer, name+" is not protected (already)")
	case a.isDryRun:
		return a.printDryRun(answer, "%s is not protected, and would be exempt from rules", name)
	default:
		return a.Result(answer, name+" is not protected, and is now exempt from rules")
	}
}

// changeRules sends a request that changes the rules. With --dry-run, the leader only checks the request.
func (a *app) changeRules(ctx context.Context, cl Cluster, r wire.RuleRequest) (wire.RuleChanged, error) {
	if a.isDryRun {
		ctx = api.DryRun(ctx)
	}
	r.By, r.Reason = a.o.By, a.target.Reason
	return cl.ChangeRules(ctx, r)
}
