package ctl

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/operation"
)

// completeTimeout limits how long shell completion waits for the cluster. After that, typing the name would be faster.
const completeTimeout = 2 * time.Second

// nameSource returns the names that shell completion offers for one kind of argument.
type nameSource func(context.Context, Cluster) ([]string, error)

// completeArgs returns a completion function that offers names from the cluster, with one source for each positional argument. If
// the command takes any number of arguments, the last source also serves the remaining ones. With --all, it offers hosts and
// fault domains.
func (a *app) completeArgs(sources ...nameSource) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		isVariadic := strings.Contains(c.Use, "...") && !strings.Contains(c.Use, " {-- ")
		if len(args) >= len(sources) && !isVariadic {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		if all, _ := c.Flags().GetBool("all"); all { // GetBool returns false if the command has no such flag.
			return a.completionsFrom(c, drainTargets)
		}
		return a.completionsFrom(c, sources[min(len(args), len(sources)-1)])
	}
}

// completionsFrom returns the completions from one source. It drops names that contain control characters.
func (a *app) completionsFrom(c *cobra.Command, source nameSource) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(c.Context(), completeTimeout)
	defer cancel()
	var all []string
	if cl := a.optionalCluster(); cl != nil {
		all, _ = source(ctx, cl) // If the cluster does not respond, nothing is offered.
	}
	return slices.DeleteFunc(all, func(name string) bool { return text.Line(name) != name }), cobra.ShellCompDirectiveNoFileComp
}

// registerCompletions registers completions for c and its subcommands. It covers flags with fixed values, and arguments and flags whose
// placeholder in the help is GUEST, HOST or a fault domain. Completions that a command has set itself are kept.
func (a *app) registerCompletions(c *cobra.Command) {
	kinds := map[string]nameSource{"GUEST": guestNames, "HOST": hostNames, "HOSTS": hostNames, "HOST|LEVEL=NAME": drainTargets, "LEVEL=NAME": drainTargets}
	var args []nameSource
	for _, word := range strings.Fields(c.Use)[1:] {
		kind := kinds[strings.TrimPrefix(strings.Trim(word, "[]."), "--all|")]
		if kind == nil {
			break
		}
		args = append(args, kind)
	}
	if c.ValidArgsFunction == nil && len(args) > 0 {
		c.ValidArgsFunction = a.completeArgs(args...)
	}
	register := func(f *pflag.Flag) {
		if values, has := f.Annotations[valuesKey]; has {
			// This fails only if the flag already has a completion.
			_ = c.RegisterFlagCompletionFunc(f.Name, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
		} else if word, _ := pflag.UnquoteUsage(f); kinds[word] != nil {
			// The only error is that the flag has a completion already.
			_ = c.RegisterFlagCompletionFunc(f.Name, func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
				return a.completionsFrom(c, kinds[word])
			})
		}
	}
	c.Flags().VisitAll(register)
	c.PersistentFlags().VisitAll(register)
	for _, sub := range c.Commands() {
		a.registerCompletions(sub)
	}
}

func guestNames(ctx context.Context, c Cluster) ([]string, error) {
	s, err := c.Status(ctx)
	return operation.GuestNames(s), err
}

func hostNames(ctx context.Context, c Cluster) (all []string, err error) {
	s, err := c.Status(ctx)
	for _, h := range s.Hosts {
		all = append(all, string(h.Name))
	}
	return all, err
}

func deadHosts(ctx context.Context, c Cluster) (all []string, err error) {
	s, err := c.Status(ctx)
	for _, h := range s.Hosts {
		if h.State == ft.StateDead {
			all = append(all, string(h.Name))
		}
	}
	return all, err
}

// pairNames returns the names of the protected guests, which commands accept as GUEST.
func pairNames(ctx context.Context, c Cluster) ([]string, error) {
	s, err := c.Status(ctx)
	return operation.PairNames(s), err
}

func pairsAndDrainTargets(ctx context.Context, c Cluster) ([]string, error) {
	pairs, err := pairNames(ctx, c)
	places, _ := drainTargets(ctx, c) // This call would fail with the same error.
	return append(pairs, places...), err
}

// drainTargets returns the names of all hosts, and all fault domains at the policy's separation level as LEVEL=NAME.
func drainTargets(ctx context.Context, c Cluster) (all []string, err error) {
	s, err := c.Status(ctx)
	for _, h := range s.Hosts {
		all = append(all, string(h.Name))
	}
	for _, d := range s.Matrix.Domains {
		all = append(all, s.Level.String()+"="+string(d))
	}
	return all, err
}

func voterNames(ctx context.Context, c Cluster) (all []string, err error) {
	l, err := c.Leader(ctx)
	for _, v := range l.Voters {
		all = append(all, string(v))
	}
	return all, err
}

// planNames returns the IDs of the plans that "ftctl plan show" can show.
func planNames(ctx context.Context, c Cluster) ([]string, error) {
	l, err := c.Plans(ctx)
	var all []string
	for _, line := range ui.PlanSummaries(l) {
		all = append(all, line.ID)
	}
	return all, err
}

// storedPlanNames returns the IDs of the stored plans, which "ftctl plan apply" accepts.
func storedPlanNames(ctx context.Context, c Cluster) (all []string, err error) {
	l, err := c.Plans(ctx)
	for _, p := range l.Stored {
		all = append(all, p.Plan.ID)
	}
	return all, err
}
