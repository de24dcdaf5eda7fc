package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/config"
	"ftagent/internal/ft"
)

const (
	// leaveTimeout is the timeout for moving all guests away. The timeout of ftagent-shutdown.service is slightly longer.
	leaveTimeout = 10 * time.Minute
	// announcementWait is how long a host waits for other hosts to announce their shutdown before it moves a guest. The clients of
	// Network UPS Tools poll every five seconds.
	announcementWait = 7 * time.Second
	// lastMoveGrace is how long the shutdown waits for a move that is in progress when no more guests may move.
	lastMoveGrace = 20 * time.Second
	// leaveCheckInterval is how often a host checks, during a move, whether guests may still move.
	leaveCheckInterval = 2 * time.Second
)

// LocalAgent is the agent of the host on which a workflow runs.
type LocalAgent interface {
	Cluster
	// PrepareShutdown announces the host's shutdown, and makes sure that the other hosts can continue without it.
	PrepareShutdown(ctx context.Context) error
}

// PrepareShutdown does everything that must precede the stop of a host's guests in a shutdown. c is the host's configuration.
func PrepareShutdown(ctx context.Context, agent LocalAgent, c *config.Config, log io.Writer) error {
	// Prepare before moving any guest, so that no guest moves here from a host that is shutting down at the same time. If
	// guests are to be moved, an error is ignored, because the request is repeated afterwards.
	err := agent.PrepareShutdown(ctx)
	if !c.Protect.MovesOnShutdown() {
		return err
	}
	r := &Runner{Cluster: agent, Report: Lines{To: log}, By: "the shutdown of " + string(c.Host.Name), Timeout: time.Minute}
	return errors.Join(r.LeaveHost(ctx, c.Host.Name), agent.PrepareShutdown(ctx))
}

// LeaveHost switches the protected guests of a host that is shutting down over to their replicas, in order of priority. It runs
// unattended, and the shutdown continues in any case. A guest that cannot move now therefore stays, and the returned error
// names each such guest.
//
// No guest is moved during a pause, or once a second host shuts down. The whole cluster may then be shutting down on a UPS, whose
// battery is needed to stop the guests cleanly.
func (r *Runner) LeaveHost(ctx context.Context, host ft.HostID) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	watcher.Go(func() {
		r.awaitEndOfMoves(ctx, host)
		cancel()
	})
	if s, err := r.Cluster.Status(ctx); err == nil && s.Leader != nil && len(guestsToMove(s, host)) == 0 {
		return nil
	}
	if err := clock.Sleep(ctx, announcementWait); err != nil {
		return fmt.Errorf("no guests are moved: %w", err)
	}
	return r.moveGuestsOff(ctx, host)
}

// awaitEndOfMoves returns when ctx ends, or when guests have been unable to move for lastMoveGrace. Without this limit, a
// switchover whose leader or destination has shut down would hold up the shutdown until leaveTimeout.
func (r *Runner) awaitEndOfMoves(ctx context.Context, host ft.HostID) {
	for deadline := time.Now().Add(lastMoveGrace); time.Now().Before(deadline); {
		if clock.Sleep(ctx, leaveCheckInterval) != nil {
			return
		}
		asking, cancel := context.WithDeadline(ctx, deadline)
		s, err := r.Cluster.Status(asking)
		cancel()
		if err == nil && whyNoGuestLeaves(s, host) == "" {
			deadline = time.Now().Add(lastMoveGrace)
		}
	}
}

// whyNoGuestLeaves returns why the guests of a host that is shutting down must stay there, or an empty string if they may move.
func whyNoGuestLeaves(s ft.Status, host ft.HostID) string {
	if s.Leader == nil {
		return "the cluster has no leader"
	}
	if pause := PauseOf(s); pause != nil {
		return pause.String()
	}
	for _, other := range s.Hosts {
		if other.ShutsDown && other.Name != host {
			return fmt.Sprintf("%s is shutting down too", other.Name)
		}
	}
	return ""
}

