package instant

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"ftagent/internal/archive/stream"
	"ftagent/internal/ft/wire"
)

const (
	// verdictMargin is how much longer than the archive a host waits at a step. It then closes the connection, so that an archive
	// cannot keep a replica locked.
	verdictMargin = time.Second
	// holdTimeout is the timeout of the request for a hold. A later answer would be useless, because the hold would have ended.
	holdTimeout = time.Second
	// refreezeAfter is how old a freeze may be when the slowest member has finished its own. It leaves time for the capture.
	refreezeAfter = 3 * time.Second
)

// AskHost sends a request to the guest's host. It fills in the sender, the guest and the replica.
type AskHost func(context.Context, wire.CaptureRequest) (wire.CaptureAnswer, error)

// Attendee is the part that a replica's host has in an instant. For a running guest, call Prepare, Hold and Release in this order,
// and start the capture after Hold. For a guest that is shut off, call StayOff. All methods do nothing once the guest has stopped
// taking part. The zero value has never taken part.
//
// The restore points of an instant are consistent because of one invariant: from before a guest's capture until all members are
// captured, none of its writes is acknowledged. No capture can then contain a write that depends on one that another is missing.
type Attendee struct {
	conn      *stream.Conn
	ask       AskHost
	takesPart bool
	isOff     bool
	hold      string // the ID of the hold, or empty if there is none
	result    stream.Attendance
}

// Attend returns the Attendee for a pass on conn.
func Attend(ctx context.Context, conn *stream.Conn, ask AskHost) Attendee {
	a := Attendee{conn: conn, ask: ask, takesPart: true}
	answer, err := ask(ctx, wire.CaptureRequest{Do: wire.CaptureIsOff})
	if err != nil {
		a.leave(err)
	}
	a.isOff = answer.IsOff
	return a
}

// IsOff reports whether the guest was shut off when the pass began.
func (a *Attendee) IsOff() bool { return a.isOff }

// NeedsCapture reports whether the guest takes part and is running. It is then captured even if it has not written.
func (a *Attendee) NeedsCapture() bool { return a.takesPart && !a.isOff }

// Result returns what the host reports at the end of the pass.
func (a *Attendee) Result() stream.Attendance { return a.result }

// Prepare calls freeze once all members are prepared, and returns its result when all have done so. It calls freeze even if the guest
// takes no part. A guest thaws automatically after a few seconds, so Prepare repeats a freeze that had to wait for a slower one.
func (a *Attendee) Prepare(ctx context.Context, freeze func() (thaw func())) (thaw func()) {
	a.meet(ctx, prepared)
	thaw = freeze()
	frozenAt := time.Now()
	a.meet(ctx, frozen)
	if time.Since(frozenAt) > refreezeAfter {
		thaw()
		thaw = freeze()
	}
	a.meet(ctx, refrozen)
	return thaw
}

// Hold waits until all members are about to be captured, and then holds the guest's writes. If it returns true, the replica has
// every acknowledged write and has just answered a heartbeat.
func (a *Attendee) Hold(ctx context.Context) bool {
	if !a.meet(ctx, locked) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	id := rand.Text()
	if _, err := a.ask(ctx, wire.CaptureRequest{Do: wire.CaptureHold, Hold: id}); err != nil {
		a.leave(err)
		return false
	}
	a.hold = id
	return true
}

// Release ends the hold when all members are captured. If captureErr is not nil, this guest's capture has not started, and the
// hold ends at once.
func (a *Attendee) Release(ctx context.Context, captureErr error) {
	if a.hold == "" {
		return
	}
	if captureErr != nil {
		a.leave(captureErr)
	}
	a.meet(ctx, captured)
	answer, err := a.ask(context.WithoutCancel(ctx), wire.CaptureRequest{Do: wire.CaptureRelease, Hold: a.hold})
	a.conclude(err)
	a.result.Held = answer.Held
}

// StayOff takes a guest that is shut off through all steps, and then checks that it is still shut off. The caller must already
// track changes to the replica, and report its pass as exact only if there are none.
func (a *Attendee) StayOff(ctx context.Context) {
	if !a.isOff {
		return
	}
	for s := range stepTimeouts {
		a.meet(ctx, step(s))
	}
	answer, err := a.ask(ctx, wire.CaptureRequest{Do: wire.CaptureIsOff})
	if err == nil && !answer.IsOff {
		err = errors.New("it was started during the backup")
	}
	a.conclude(err)
}

// conclude records the result after the last step. err is why the invariant may have been violated, or nil.
func (a *Attendee) conclude(err error) {
	a.result.Together = a.takesPart && err == nil
	if err != nil {
		a.result.Left = err.Error()
	}
}

// meet waits until all members have reached a step, and reports whether the guest still takes part.
func (a *Attendee) meet(ctx context.Context, s step) bool {
	if !a.takesPart {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeouts[s]+verdictMargin)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = a.conn.Close() })() // the pass fails at its next message
	var answer verdict
	a.takesPart = a.conn.Send(arrival{Arrived: true}) == nil && a.conn.Receive(&answer) == nil && answer.Together
	return a.takesPart
}

// leave tells the archive at once that the guest cannot take part, so that the holds of the other members end.
func (a *Attendee) leave(why error) {
	a.takesPart = false
	_ = a.conn.Send(arrival{Arrived: true, Left: why.Error()}) // the pass fails at its next message
}
