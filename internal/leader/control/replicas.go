package control

import (
	"context"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/stale"
)

// This file handles an operator's requests for replicas. A request is only validated here and stored in the ledger, the
// replicated cluster state. The leader's steps then plan and create the replicas, and retry until the request is fulfilled or
// withdrawn. A pair is a protected guest together with its replicas, and a set is the several replicas of one guest.

// WantReplicas commits an operator's request for replicas to the ledger, and returns its progress. decide.Step then creates the
// replicas, under this leader or any later one.
func (b API) WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	l, err := b.leading()
	if err != nil {
		return nil, err
	}
	if len(r.Specs) == 0 {
		return nil, lookup.BadInput("replicas: no guest was specified")
	}
	if why := pauseReason(l.Voter.Ledger(), time.Now()); !why.IsZero() {
		return nil, why.Fault(ft.FaultRefused)
	}
	var query wire.ReplicaQuery
	v := l.View()
	entry := ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: r.By}}
	for _, spec := range r.Specs {
		if err := l.checkSpec(&v, spec); err != nil {
			return nil, err
		}
		if spec.Count, err = l.replicaCount(ctx, &v, spec); err != nil {
			return nil, err
		}
		query.Pairs = append(query.Pairs, spec.Pair)
		entry.Specs = append(entry.Specs, spec)
	}
	if err := l.Write(ctx, entry); err != nil {
		return nil, loop.WriteFault(err, "the replicas will be created")
	}
	l.log.Info().Strs("pairs", query.Pairs).Str("by", r.By).Msg("replicas requested")
	return b.ReplicaProgress(ctx, query)
}

// checkSpec returns an error if no leader could fulfil a request for replicas. It accepts a pair that is missing from the view
// if the ledger knows it, because a new pair has a failover record before its host reports it.
func (l *Controller) checkSpec(v *ft.View, spec ft.ReplicaSpec) error {
	p := ft.PairByName(v.Snapshot.Pairs, spec.Pair)
	record := l.FailoverRecord(spec.Pair)
	// Count is the record's version, and 0 if there is no record.
	hasOwnRecord := record.Revision != 0 && !record.Replicated
	switch {
	case spec.Count < 0 || spec.Count > ft.MaxReplicas:
		return lookup.BadInput("%d replicas of %q: a guest has 1 to %d", spec.Count, spec.Pair, ft.MaxReplicas)
	case (spec.Host != "" || spec.HostRequired) && v.Host(spec.Host) == nil:
		return lookup.NoHost(v, spec.Host)
	case p == nil && (!hasOwnRecord || l.protectionHasEnded(spec.Pair)):
		return lookup.NoPair(v, spec.Pair)
	case p != nil && !p.Mechanism.IsMirroredOrCOLO():
		return reasons.KindHasNoReplica.With(p.Name, p.Mechanism).Fault(ft.FaultInput)
	case p != nil && spec.HostRequired:
		return checkNoUniqueCopy(v, p, spec.Host)
	}
	return nil
}

// checkNoUniqueCopy refuses a replica on a host whose old copy of the guest may hold unique writes.
func checkNoUniqueCopy(v *ft.View, p *ft.Pair, host ft.HostID) error {
	if p.Primary == nil {
		return nil
	}
	if err := stale.CheckNoUniqueCopy(v, p.Primary.UUID, host); err != nil {
		return reasons.ReplicaHostRefused.With(p.Called(), host, err).Fault(ft.FaultRefused)
	}
	return nil
}

// defaultReplicas returns the setting protect.replicas, or 0 if a new guest gets only one replica.
func (l *Controller) defaultReplicas() int {
	if l.cfg().Protect.Replicas <= 1 {
		return 0
	}
	return l.cfg().Protect.Replicas
}

// replicaCount returns the number of replicas for a request. If the request gives no number, a mirrored guest that has not had a
// replica under its current protection gets protect.replicas. If the view does not show the pair yet, replicaCount waits for it
// and updates *v.
func (l *Controller) replicaCount(ctx context.Context, v *ft.View, spec ft.ReplicaSpec) (int, error) {
	record := l.FailoverRecord(spec.Pair)
	byDefault := spec.Count == 0 && record.Replicas == 0 && l.defaultReplicas() > 1
	if spec.Count <= 1 && !byDefault {
		return spec.Count, nil
	}
	if v.ProtectedPair(spec.Pair) == nil {
		l.awaitReports(ctx, func(latest *ft.View) bool {
			*v = *latest
			return v.ProtectedPair(spec.Pair) != nil
		})
	}
	switch p, protected := ft.PairByName(v.Snapshot.Pairs, spec.Pair), v.ProtectedPair(spec.Pair); {
	case protected == nil:
		return 0, reasons.PairNotReportedYet.With(spec.Pair).Fault(ft.FaultUnavailable).Unapplied()
	case spec.Count > 1 && !p.Mechanism.Has(ft.DiskReplica):
		return 0, reasons.KindHasOneReplica.With(p.Called(), p.Mechanism).Fault(ft.FaultInput)
	// The guest has had no replica since its protection began, because no newer generation (replica number) exists.
	case spec.Count == 0 && p.Mechanism.Has(ft.DiskReplica) && protected.Protection.Generation <= max(record.LastKnown.BeganGeneration, record.LastKnown.EndedGeneration):
		return l.cfg().Protect.Replicas, nil
	}
	return spec.Count, nil
}

// ReplicaProgress returns the progress of the requests for replicas of the given pairs. It builds no view, so clients may poll
// it often.
func (b API) ReplicaProgress(_ context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	l, err := b.leading()
	if err != nil {
		return nil, err
	}
	state := l.Newest()
	committed := l.Voter.Ledger()
	all := make([]wire.ReplicaProgress, len(q.Pairs))
	for i, pair := range q.Pairs {
		all[i] = state.Progress(&committed, pair)
	}
	return all, nil
}

// withdrawRequests withdraws the open requests for replicas of the pairs that match, and returns the names of those pairs.
func (l *Controller) withdrawRequests(ctx context.Context, why ft.Reason, matches func(pair string) bool) (pairs []string, err error) {
	e := ledger.Entry{Kind: ledger.EntryObserved}
	for _, r := range l.Voter.Ledger().Requests {
		if r.Open() && matches(r.Pair) {
			r.State = ft.RequestWithdrawn
			r.Why = why.String()
			e.Requests = append(e.Requests, r)
			pairs = append(pairs, r.Pair)
		}
	}
	if len(pairs) == 0 {
		return nil, nil
	}
	return pairs, loop.WriteFault(l.Write(ctx, e), "the request for a replica is withdrawn")
}

// cancelWithRequests cancels a plan. It first withdraws the requests for replicas that the plan serves, because the leader
// would otherwise make the plan again. If no plan is running, as between two attempts, and the operator names none, it
// withdraws all requests.
func (l *Controller) cancelWithRequests(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	run := l.Voter.Ledger().Run
	idle := run == nil || run.Outcome != ft.RunRunning
	pairs, err := l.withdrawRequests(ctx, reasons.RequestCancelled.With(byWhom(o.By)), func(pair string) bool {
		if idle && o.Target == "" {
			return true
		}
		// NewReplica is negative if the run creates no replica for the pair.
		return run.NewReplica(pair) >= 0 && refersToRun(o, run)
	})
	if err != nil {
		return wire.OperationResponse{}, err
	}
	resp, err := l.cancel(ctx, o, "")
	if err == nil && idle && len(pairs) > 0 {
		resp.Changed = true
		resp.Text = "the request for a replica is cancelled: " + text.List(pairs)
	}
	return resp, err
}
