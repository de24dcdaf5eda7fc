package fencing

import (
	"context"
	"strings"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
)

// To fence a host is to power it off through a fence device, such as its BMC. If the leader's own attempt fails, it asks the
// other voters to try. Helper runs the fence on such a voter. The leader (voting.VoterAPI.FenceHost)
// repeats its order to poll for the result.

const (
	// FencePollInterval is how often the leader asks a voter for the progress of a fence.
	FencePollInterval = time.Second
	// fenceAbandonTimeout is how long a voter continues a fence after the leader has stopped asking about it. The limit keeps a
	// fence that is no longer wanted from powering a host off later.
	fenceAbandonTimeout = 10 * time.Second
)

// Helper runs on a voter, and powers hosts off on behalf of a leader that cannot reach their fence devices itself.
type Helper struct {
	Devices
	kicks loop.Signal

	mu   sync.Mutex
	jobs map[ft.HostID]*fenceJob
}

// fenceJob is a fence that this voter runs for the leader.
type fenceJob struct {
	order wire.FenceOrder
	// lastPolledAt is when the leader last asked about the fence.
	lastPolledAt time.Time
	outcome      wire.FenceOutcome
	cancel       context.CancelFunc // cancel is nil until the fence has started.
}

// NewHelper returns a helper, which powers no host off until Run is called.
func NewHelper(d Devices) *Helper {
	return &Helper{Devices: d, kicks: loop.NewSignal(), jobs: map[ft.HostID]*fenceJob{}}
}

// Run starts the requested fences, and aborts those that the leader has stopped asking about, until ctx ends.
func (f *Helper) Run(ctx context.Context) error {
	var work sync.WaitGroup
	defer work.Wait()
	tick := time.NewTicker(fenceAbandonTimeout / 2)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-f.kicks:
		case <-tick.C:
		}
		f.mu.Lock()
		for h, job := range f.jobs {
			switch {
			case time.Since(job.lastPolledAt) > fenceAbandonTimeout:
				if job.cancel != nil {
					job.cancel()
				}
				delete(f.jobs, h)
			case job.cancel == nil:
				inner, cancel := context.WithCancel(ctx)
				job.cancel = cancel
				work.Go(func() {
					defer cancel()
					f.execute(inner, job)
				})
			}
		}
		f.mu.Unlock()
	}
}

// execute powers off the job's host, and stores the outcome in the job.
func (f *Helper) execute(ctx context.Context, job *fenceJob) {
	by, err := f.PowerOff(ctx, job.order.Host)
	outcome := wire.FenceOutcome{Phase: ft.FenceOff, Detail: by}
	if err != nil {
		outcome = wire.FenceOutcome{Phase: ft.FenceFailed, Detail: strings.ReplaceAll(err.Error(), "\n", "; ")}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	job.outcome = outcome
}

// StartOrPoll returns the progress of the leader's order, and starts the fence if the order is new. A new order aborts an older one for
// the same host.
func (f *Helper) StartOrPoll(o wire.FenceOrder) wire.FenceOutcome {
	f.mu.Lock()
	defer f.mu.Unlock()
	job := f.jobs[o.Host]
	if job == nil || job.order.ID != o.ID {
		if job != nil && job.cancel != nil {
			job.cancel()
		}
		job = &fenceJob{order: o, outcome: wire.FenceOutcome{Phase: ft.FenceRunning}}
		f.jobs[o.Host] = job
		f.kicks.Kick()
	}
	job.lastPolledAt = time.Now()
	return job.outcome
}
