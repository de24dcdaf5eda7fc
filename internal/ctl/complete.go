package ctl

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/workflow"
)

// completeTimeout limits how long a shell waits for names. In a longer time a person has typed them.
const completeTimeout = 2 * time.Second

// complete offers names from the cluster for a command's first argument.
func (a *app) complete(names func(context.Context, Cluster) ([]string, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(c.Context(), completeTimeout)
		defer cancel()
		var all []string
		if cl := a.optional(); cl != nil {
			all, _ = names(ctx, cl) // without an answer there are none
		}
		return all, cobra.ShellCompDirectiveNoFileComp
	}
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

func pairNames(ctx context.Context, c Cluster) ([]string, error) {
	s, err := c.Status(ctx)
	return workflow.PairNames(s), err
}

// drainTargets returns the hosts, and the fault domains at the policy's level.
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

// planNames returns the plans that can be shown, storedNames those that can be applied.
func planNames(ctx context.Context, c Cluster) ([]string, error) {
	l, err := c.Plans(ctx)
	var all []string
	for _, line := range ui.PlanLines(l) {
		all = append(all, line.ID)
	}
	return all, err
}

func storedNames(ctx context.Context, c Cluster) (all []string, err error) {
	l, err := c.Plans(ctx)
	for _, p := range l.Stored {
		all = append(all, p.Plan.ID)
	}
	return all, err
}
