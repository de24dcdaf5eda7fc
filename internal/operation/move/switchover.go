package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
)

// This file has the step that switches one guest over. The leader and the hosts do the work. The step is repeated after temporary
// obstacles, such as a libvirt job, a running plan, or a veto by the guest's application.

const (
	// attemptsMax is the maximum number of attempts at a switchover, for example if libvirt jobs keep starting at the last moment.
	attemptsMax = 5
	// resyncTimeout limits the wait for a resync between two attempts. It covers the leader's longest delay before it repeats an order.
	resyncTimeout = 3 * time.Minute
	// lossReportTimeout is how long after a failed switchover the hosts may need to report its consequences.
	lossReportTimeout = 3 * time.Second
)

// vetoDelays are the delays before each retry after a veto. The leader uses the same delays for live migrations.
var vetoDelays = []time.Duration{10 * time.Second, 30 * time.Second}

// attempts is what a run knows about the switchovers of one guest that have not succeeded.
type attempts struct {
	failures int
	// afterJob is set if the previous attempt waited for a job. The host may answer the next attempt with the refusal that this job caused.
	afterJob bool
	// vetoes has the reasons for which the guest's application has vetoed a switchover. The next attempt is not made before notBefore.
	vetoes    []string
	notBefore time.Time
}

// SwitchAtOnce makes one attempt to switch a guest over to its first secondary. It returns an error instead of waiting for a backup, a
// resync or a plan. A guest on shared storage is unprotected afterwards, until the step from ProtectAgain has been taken.
func SwitchAtOnce(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus) error {
	if job := viewOf(ctx, l, p).Job; job != "" {
		return ft.BusyWith(p.Called(), job)
	}
	if operation.SharesDisks(p) {
		return switchShared(ctx, l, r, p, false)
	}
	_, err := requestSwitchover(ctx, l, r, p, false)
	return err
}

// requestSwitchover has a guest switched over to its first secondary, and waits for the result.
func requestSwitchover(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus, prefer bool) (wire.FailoverView, error) {
	request := wire.FailoverRequest{Pair: p.Name, Switch: true, To: operation.Target(p), By: r.By, Reason: cmp.Or(r.Reason, "switch")}
	// A leader that shows no preferred host cannot store one, and may reject the key.
	request.Prefer = prefer && p.Protection != nil && p.Protection.Hosts.Preferred != ""
	v, err := l.StartFailover(ctx, request)
	if err != nil {
		return wire.FailoverView{}, err
	}
	return AwaitFailover(ctx, l, r, p.Called(), v)
}

// switchover returns the step that switches a guest over to the host of one of its replicas.
func (m *Mover) switchover(l Leader, move *Move, p overview.PairStatus, to ft.HostID) operation.Step {
	p = operation.WithDestination(p, to)
	prefer := move.Prefer && to == move.To
	return operation.Step{Name: move.switchoverName(to), Do: func(ctx context.Context, r *operation.Run) error {
		if len(p.Secondaries) > 0 && operation.FirstReplica(p) != to {
			return move.notYetThere()
		}
		if err := cmp.Or(checkDestinationAllowed(p), m.CheckSnapshots(ctx, l, p)); err != nil {
			return err
		}
		if operation.SharesDisks(p) {
			err := switchShared(ctx, l, r, p, prefer)
			move.hasArrived = err == nil && to == move.To
			return move.afterShared(&r.State, err)
		}
		move.sayItContinues(r, p)
		if _, err := r.Await(ctx, operation.NoLimit, func() bool { return !time.Now().Before(move.notBefore) }); err != nil {
			return err
		}
		if _, err := AwaitJob(ctx, l, r, p); err != nil {
			return err
		}
		v, err := requestSwitchover(ctx, l, r, p, prefer)
		if err != nil {
			return move.afterFailure(ctx, l, r, p, failedIn(v), err)
		}
		move.hasArrived = to == move.To // The leader may just have moved a single replica, and the guest has then followed it.
		m.report(ctx, r, move, p, v)
		return nil
	}}
}

func (move *Move) switchoverName(to ft.HostID) string {
	return fmt.Sprintf("the switchover of %s to %s", move.Route.Guest, to)
}

// watchSwitchover returns the step that waits for a switchover or a failover that is in progress, whatever its result.
func (m *Mover) watchSwitchover(l Leader, move *Move, p overview.PairStatus, v wire.FailoverView) operation.Step {
	f := v.Record.Failover
	step := operation.Step{Name: move.switchoverName(f.To), Do: func(ctx context.Context, r *operation.Run) error {
		move.sayItContinues(r, p)
		v, err := AwaitFailover(ctx, l, r, p.Called(), v)
		switch {
		case failedIn(v) != nil:
			return nil
		case err == nil && f.Switch:
			move.hasArrived = f.To == move.To
			m.report(ctx, r, move, p, v)
		}
		return err
	}}
	if f.Switch {
		step.Kind = operation.UnderWay
	}
	return step
}

// sayItContinues sets the message for Ctrl-C during a switchover.
func (move *Move) sayItContinues(r *operation.Run, p overview.PairStatus) {
	message := fmt.Sprintf("interrupted: the switch of %s continues if it has already started", p.Called())
	hint := "ftctl status"
	if p.Mechanism.Has(ft.Switchover) {
		hint = "to keep the guest where it is: ftctl cancel --switchover " + text.Shell(p.Called())
	}
	var rest []string
	for _, g := range r.GuestsOfSteps() {
		if g != move.Guest {
			rest = append(rest, g.Name)
		}
	}
	if len(rest) > 0 {
		message += "; " + phrase.CountOf(len(rest), "other guest was not moved", "other guests were not moved")
		hint += "; to move the rest, run " + text.Command("ftctl switch", rest...)
	}
	if move.Leaves != "" {
		message, hint = move.midway(operation.GuestOf(r.Status, move.Pair).Host, message)
	}
	r.IfInterrupted(message, hint)
}

