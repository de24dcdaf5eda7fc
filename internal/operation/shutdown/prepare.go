package shutdown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
)

// This file runs on the host that shuts down. It submits the goal, and limits how long the shutdown waits for it.

const (
	// leaveTimeout is the timeout for moving all guests away. The timeout of ftagent-shutdown.service is slightly longer.
	leaveTimeout = 10 * time.Minute
	// announcementWait is how long a host waits for other hosts to announce their shutdown before it moves a guest. The clients of
	// Network UPS Tools poll every five seconds.
	announcementWait = 7 * time.Second
	// lastMoveGrace is how long the shutdown waits for a move that is in progress when no more guests may move.
	lastMoveGrace = 20 * time.Second
)

// Agent is the agent of the host that shuts down.
type Agent interface {
	operation.Cluster
	// PrepareShutdown announces the host's shutdown, and makes sure that the other hosts can continue without it.
	PrepareShutdown(ctx context.Context) error
}

// Prepare does everything that must precede the stop of a host's guests in a shutdown. c is the host's configuration. The shutdown
// continues in any case, so the error only names the guests that stay.
func Prepare(ctx context.Context, agent Agent, c *config.Config, out io.Writer) error {
	// Prepare before moving any guest, so that no guest moves here from a host that is shutting down at the same time. If
	// guests are to be moved, an error is ignored, because the request is repeated afterwards.
	err := agent.PrepareShutdown(ctx)
	if !c.Protect.MovesOnShutdown() {
		return err
	}
	log := operation.Lines(func(line string) {
		_, _ = fmt.Fprintln(out, line) // A failure to write the log must not stop the moves.
	})
	d := &departure{agent: agent, host: c.Host.Name, log: log, deadline: time.Now().Add(leaveTimeout), isHandled: map[string]bool{}}
	return errors.Join(d.leave(ctx), agent.PrepareShutdown(ctx))
}

// departure has the guests of one host moved away.
type departure struct {
	agent    Agent
	host     ft.HostID
	log      operation.Log
	deadline time.Time

	hasSubmitted bool
	isHandled    map[string]bool // isHandled has the pairs for which an operation has ended, and errs has the errors of those operations.
	errs         []error
}

func (d *departure) newRun() *operation.Run {
	return operation.Local(d.agent.Status, operation.Running, ft.AuditInfo{By: "the shutdown of " + string(d.host)}, d.log)
}

func (d *departure) leave(ctx context.Context) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithDeadline(ctx, d.deadline)
	defer cancel()
	r := d.newRun()
	watcher.Go(func() { d.cancelWhenMovesEnd(ctx, cancel) })
	isKnown := r.Refresh(ctx) == nil && r.Status.Leader != nil
	if isKnown && len(guestsToMove(r.Status, d.host)) == 0 {
		return nil
	}
	_, err := r.Await(ctx, announcementWait, func() bool { return false })
	if err = cmp.Or(err, r.Refresh(ctx)); err != nil {
		return fmt.Errorf("no guests are moved: %w", err)
	}
	err = r.Try(ctx, func() error { return d.submit(ctx, r) })
	if ctx.Err() != nil {
		err = fmt.Errorf("no more guests are moved: %w", ctx.Err())
	}
	return errors.Join(append(d.errs, err)...)
}

// cancelWhenMovesEnd calls cancel when guests have been unable to move for lastMoveGrace. Without this limit, a switchover whose
// leader or destination has shut down would hold up the shutdown until leaveTimeout. It returns when ctx ends.
func (d *departure) cancelWhenMovesEnd(ctx context.Context, cancel func()) {
	grace := time.AfterFunc(lastMoveGrace, cancel)
	defer grace.Stop()
	r := d.newRun()
	_, _ = r.Await(ctx, operation.NoLimit, func() bool { // The only error is the end of ctx.
		if checkGuestsMayLeave(r.Status, d.host) == nil {
			grace.Reset(lastMoveGrace)
		}
		return false
	})
}

// errMoreGuests makes the departure look at the host again, because a switchover that was under way may have brought a further guest.
var errMoreGuests = errors.New("the host may have further guests")

// submit has the guests moved for which no operation has ended yet. It asks to be tried again until there are none.
func (d *departure) submit(ctx context.Context, r *operation.Run) error {
	pairs := slices.DeleteFunc(guestsToMove(r.Status, d.host), func(p overview.PairStatus) bool { return d.isHandled[p.Name] })
	switch obstacle := checkGuestsMayLeave(r.Status, d.host); {
	case errors.Is(obstacle, errNoLeader) && d.hasSubmitted: // An election must not end the moves.
		return operation.Again(obstacle, operation.NoLimit)
	case len(pairs) == 0:
		return nil
	case obstacle != nil:
		d.log.Say("the guests will shut down with %s: %v", d.host, obstacle)
		return nil
	}
	d.hasSubmitted = true
	err := d.reach(ctx, r, &Leave{Scope: operation.ScopeOfPairs(r.Status, pairs...), Host: d.host, Within: time.Until(d.deadline)})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && operation.FaultOf(err).Code == ft.FaultUnavailable { // If the operation still runs, the next one replaces it.
		return operation.Again(err, operation.NoLimit)
	}
	for _, p := range pairs {
		d.isHandled[p.Name] = true
	}
	d.errs = append(d.errs, err)
	return operation.Again(errMoreGuests, operation.NoLimit)
}

// reach has a goal reached, and logs its steps.
func (d *departure) reach(ctx context.Context, r *operation.Run, goal *Leave) error {
	show := func(_ context.Context, remark wire.Remark) error {
		d.log(remark)
		return nil
	}
	c := client.Fallback{
		Client: client.Client{Cluster: d.agent, Show: show, By: r.By, Timeout: time.Minute, NoteChange: func() {}},
		Status: d.agent.Status,
		Plan: func(ctx context.Context, s *operation.State) (operation.Effect, error) {
			return goal.Plan(ctx, d.agent, s)
		},
	}
	// The round holds the claims on the guests of a host that it reboots. An operation would replace the round.
	if isRebootedByRound(r.Status, d.host) {
		return c.RunHere(ctx)
	}
	return c.Do(ctx, goal, client.Checked{})
}

// isRebootedByRound reports whether a round of maintenance has handed a host to the operator's program.
func isRebootedByRound(s overview.Status, host ft.HostID) bool {
	if s.Controls == nil || !slices.Contains(s.Controls.Maintenance.Batch(), host) {
		return false
	}
	phase := s.Controls.Maintenance.Phase
	return phase == ft.MaintenanceWorking || phase == ft.MaintenanceReturning
}
