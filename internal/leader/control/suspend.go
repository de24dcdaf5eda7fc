package control

import (
	"context"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/switchover"
)

// Suspend suspends the mirroring of a guest for r.ForS seconds at an operator's request, or extends a suspension. If r.ForS is
// 0, it ends the suspension. Once a suspension is over, decide.Step gives the guest a replica again.
func (b API) Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	suspension := ft.Suspension{By: r.By}
	l, err := b.leading()
	if err != nil {
		return suspension, err
	}
	if r.ForS < 0 || r.ForS > int64(ft.SuspensionMax/time.Second) {
		return suspension, lookup.BadInput("suspend the mirroring for %d s: want at most %v", r.ForS, ft.SuspensionMax)
	}
	v := l.View()
	pair := ft.PairByName(v.Snapshot.Pairs, r.Pair)
	switch {
	case pair == nil:
		return suspension, lookup.NoPair(&v, r.Pair)
	case !pair.Mechanism.Has(ft.Suspendable):
		return suspension, reasons.KindNotSuspendable.With(pair.Called(), pair.Mechanism).Fault(ft.FaultInput)
	}
	primary := pair.Primary
	if primary == nil {
		primary = assess.OffAt(time.Now(), l.StateWith(l.Voter.Ledger()), &v, r.Pair)
	}
	if primary == nil || isOffline(&v, primary.Host) {
		return suspension, reasons.SuspendOfDownGuest.With(pair.Called()).Fault(ft.FaultUnavailable).Unapplied()
	}
	if r.ForS > 0 {
		suspension.Until = time.Now().Add(time.Duration(r.ForS) * time.Second).Truncate(time.Second)
		if err := switchover.CheckNotMoving(b.Voter.Ledger().Run, r.Pair); err != nil {
			return suspension, reasons.SuspendDuringMove.With(pair.Called(), err).Refusal(ft.RefusedBusy)
		}
	}
	if err := api.StopDryRun(ctx); err != nil {
		return suspension, err
	}
	order := wire.SuspendReplication{Suspension: suspension, SecondaryRef: wire.SecondaryRef{
		Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: r.Pair, UUID: primary.UUID,
	}}
	if err := l.peers.Suspend(ctx, primary.Host, order); err != nil {
		return suspension, withGuestName(pair.Called(), primary.Host, err)
	}
	if !pair.Runs() { // The guest is shut off, so its host had nothing to suspend.
		return ft.Suspension{By: r.By}, nil
	}
	l.log.Info().Str("pair", r.Pair).Str("by", r.By).Time("until", suspension.Until).Msg("mirroring is suspended")
	if r.ForS > 0 { // Wait for the report, or the next status would show the outdated replica as a fault.
		l.awaitReports(ctx, func(v *ft.View) bool {
			p := ft.PairByName(v.Snapshot.Pairs, r.Pair)
			return p == nil || p.Suspended != ""
		})
	}
	return suspension, nil
}
