package ctl

import (
	"context"
	"fmt"

	"ftagent/internal/wire"
)

// lookFirst says what a failover changes or loses. It tells a person what to check before a secondary takes over from a primary
// that may still run, and asks. Scripts are not asked: their author has decided.
func (a *app) lookFirst(ctx context.Context, cl Cluster, r wire.FailoverRequest, yes bool) error {
	v, err := cl.FailoverStatus(ctx, r.Pair)
	if err != nil || v.Record.Failing() || v.Refusal(r) != nil {
		return err // if it is refused, the leader says why
	}
	asks := !yes && terminal(a.o.Stdin)
	v = v.For(r)
	for _, text := range cautions(v, asks) {
		if err := tellf(a.people(), "%s.\n", text); err != nil {
			return fmt.Errorf("write what to look at: %w", err)
		}
	}
	if !asks || v.Look == "" && v.Changes == "" {
		return nil
	}
	return a.confirm(ctx, fmt.Sprintf("Start %s on %s?", r.Pair, v.To), "nothing was done", "--yes does it without asking")
}

// cautions lists what a failover changes and, if look is true, what to check before.
func cautions(v wire.FailoverView, look bool) (all []string) {
	if v.Changes != "" {
		all = append(all, v.Pair+": "+v.Changes)
	}
	if look && v.Look != "" {
		all = append(all, v.Look)
	}
	return all
}
