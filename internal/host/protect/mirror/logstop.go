package mirror

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
)

// endLogsTimeout is how long a stopping agent may take to remove the filter nodes (guards) of all activity logs.
const endLogsTimeout = 10 * time.Second

var errStopping = errors.New("its agent is stopping")

// EndLogs ends all activity logs before the agent stops. Call it while libvirt and the workers are still available. While no agent
// runs, nothing could switch off a log that slows a guest down.
func (d *Driver) EndLogs(ctx context.Context) {
	if d.Logs == nil {
		return
	}
	d.Logs.stopping.Store(true)
	ctx, cancel := clock.WithTimeout(ctx, endLogsTimeout)
	defer cancel()
	var work []func(context.Context)
	for _, g := range d.Workers.Newest().Guests {
		if !d.needsLogKept(g) {
			continue
		}
		work = append(work, func(ctx context.Context) {
			if err := d.endLogForStop(ctx, g); err != nil {
				d.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest may keep the filters of its activity log until an agent runs again")
			}
		})
	}
	clock.All(ctx, work)
}

// endLogForStop ends one guest's activity log. It waits for exclusive access only if the guest has guards to remove, because a
// resync can keep a guest busy for hours.
func (d *Driver) endLogForStop(ctx context.Context, g ft.Guest) error {
	end := func(ctx context.Context, j *Job) error { return j.endLog(ctx, "the agent was restarted") }
	for {
		err := (&logging{Driver: d, guest: g}).withExclusiveJob(ctx, end)
		if err == nil || d.isWithoutGuards(ctx, g.UUID) {
			return nil
		}
		if worker.Postponed(err) != nil || clock.Sleep(ctx, protect.PollEvery) != nil {
			return err
		}
	}
}

// isWithoutGuards reports whether QEMU confirms that a guest has no filter nodes of an activity log.
func (d *Driver) isWithoutGuards(ctx context.Context, uuid string) bool {
	without := false
	err := protect.UnlessBlocked(ctx, d.Hypervisor, uuid, func(q protect.QEMU) error {
		graph, err := q.Graph(ctx)
		without = !datapath.HasGuards(graph)
		return err
	})
	return err == nil && without
}