// report shows the result of a switchover that has succeeded. p is the pair as it was before.
func (m *Mover) report(ctx context.Context, r *operation.Run, move *Move, p overview.PairStatus, v wire.FailoverView) {
	f := v.Record.Failover
	verb := "is running"
	if f.Off {
		verb = "is"
	}
	line := fmt.Sprintf("%s %s on %s, after %v", p.Called(), verb, f.To, f.Ended.Sub(f.At).Round(100*time.Millisecond))
	r.ShowResult(v, line)
	r.Record(move.Guest, line)
	m.unsettled = append(m.unsettled, p)
	r.ForgetInterruption()
	if !move.hasArrived {
		r.IfInterrupted(move.midway(f.To, "interrupted"))
	}
	if m.SettlesEach || !move.hasArrived {
		m.settle(ctx, r)
	}
}

// afterFailure returns the error of a switchover that has failed with err. f is nil if it has not begun, or if its outcome is unknown.
// The step is repeated if the cause was a plan, a libvirt job, the start of a shut-off guest, or a restart of the replica.
func (move *Move) afterFailure(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus, f *ft.Failover, err error) error {
	switch {
	case operation.IsWaitedFor(err):
		return plans.Retry(ctx, l, r, err)
	case f != nil && isLost(r.Status, f.From): // The guest does not stay there.
		why := fmt.Sprintf("the switchover of %s to %s has failed, because %s is lost", p.Called(), f.To, f.From)
		return exit.New(exit.Failed, why, text.Command("ftctl status", p.Called())+" shows whether it has been failed over")
	case r.IsEnding() || f == nil && !operation.IsBusy(err):
		return err
	case f != nil && f.Refused == ft.RefusedMember:
		move.veto(r, f.Detail)
		return nil
	}
	move.failures++
	if move.failures < attemptsMax {
		switch hasPassed, waitErr := move.awaitCause(ctx, l, r, p, f, err); {
		case waitErr != nil:
			return waitErr
		case hasPassed:
			// Cancelling a switchover during the memory transfer terminates the replica's QEMU, for example.
			awaitProtection(ctx, l, r, p, resyncTimeout, true)
			return operation.Again(err, operation.NoLimit)
		}
	}
	if e, isExplained := errors.AsType[*exit.Error](err); isExplained && f != nil {
		e.Hint = cmp.Or(lostReplicaHint(ctx, l, r, p), e.Hint)
	}
	return err
}

func isLost(s overview.Status, host ft.HostID) bool {
	h := s.HostsByName()[host]
	return h != nil && h.State == ft.StateDead
}

// veto notes that a guest's application has vetoed its switchover.
func (move *Move) veto(r *operation.Run, why string) {
	if len(move.vetoes) == len(vetoDelays) {
		move.hasEnded = true
		r.RecordFailure(move.Guest, errors.New(why))
	} else {
		delay := vetoDelays[len(move.vetoes)]
		move.notBefore = time.Now().Add(delay)
		r.Say("%s; retrying in %v", why, delay)
	}
	move.vetoes = append(move.vetoes, why)
}

// awaitCause finds out whether the cause of a failed switchover passes, and waits until it has.
func (a *attempts) awaitCause(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus, f *ft.Failover, err error) (hasPassed bool, _ error) {
	if f != nil && f.Off {
		if wasStarted, _ := r.Await(ctx, lossReportTimeout, func() bool { return viewOf(ctx, l, p).PrimaryIsServing }); wasStarted {
			r.Say("%s was started in the meantime, and will move when its replica is in sync again", p.Called())
			return true, nil
		}
	}
	if f != nil && f.Refused == ft.RefusedRestarted {
		r.Say("the replica of %s on %s is restarting without blocking writes; the switch continues when the replica has caught up", p.Called(), f.To)
		awaitProtection(ctx, l, r, p, lossReportTimeout, false)
		return true, nil
	}
	waited, jobErr := AwaitJob(ctx, l, r, p)
	hasPassed = waited || operation.IsBusy(err) || a.afterJob
	a.afterJob = waited
	return hasPassed, jobErr
}

// awaitProtection waits until the leader knows that a guest is protected, or that it is not. The caller continues in any case.
func awaitProtection(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus, limit time.Duration, isProtected bool) {
	_, _ = r.Await(ctx, limit, func() bool {
		protection := viewOf(ctx, l, p).Protection
		return protection == nil || (protection.State == ft.ProtectionProtected) == isProtected
	})
}

// lostReplicaHint returns a hint if a mirrored guest has lost its replica in a failed switchover, and an empty string otherwise.
func lostReplicaHint(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus) (hint string) {
	_, _ = r.Await(ctx, lossReportTimeout, func() bool { // The hint is optional.
		switch v := viewOf(ctx, l, p); {
		case v.Protection == nil:
			return true
		case v.Protection.State == ft.ProtectionSeeding:
			hint = p.Called() + " is unprotected now, until its replica is in sync again; see ftctl status"
		case v.Protection.State == ft.ProtectionUnprotected, v.Protection.State == ft.ProtectionDegraded && v.To == "":
			hint = fmt.Sprintf("%s is unprotected now; %s shows when it gets a replica again", p.Called(), text.Command("ftctl status", p.Called()))
		}
		return hint != ""
	})
	return hint
}