// guestsToMove returns the mirrored and COLO guests on a host that are meant to keep running.
func guestsToMove(s ft.Status, host ft.HostID) []ft.PairStatus {
	return slices.DeleteFunc(slices.Clone(s.Pairs), func(p ft.PairStatus) bool {
		if p.Protection == nil || !isOn(p.Primary, []ft.HostID{host}) {
			return true
		}
		guest := GuestOf(s, p.Name)
		return guest.State == ft.ServiceOff || guest.StoppedWithAll
	})
}

// moveGuestsOff moves the guests of a host one at a time. If a switchover fails, the guest's other replicas are tried after the
// other guests have had their turn.
func (r *Runner) moveGuestsOff(ctx context.Context, host ft.HostID) error {
	tried := map[string][]ft.HostID{} // The destinations that were tried, by pair.
	staying := map[string]error{}     // The first error of each pair that has not moved.
	result := func(last error) error {
		var all []error
		for _, name := range slices.Sorted(maps.Keys(staying)) {
			all = append(all, staying[name])
		}
		return errors.Join(append(all, last)...)
	}
	for {
		s, err := r.Cluster.Status(ctx)
		if err != nil {
			return result(fmt.Errorf("no more guests are moved: %w", err))
		}
		remaining := slices.DeleteFunc(guestsToMove(s, host), func(p ft.PairStatus) bool {
			moved := tried[p.Name] != nil && staying[p.Name] == nil
			// Aimed only chooses a host that was tried already if no other replica exists.
			return moved || slices.Contains(tried[p.Name], firstReplica(WithBestDestination(s, p, tried[p.Name]...)))
		})
		if len(remaining) == 0 {
			return result(nil)
		}
		if why := whyNoGuestLeaves(s, host); why != "" {
			r.Report.Say("the guests will shut down with %s: %s", host, why)
			return result(nil)
		}
		p := slices.MinFunc(remaining, func(a, b ft.PairStatus) int {
			return cmp.Or(len(tried[a.Name])-len(tried[b.Name]), b.Protection.Start.Priority-a.Protection.Start.Priority)
		})
		p = WithBestDestination(s, p, tried[p.Name]...)
		tried[p.Name] = append(tried[p.Name], firstReplica(p))
		if err := r.switchWithoutWaiting(ctx, s, p); err != nil {
			staying[p.Name] = cmp.Or(staying[p.Name], fmt.Errorf("%s will shut down with %s: %w", p.Called(), host, err))
		} else {
			delete(staying, p.Name)
		}
	}
}

// firstReplica returns the host of a pair's first secondary, or an empty string if it has none.
func firstReplica(p ft.PairStatus) ft.HostID {
	return cmp.Or(p.FirstSecondary(), &ft.InstanceStatus{}).Host
}

// switchWithoutWaiting switches one guest over. It returns an error instead of waiting for a backup or a resync.
func (r *Runner) switchWithoutWaiting(ctx context.Context, s ft.Status, p ft.PairStatus) error {
	if err := MaySwitch(p); err != nil {
		return err
	}
	if err := r.checkSnapshots(ctx, p); err != nil {
		return err
	}
	switch job := r.leaderViewOf(ctx, p).Job; {
	case p.Protection.State != ft.ProtectionProtected:
		return fmt.Errorf("it is %v", p.Protection.State)
	case isClosed(s, p.FirstSecondary().Host):
		return fmt.Errorf("%s accepts no guests: it is cordoned, drained or shutting down", p.FirstSecondary().Host)
	case job != "":
		return ft.BusyWith(p.Called(), job)
	case sharesDisks(p):
		return r.switchShared(ctx, p)
	}
	v, err := r.switchOnce(ctx, p)
	if err == nil {
		r.Report.Say("%s is running on %s", p.Called(), v.Record.Failover.To)
	}
	return err
}

// Lines is the Reporter for an unattended operation. It confirms everything, and writes the steps to a log.
type Lines struct {
	discard
	To io.Writer
}

// Say writes a line.
func (l Lines) Say(format string, args ...any) {
	_, _ = fmt.Fprintf(l.To, format+"\n", args...) // A failure to write the log must not stop the operation.
}
