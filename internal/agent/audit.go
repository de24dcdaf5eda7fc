package agent

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/audit"
)

// buildAudit opens the audit log, which records the changes that this agent is asked to make.
func (a *Agent) buildAudit() (err error) {
	c := a.cfg
	a.audit, err = audit.Open(audit.Options{Dir: c.Cluster.DataDir, Size: int64(c.Audit.Size) << 20, Keep: c.Audit.Keep})
	return err
}

// recordAudit adds a request to the audit log. If that fails, the request is still executed, because a full disk must not
// prevent an operator from repairing the cluster.
func (a *Agent) recordAudit(r wire.AuditedRequest, noEffect bool) {
	if err := a.audit.Add(r, noEffect); err != nil {
		a.log.Error().Err(err).Str("by", r.Who).Str("what", r.What).Str("reason", r.Reason).Str("outcome", r.Outcome).Msg("could not write a request to the audit log")
	}
}

// Audit returns the changes that this agent was asked to make.
func (b *hostAPI) Audit(_ context.Context, since time.Duration) (wire.Audit, error) {
	all, more, err := b.audit.Read(time.Now(), since)
	return wire.Audit{Records: append([]wire.AuditedRequest{}, all...), More: more}, err
}

// AuditRound collects and merges the audit records of all hosts. It does not need a leader.
func (b *hostAPI) AuditRound(ctx context.Context, since time.Duration) (wire.Audit, error) {
	ctx, cancel := context.WithTimeout(ctx, membership.RoundTimeout)
	defer cancel()
	result, err := b.Audit(ctx, since)
	if err != nil {
		return result, err
	}
	var mu sync.Mutex
	membership.AskEach(b.Gossip.Members(), func(m *ft.Member) {
		if m.Host == b.Host || m.Left {
			return
		}
		var theirs wire.Audit
		var err error = &ft.Fault{Code: ft.FaultUnavailable, Text: "it is offline"}
		if m.State != ft.StateDead {
			theirs, err = b.peers.To(m.Host).Audit(ctx, since)
		}
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			result.Missing = append(result.Missing, wire.AuditHost{Host: m.Host, Error: err.Error()})
		}
		result.Records = append(result.Records, theirs.Records...)
		result.More = result.More || theirs.More
	})
	slices.SortFunc(result.Missing, func(x, y wire.AuditHost) int { return strings.Compare(string(x.Host), string(y.Host)) })
	var more bool
	result.Records, more = wire.MergeAudit(result.Records)
	result.More = result.More || more
	return result, nil
}
