package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/compat/peer"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const (
	// auditEvery is how often the hosts are asked with --follow.
	auditEvery = 2 * time.Second
	// auditOverlap is by how much the queried periods overlap, because a request takes a while.
	auditOverlap = time.Minute
)

func (a *app) auditCommand() *cobra.Command {
	var o auditOptions
	c := &cobra.Command{
		Use:   "audit",
		Short: "Show who has changed what, from where, why, and the result",
		Long: `Shows every request to change something, also refused ones, oldest first: when, who,
what, why and the result. It includes the leader's own plans and failovers. Who asked is
taken from the connection: the user on a host's socket, or the name in a certificate.

Each agent records the requests that it received in audit.jsonl in its data directory,
for as long as [audit] says. This command asks all hosts, or with --here only the agent
that answers. -o wide shows each request whole, as it was recorded. -o json prints one
record per line; --follow continues until Ctrl-C.`,
		Example: `  ftctl audit --since 2d
  ftctl audit --refused
  ftctl audit -f -o json                  for a collector, once in the cluster
  ftctl audit -f -o json --here           the same on each host`,
		Args: noArgs,
	}
	f := c.Flags()
	f.SortFlags = false
	sinceFlag(c, &o.since, "records")
	f.BoolVarP(&o.follow, "follow", "f", false, "continue with new requests")
	f.BoolVar(&o.refused, "refused", false, "only requests that were refused or have failed")
	f.BoolVar(&o.here, "here", false, "only records of the agent that answers")
	return a.runs(c, func(ctx context.Context, _ []string) error {
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		return a.audit(ctx, cl, o)
	})
}

type auditOptions struct {
	since                 time.Duration
	follow, refused, here bool
}

func (a *app) audit(ctx context.Context, c Cluster, o auditOptions) error {
	seen := map[string]time.Time{}
	told := map[ft.HostID]bool{}
	since, began := o.since, time.Now()
	whole := began
	for first := true; ; first = false {
		asked := time.Now()
		is, err := auditOf(ctx, c, o.here, since)
		switch {
		case err != nil && (first || !ft.HasCode(err, ft.FaultUnavailable)):
			return err
		case err == nil:
			if err := a.auditAnswer(is, o, seen, told, first); err != nil {
				return err
			}
			if len(is.Missing) == 0 {
				whole = asked
			}
		}
		if !o.follow {
			return nil
		}
		if err := clock.Sleep(ctx, auditEvery); err != nil {
			return err
		}
		// A host that was away can still report what it was asked to do meanwhile, for up to a day.
		since = min(time.Since(whole)+auditOverlap, 24*time.Hour)
		if o.since > 0 {
			since = min(since, time.Since(began)+o.since)
		}
		for id, at := range seen {
			if time.Since(at) > since+auditOverlap {
				delete(seen, id)
			}
		}
	}
}

func (a *app) auditAnswer(is wire.Audit, o auditOptions, seen map[string]time.Time, told map[ft.HostID]bool, first bool) error {
	if is.More && first {
		a.Warn("these are the newest; there are older ones: give --since, or look into audit.jsonl on the hosts")
	}
	for _, m := range is.Missing {
		if !told[m.Host] {
			a.Warn("%s has not sent its audit records: %s", m.Host, m.Error)
		}
		told[m.Host] = true
	}
	for _, r := range is.Records {
		if _, known := seen[r.ID]; known || o.refused && (r.Outcome == ft.OutcomeDone || r.Outcome == ft.OutcomeBegun) {
			continue
		}
		seen[r.ID] = time.Now()
		shown := r
		shown.Detail = peer.Reworded(r.Detail)
		if err := a.Stream(r, func(p *ui.Page) { p.AuditedRequest(shown) }); err != nil {
			return err
		}
	}
	return nil
}

// auditOf returns the records of the agents, and what the leader has done automatically.
func auditOf(ctx context.Context, c Cluster, here bool, since time.Duration) (wire.Audit, error) {
	if here {
		return c.Audit(ctx, since)
	}
	is, err := c.AuditRound(ctx, since)
	if err != nil {
		return is, err
	}
	for e, err := range c.Events(ctx, wire.EventFilter{Since: since, Kinds: []ft.EventKind{ft.EventPlan, ft.EventOperator, ft.EventFailover}}) {
		if err != nil {
			is.Missing = append(is.Missing, wire.AuditHost{Host: "the leader", Error: err.Error()})
			break
		}
		if r, ok := ofLeader(e); ok {
			is.Records = append(is.Records, r)
		}
	}
	slices.SortStableFunc(is.Records, func(a, b wire.AuditedRequest) int { return a.At.Compare(b.At) })
	return is, nil
}

// ofLeader converts an event that nobody has asked for, or the outcome of what somebody has begun.
func ofLeader(e ft.Event) (wire.AuditedRequest, bool) {
	if e.By != "" && e.By != "auto" && (e.Outcome == "" || e.Outcome == ft.OutcomeBegun) {
		return wire.AuditedRequest{}, false
	}
	return wire.AuditedRequest{
		ID: fmt.Sprintf("event-%d", e.Seq), At: e.At, Who: cmp.Or(e.By, "leader"), What: e.Text, Reason: e.Reason, Outcome: cmp.Or(e.Outcome, ft.OutcomeDone),
	}, true
}
