package control

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/failover"
	"ftagent/internal/leader/restores"
	"ftagent/internal/monitor/summary"
)

// Power starts, stops or reboots a mirrored guest, or sets its autostart, at an operator's request. The order is sent even if
// the guest already seems to be in the requested state, because its host's report may be out of date.
func (b API) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	l, err := b.leading()
	if err != nil {
		return wire.PowerResponse{}, err
	}
	v := l.View()
	isStart := r.Do == wire.PowerStart
	if powerEvents[r.Do] == "" && !r.Do.SetsAutostart() {
		return wire.PowerResponse{}, lookup.BadInput("do %q: want start, shutdown, destroy, reboot or autostart", r.Do)
	}
	if ft.PairByName(v.Snapshot.Pairs, r.Pair) == nil {
		return wire.PowerResponse{}, lookup.NoPair(&v, r.Pair)
	}
	host, guest, err := assess.PrimaryHost(time.Now(), l.StateWith(l.Voter.Ledger()), &v, r.Pair, r.Do)
	if err == nil && !r.Do.SetsAutostart() {
		err = restores.CheckPowerDuringRollback(&v, host, guest.UUID)
	}
	if err == nil && r.Do == wire.PowerReboot && !guest.State.Active() {
		err = reasons.RebootOfOffGuest.With(guest.Called(), host).Fault(ft.FaultRefused)
	}
	if err == nil && isStart {
		var done func()
		done, err = l.admitStart(r, host, guest, api.IsDryRun(ctx))
		defer done()
	}
	if err == nil {
		err = api.StopDryRun(ctx)
	}
	if err != nil {
		return wire.PowerResponse{}, err
	}
	l.log.Info().Str("pair", r.Pair).Str("host", string(host)).Str("by", r.By).Str("do", string(r.Do)).Msg("an operator has requested a change of the guest's power state or autostart")
	o := wire.PowerOrder{Do: r.Do, SecondaryRef: wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: r.Pair, UUID: guest.UUID}}
	if r.Do.SetsAutostart() {
		resp, err := l.setAutostart(ctx, host, guest, o)
		if resp.Changed {
			message := fmt.Sprintf("autostart of %s is turned %s", guest.Called(), summary.OnOff(r.Do == wire.PowerAutostart))
			l.recordCommand(ctx, r.By, ft.Event{Pair: r.Pair, Host: host, Text: message})
		}
		return resp, err
	}
	err = l.orderPower(ctx, host, guest, o, r.All)
	// If libvirt refuses a start, the host withdraws it. The replica then stays current, and can take over.
	withdrawn := ft.CauseOf(err) == ft.CauseCannotStart
	if withdrawn {
		l.RetryPromotion(r.Pair)
	}
	if withdrawn || err == nil && guest.StartFailure != nil { // Wait for the report, or the next status would show the result of an earlier start.
		l.awaitReports(ctx, func(v *ft.View) bool { return failover.HasWithdrawn(v, host, guest.UUID) == withdrawn })
	}
	if err == nil && isStart && !guest.State.Active() {
		l.awaitReports(ctx, func(v *ft.View) bool { return isStartReported(lookup.GuestOn(v, host, guest.UUID)) })
	}
	resp := wire.PowerResponse{Pair: r.Pair, Host: host, Changed: guest.State.Active() != isStart}
	if err == nil && resp.Changed {
		l.recordPower(ctx, r, guest.Called(), host)
	}
	return resp, err
}

// isStartReported reports whether the status can tell if a guest that was just started is serving. Such a guest is paused at first,
// but counts as running until its health shows the pause. g may be nil.
func isStartReported(g *ft.Guest) bool {
	if g == nil || !g.State.Active() {
		return false
	}
	return g.State != ft.GuestPaused || g.Health != nil && g.Health.Paused
}

// orderPower sends a power order to a guest's host. It also maintains the flag ft.FailoverRecord.StoppedWithAll, which makes
// "ftctl start --all" start the guest again. isStopAll is true for an order from "ftctl stop --all".
//
// The flag is set before the guest is stopped, because the site's power may be about to fail. It is cleared if the host refuses
// that stop, or after another order has succeeded.
func (l *Controller) orderPower(ctx context.Context, host ft.HostID, guest ft.Guest, o wire.PowerOrder, isStopAll bool) error {
	if isStopAll && guest.State.Active() { // Wait until the ledger knows that the guest runs. Recording a recent start later would clear the flag.
		l.awaitReports(ctx, func(*ft.View) bool { return !l.FailoverRecord(o.Pair).LastKnown.Stopped.IsOff() })
	}
	if isStopAll && (guest.State.Active() || guest.StartDue) {
		if err := l.setStoppedWithAll(ctx, o.Pair, true); err != nil {
			return err
		}
	}
	err := l.peers.Power(ctx, host, o)
	if isStopAll && ft.HasCode(err, ft.FaultRefused) {
		return cmp.Or(l.setStoppedWithAll(ctx, o.Pair, false), err)
	}
	if err != nil || isStopAll {
		return err
	}
	if o.Do == wire.PowerDestroy && guest.State.Active() { // Keep the flag, because a destroy may only complete a shutdown by "ftctl stop --all".
		return nil
	}
	return l.setStoppedWithAll(ctx, o.Pair, false)
}

// setStoppedWithAll sets or clears ft.FailoverRecord.StoppedWithAll, unless it already has that value.
func (l *Controller) setStoppedWithAll(ctx context.Context, pair string, stopped bool) error {
	if l.FailoverRecord(pair).StoppedWithAll == stopped {
		return nil
	}
	return loop.WriteFault(l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Target: pair, StoppedWithAll: &stopped}), "ftctl start --all would start the guest")
}

// setAutostart sends an order that changes a guest's autostart. It waits briefly for the host's report, so that the next status
// shows the change.
func (l *Controller) setAutostart(ctx context.Context, at ft.HostID, before ft.Guest, o wire.PowerOrder) (wire.PowerResponse, error) {
	on := o.Do == wire.PowerAutostart
	if err := l.peers.Power(ctx, at, o); err != nil {
		return wire.PowerResponse{}, err
	}
	l.awaitReports(ctx, func(v *ft.View) bool {
		g, err := findPairableGuest(v, o.Pair, ft.Instance{Domain: before.Name, Host: at})
		return err != nil || g.StartsWithHost() == on
	})
	return wire.PowerResponse{Pair: o.Pair, Host: at, Changed: before.StartsWithHost() != on}, nil
}
