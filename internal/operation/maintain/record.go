package maintain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Record changes the stored round, for the leader's steps and for ftctl.
//
// The round is in the ledger, so that operators on other machines can pause, abort or take it over. Its Count is its version: each
// change must carry the next Count, and the leader refuses any other, so concurrent changes cannot overwrite each other.
type Record struct {
	Leader Leader
	Run    *operation.Run
	// State is the round as it was last seen. It is nil if the cluster has never had one.
	State *ft.Maintenance
	// Log shows a line of progress.
	Log func(format string, args ...any)

	retriedBecause string
}

var (
	// ErrChanged means that another operator or process has changed the round. Record.State is the new state.
	ErrChanged = errors.New("the maintenance was changed by another command")
	// ErrTakenOver means that another process runs the operator's program now.
	ErrTakenOver = errors.New("the maintenance was taken over by another machine")
)

// RoundIn returns the current or the last round, or nil.
func RoundIn(s overview.Status) *ft.Maintenance {
	if s.Controls == nil {
		return nil
	}
	return s.Controls.Maintenance
}

// Timed returns a function for Record.Log, which begins each line with the time of day in a zone.
func Timed(log operation.Log, zone *time.Location) func(format string, args ...any) {
	return func(format string, args ...any) { log.Say(time.Now().In(zone).Format("15:04:05 ")+format, args...) }
}

// Load reads the status and the round. It waits for a leader.
func (c *Record) Load(ctx context.Context) error {
	err := c.persist(ctx, func() error { return c.Run.Refresh(ctx) })
	if err != nil {
		return err
	}
	c.State = cmp.Or(RoundIn(c.Run.Status), c.State)
	if RoundIn(c.Run.Status) == nil {
		return errors.New("the cluster no longer has a record of the maintenance")
	}
	return nil
}

// Write applies change to a copy of the round, and commits the copy. It returns ErrChanged if someone else has changed the round.
func (c *Record) Write(ctx context.Context, change func(*ft.Maintenance)) error {
	next := *c.State
	next.Count++
	change(&next)
	return c.persist(ctx, func() error {
		_, err := c.Leader.Operate(ctx, wire.Operation{Do: ledger.EntryMaintain, Maintenance: &next, Reason: c.Run.Reason, By: c.Run.By})
		if err == nil {
			c.State = &next
			return nil
		}
		if c.Run.Refresh(ctx) != nil || cmp.Or(RoundIn(c.Run.Status), c.State).Count == c.State.Count {
			return err
		}
		if c.State = RoundIn(c.Run.Status); isSameChange(c.State, &next) { // Only the response was lost.
			return nil
		}
		return ErrChanged
	})
}

// isSameChange reports whether two states of a round are the result of the same write.
func isSameChange(a, b *ft.Maintenance) bool {
	if a.Count != b.Count || a.On != b.On {
		return false
	}
	return a.Phase == b.Phase && len(a.Worked) == len(b.Worked)
}

// WriteIf is Write for a change that is made again after someone else's, for as long as it applies to the round.
func (c *Record) WriteIf(ctx context.Context, applies func(*ft.Maintenance) bool, change func(*ft.Maintenance)) error {
	return c.Run.Try(ctx, func() error {
		if c.State.Over() || !applies(c.State) {
			return nil
		}
		return operation.AgainIf(isChanged, c.Write(ctx, change), operation.NoLimit)
	})
}

func isChanged(err error) bool { return errors.Is(err, ErrChanged) }

// Stop puts the round into the stopped phase for a reason, unless it has ended, has stopped, or no longer belongs to owner.
func (c *Record) Stop(ctx context.Context, owner string, why error) error {
	applies := func(m *ft.Maintenance) bool { return m.Phase != ft.MaintenanceStopped && m.On == owner }
	return c.WriteIf(ctx, applies, func(next *ft.Maintenance) {
		if next.Phase != ft.MaintenancePaused {
			next.Before = next.Phase
		}
		next.Phase = ft.MaintenanceStopped
		next.Detail = firstLine(why)
	})
}

