package archive

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
)

// This file has one guest's part in an instant of several guests. The guest first catches up with its replica, in a slot like any
// backup. When all members have done so, each runs one last pass with a capture. That pass needs no slot, because an instant can
// have more members than there are slots.

const (
	// The members catch up again, at most catchUpsMax times in all, if it has taken longer than catchUpShort. That keeps the
	// captures small.
	catchUpsMax  = 3
	catchUpShort = 10 * time.Second
)

// pullTogether takes the restore point of an appointment. If the instant fails, the restore point is marked as separate.
func (w *guestWorker) pullTogether(ctx context.Context, puller Puller, at *appointment) (point store.Point, received uint64, err error) {
	run, err := puller.begin(w.guest)
	if err != nil {
		at.Leave(err.Error())
		return point, 0, err
	}
	defer clock.Go(ctx, func(ctx context.Context) { w.yieldToRequest(ctx, at) })()
	last, err := w.passTogether(ctx, run, at)
	if err != nil {
		at.Leave(err.Error())
	}
	w.updateState(func(state *workerState) { state.leftBecause = at.Separate() })
	if last == nil {
		puller.Separate = at.Separate()
		point, received, err = w.pullInSlot(ctx, puller)
		return point, received + run.received, err
	}
	// No restore point may name the instant before every member has all its data.
	if at.Meet(ctx, at.patience).Together {
		run.instant = at.ID
		w.log.Info().Str("guest", last.guest.Name).Str("instant", at.ID).Dur("held_ms", last.end.Attendance.Held).Msg("guest captured together with others")
		for _, other := range at.members {
			if other != w {
				run.with = append(run.with, other.guest.UUID)
			}
		}
	} else {
		run.Separate = at.Separate()
	}
	point, err = run.publish(ctx, last)
	return point, run.received, err
}

// yieldToRequest abandons a slow instant if a restore point of this guest alone is requested. A rollback, for example, must not
// wait for the transfers of other guests.
func (w *guestWorker) yieldToRequest(ctx context.Context, at *appointment) {
	for clock.Sleep(ctx, catchUpShort) == nil {
		if request := w.requests.next(); request.ID != "" && len(request.With) <= 1 {
			at.Leave("a restore point of it was requested meanwhile")
		}
	}
}

// passTogether runs the passes of an appointment. It returns the last one if that is exact, even if the instant has failed.
func (w *guestWorker) passTogether(ctx context.Context, run *pull, at *appointment) (*exactPass, error) {
	if at.Separate() != "" {
		return nil, nil
	}
	var caughtUpAt time.Time
	for range catchUpsMax {
		if err := w.catchUpFor(ctx, run, at); err != nil {
			return nil, err
		}
		meeting := at.Meet(ctx, at.patience)
		if !meeting.Together {
			return nil, nil
		}
		caughtUpAt = meeting.At
		if meeting.After < catchUpShort {
			break
		}
	}
	run.member = &at.Member
	last, err := run.passFromAny(ctx, math.MaxUint64)
	if last == nil {
		return nil, cmp.Or(err, errors.New("its replica was not captured"))
	}
	last.began = caughtUpAt
	return last, run.checkAttendance(ctx, last)
}

// catchUpFor catches up for an appointment. A requested instant has no next turn, so it is retried like any request, for example
// until the replica of a guest that has just started is in sync.
func (w *guestWorker) catchUpFor(ctx context.Context, run *pull, at *appointment) error {
	for began := time.Now(); ; {
		err := w.inSlot(ctx, run.catchUp)
		mayRetry := at.request.ID != "" && at.Separate() == "" && time.Since(began) < requestTimeout
		if err == nil || !mayRetry || clock.Sleep(ctx, requestRetryInterval) != nil {
			return err
		}
	}
}

// catchUp brings the draft up to date, without a capture.
func (p *pull) catchUp(ctx context.Context) error {
	_, err := p.passFromAny(ctx, 0)
	if errors.Is(err, store.ErrOtherDisks) {
		_, err = p.passFromAny(ctx, 0)
	}
	return err
}

// checkAttendance returns an error unless the last pass of an appointment shows the guest as it was at the instant.
func (p *pull) checkAttendance(ctx context.Context, last *exactPass) error {
	attendance := last.end.Attendance
	if !attendance.Together {
		return errors.New(cmp.Or(attendance.Left, "its writes were not held"))
	}
	if attendance.Held > 0 {
		return nil
	}
	// The guest was shut off on its host. Only the leader knows that no failover has started it elsewhere.
	guest, err := p.lookUpGuest(ctx)
	if err == nil && guest.Replicas[p.draft.Host] != last.guest.Replicas[p.draft.Host] {
		err = errors.New("its replica is no longer in sync")
	}
	return err
}
