package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

const (
	// auditPollInterval is how often --follow polls the hosts.
	auditPollInterval = 2 * time.Second
	// auditOverlap is how much the periods of consecutive polls overlap. Without it, records written during a request could be
	// missed.
	auditOverlap = time.Minute
)

func (a *app) auditCommand() *cobra.Command {
	var o auditOptions
	c := &cobra.Command{
		Use:   "audit",
		Short: "Show the audit log of who changed what, and why",
		Long: `Shows the audit log, oldest entry first. It contains every request to change something, including
refused requests and the leader's own plans and failovers. Each entry has the time, the caller, the
request, the reason and the result. The caller is identified by the connection: the user on a host's
socket, or the name in a client certificate.

Each agent records the requests that it receives in audit.jsonl in its data directory, and keeps
them for as long as the [audit] settings specify. This command queries all hosts. With --here, it
queries only the agent that it connects to.

-o wide shows each request in full, as it was recorded. -o json prints one record per line. --follow
prints new records until you press Ctrl-C.`,
		Example: `  ftctl audit --since 2d
  ftctl audit --refused
  ftctl audit -f -o json                  feed one collector for the whole cluster
  ftctl audit -f -o json --here           feed a collector on each host`,
		Args: noArgs,
	}
	f := c.Flags()
	f.SortFlags = false
	sinceFlag(c, &o.since, "records")
	f.BoolVarP(&o.follow, "follow", "f", false, "keep printing new requests")
	f.BoolVar(&o.refused, "refused", false, "only requests that were refused or failed")
	f.BoolVar(&o.here, "here", false, "only records of the agent that ftctl connects to")
	return a.setAction(c, func(ctx context.Context, _ []string) error {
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

// audit prints the audit records and, with --follow, keeps polling for new ones. Polls overlap, so it remembers the IDs of the
// records that it has printed.
func (a *app) audit(ctx context.Context, c Cluster, o auditOptions) error {
	printedAt := map[string]time.Time{}
	warned := map[ft.HostID]bool{}
	since, startedAt := o.since, time.Now()
	lastCompleteAt := startedAt
	for first := true; ; first = false {
		polledAt := time.Now()
		response, err := fetchAudit(ctx, c, o.here, since)
		switch {
		case err != nil && (first || !ft.HasCode(err, ft.FaultUnavailable)):
			return err
		case err == nil:
			if err := a.printAudit(response, o, namesByUUID(ctx, c), printedAt, warned, first); err != nil {
				return err
			}
			if len(response.Missing) == 0 {
				lastCompleteAt = polledAt
			}
		}
		if !o.follow {
			return nil
		}
		if err := clock.Sleep(ctx, auditPollInterval); err != nil {
			return err
		}
		// The next poll reaches back to the last one that all hosts answered, but at most a day. A host that was unreachable
		// can then still deliver the records from that time.
		since = min(time.Since(lastCompleteAt)+auditOverlap, 24*time.Hour)
		if o.since > 0 {
			since = min(since, time.Since(startedAt)+o.since)
		}
		for id, at := range printedAt {
			if time.Since(at) > since+auditOverlap {
				delete(printedAt, id)
			}
		}
	}
}

// namesByUUID returns a function that finds the name of the guest with a UUID. It reads the status at its first call.
func namesByUUID(ctx context.Context, c Cluster) func(uuid string) string {
	status := sync.OnceValue(func() *overview.Status {
		s, _ := c.Status(ctx) // Without the status, the UUID is shown.
		return &s
	})
	return func(uuid string) string {
		if found := summary.Find(status(), uuid); len(found) > 0 {
			return found[0].Name
		}
		return ""
	}
}

// printAudit prints the new records of one response. printedAt holds the IDs of the records that have been printed, and is
// updated. It warns once about each host that did not respond, and tracks these hosts in warned.
func (a *app) printAudit(response wire.Audit, o auditOptions, nameOf func(string) string, printedAt map[string]time.Time, warned map[ft.HostID]bool, isFirstPoll bool) error {
	if response.More && isFirstPoll {
		a.Warn("only the newest records are shown; for older ones, use --since, or read audit.jsonl on the hosts")
	}
	for _, m := range response.Missing {
		if !warned[m.Host] {
			a.Warn("%s did not send its audit records: %s", m.Host, m.Error)
		}
		warned[m.Host] = true
	}
	for _, r := range response.Records {
		_, printed := printedAt[r.ID]
		accepted := r.Outcome == ft.OutcomeDone || r.Outcome == ft.OutcomeBegun
		if printed || (o.refused && accepted) {
			continue
		}
		printedAt[r.ID] = time.Now()
		if err := a.Stream(r, func(p *ui.Page) { p.AuditedRequest(r, nameOf) }); err != nil {
			return err
		}
	}
	return nil
}

// fetchAudit returns the audit records of all agents, merged with the leader's automatic actions. If localOnly is true, it
// returns only the records of the connected agent.
func fetchAudit(ctx context.Context, c Cluster, localOnly bool, since time.Duration) (wire.Audit, error) {
	if localOnly {
		return c.Audit(ctx, since)
	}
	audit, err := c.AuditRound(ctx, since)
	if err != nil {
		return audit, err
	}
	for e, err := range c.Events(ctx, wire.EventFilter{Since: since, Kinds: []ft.EventKind{ft.EventPlan, ft.EventOperator, ft.EventFailover}}) {
		if err != nil {
			audit.Missing = append(audit.Missing, wire.AuditHost{Host: "the leader", Error: err.Error()})
			break
		}
		if r, ok := auditRecordOf(e); ok {
			audit.Records = append(audit.Records, r)
		}
	}
	slices.SortStableFunc(audit.Records, func(a, b wire.AuditedRequest) int { return a.At.Compare(b.At) })
	return audit, nil
}

// auditRecordOf converts a leader's event into an audit record, if the event is an automatic action or the final outcome of an
// operator's request. It returns false for other events, because an agent has already recorded the request.
func auditRecordOf(e ft.Event) (wire.AuditedRequest, bool) {
	byOperator := e.By != "" && e.By != "auto"
	hasEnded := e.Outcome != "" && e.Outcome != ft.OutcomeBegun
	if byOperator && !hasEnded {
		return wire.AuditedRequest{}, false
	}
	return wire.AuditedRequest{
		ID: fmt.Sprintf("event-%d", e.Seq), At: e.At, Who: cmp.Or(e.By, "leader"), What: e.Text, Reason: e.Reason, Outcome: cmp.Or(e.Outcome, ft.OutcomeDone),
	}, true
}