// Abort ends the round, reopens the hosts of the current batch, and asks the leader to remove the temporary replicas.
func (c *Record) Abort(ctx context.Context) error {
	for !c.State.Over() { // Run.Try would not repeat the write after a cancellation.
		// The end of the round unpins replicas, and the leader would then copy them away from a host that is still closed.
		if err := c.setDrained(ctx, c.State.Batch(), ledger.EntryUndrain); err != nil {
			return err
		}
		switch err := c.Write(ctx, func(next *ft.Maintenance) { next.Phase = ft.MaintenanceAborted }); {
		case err == nil:
			return c.cleanUp(ctx)
		case !isChanged(err):
			return err
		}
	}
	return nil
}

// cleanUp undoes what the leader's last step may have done after the round was aborted.
func (c *Record) cleanUp(ctx context.Context) error {
	if c.State.Done == len(c.State.Batches) {
		return nil
	}
	err := c.setDrained(ctx, c.State.Batches[c.State.Done], ledger.EntryUndrain)
	_ = c.Run.Refresh(ctx) // The old status has the temporary replicas too, except for the newest ones.
	return errors.Join(err, c.dropTemporary(ctx))
}

// setDrained closes (ledger.EntryDrain) or reopens (ledger.EntryUndrain) each of the hosts.
func (c *Record) setDrained(ctx context.Context, hosts []ft.HostID, do ledger.EntryKind) error {
	request := wire.Operation{Do: do, By: c.Run.By, Reason: "maintenance"}
	request.Abort = do == ledger.EntryUndrain && c.Run.Cancel != nil && c.Run.Cancel.Abort
	for _, h := range hosts {
		request.Target = string(h)
		if err := c.persist(ctx, func() error {
			_, err := c.Leader.Operate(ctx, request)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// ReasonsNotToStop returns the reasons why some hosts cannot be stopped now.
func (c *Record) ReasonsNotToStop(ctx context.Context, hosts []ft.HostID) (why []string, err error) {
	err = c.persist(ctx, func() error {
		s := &c.Run.Status
		switch err := c.Run.Refresh(ctx); {
		case err != nil:
			return err
		case c.hasChanged():
			return ErrChanged
		case !s.Settled:
			return &ft.Fault{Cause: ft.CauseUnsettled, Text: "the view is not settled: " + s.Unsettled}
		}
		run, err := RunInProgress(ctx, c.Leader, s)
		why = JudgeStop(s, hosts, run, c.State.Restart).Why
		return err
	})
	return why, err
}

// hasChanged reports whether the last status has a newer state of the round.
func (c *Record) hasChanged() bool {
	current := RoundIn(c.Run.Status)
	return current == nil || current.Count > c.State.Count
}

// persist sends a request until a leader answers it.
func (c *Record) persist(ctx context.Context, request func() error) error {
	return c.Run.Try(ctx, func() error { return c.againIfPassing(request()) })
}

// againIfPassing has an attempt repeated while there is no leader, because the leader's host may be the one under maintenance. It also
// has it repeated, up to the round's time limit, while the leader's view of the hosts is not settled.
func (c *Record) againIfPassing(err error) error {
	limit := operation.NoLimit
	switch {
	case operation.IsUnsettled(err):
		limit = c.waitTimeout()
	case !HasNoLeader(err):
		return err
	}
	c.sayRetrying(err)
	return operation.Again(err, limit)
}

func (c *Record) sayRetrying(err error) {
	if line := firstLine(err); line != c.retriedBecause {
		c.retriedBecause = line
		c.Log("%s; retrying", line)
	}
}

// HasNoLeader reports whether an error means that no leader has responded.
func HasNoLeader(err error) bool {
	if f, isFault := errors.AsType[*ft.Fault](err); isFault {
		return f.Code == ft.FaultUnavailable
	}
	return exit.Is(err, exit.Unavailable)
}

// waitTimeout limits how long the round waits for a host to become healthy, and for the load to be balanced.
func (c *Record) waitTimeout() time.Duration {
	return cmp.Or(time.Duration(c.State.WaitS)*time.Second, DefaultWait)
}

// ReasonsError joins some reasons into an error of one line. It returns nil if there are none.
func ReasonsError(why []string) error {
	if len(why) == 0 {
		return nil
	}
	return errors.New(strings.Join(why, "; "))
}

// detailMax is the number of bytes of an error that the log and the ledger get.
const detailMax = 1000

func firstLine(err error) string {
	line, _, _ := strings.Cut(fmt.Sprint(err), "\n")
	return line[:min(len(line), detailMax)]
}

// Since returns the time since t, for a line of progress.
func Since(t time.Time) time.Duration { return time.Since(t).Round(time.Second) }
