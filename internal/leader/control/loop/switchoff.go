package loop

import (
	"context"
	"maps"
	"slices"
	"strings"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// This file runs the leader's fences. To fence a host is to power it off through a fence device, such as its BMC, so that its
// guests can safely start elsewhere. A fence is requested by an operator, or automatically by a step of the leader. It is first
// queued in Core.fences, and beginFences then starts it in the background. Its result is committed to the ledger, the
// replicated cluster state.

// fencing is the state of a fence that this leader is running or has run.
type fencing struct {
	request wire.FenceRequest
	attempt int // attempt is the number of the automatic attempt, or 0 if an operator requested the fence.
	phase   ft.FencePhase
	detail  string
	cancel  context.CancelFunc // cancel is nil until the fence has started.
}

// syncAutoFences makes the running automatic fences match what the latest step wants. wanted maps each host to the number of
// the attempt.
//
// It aborts a fence that is no longer wanted, because the host is responding again or an operator has paused the cluster. The
// devices may already have received their command by then. Fences that an operator requested are never aborted here.
func (c *Core) syncAutoFences(wanted map[ft.HostID]int) {
	committed := c.o.Raft.Ledger()
	c.mu.Lock()
	defer c.mu.Unlock()
	for h, f := range c.fences {
		isRunningAuto := f.attempt > 0 && f.phase == ft.FenceRunning
		if isRunningAuto && wanted[h] != f.attempt && f.cancel != nil {
			f.cancel()
		}
	}
	for h, attempt := range wanted {
		if f := c.fences[h]; f != nil && f.phase == ft.FenceRunning {
			continue
		}
		// Check the ledger again, because the step may have read it before the end of this attempt was committed. The host must
		// not be fenced a second time.
		if record := committed.Controls.SwitchOff(h); record != nil && record.Running && record.Attempt == attempt {
			c.fences[h] = &fencing{request: wire.FenceRequest{Host: h, Reason: record.Reason}, attempt: attempt, phase: ft.FenceRunning}
			c.o.Wake()
		}
	}
}

// beginFences starts the fences that have been requested and not yet started.
func (c *Core) beginFences(ctx context.Context) {
	var starters []func()
	c.mu.Lock()
	for _, h := range slices.Sorted(maps.Keys(c.fences)) {
		f := c.fences[h]
		if f.phase != ft.FenceRunning || f.cancel != nil {
			continue
		}
		ctx, cancel := clock.WithCancel(ctx)
		f.cancel = cancel
		starters = append(starters, func() {
			c.o.Go(ctx, func(ctx context.Context) {
				defer cancel()
				c.switchHostOff(ctx, f)
			})
		})
	}
	c.mu.Unlock()
	for _, begin := range starters {
		begin()
	}
}

// dropFences aborts all fences when this host stops leading. The next leader may repeat them, and the host may then be powered
// on again, so a late fence from here could kill a healthy host. The caller must hold c.mu.
func (c *Core) dropFences() {
	for _, f := range c.fences {
		if f.cancel != nil {
			f.cancel()
		}
	}
	c.fences = map[ft.HostID]*fencing{}
}

// switchHostOff runs one fence, and writes its result to the ledger unless the fence was aborted. A fence whose result cannot
// be committed counts as failed.
func (c *Core) switchHostOff(ctx context.Context, f *fencing) {
	h := f.request.Host
	e := ledger.Entry{Kind: ledger.EntryFenceResult, Target: string(h), Attempt: f.attempt, AuditInfo: ft.AuditInfo{By: f.request.By, Reason: f.request.Reason}}
	by, err := c.o.PowerOff(ctx, h)
	phase := ft.FenceOff
	e.Detail = by
	if err != nil {
		phase = ft.FenceFailed
		e.Detail = strings.ReplaceAll(err.Error(), "\n", "; ")
	} else {
		e.Seen = new(c.NewestReportVersion(h))
	}
	if ctx.Err() == nil {
		if err := c.Write(ctx, e); err != nil {
			phase = ft.FenceFailed
			e.Detail = reasons.FenceNotStored.With(err).String()
		}
	}
	c.log.Warn().Str("host", string(h)).Stringer("phase", phase).Str("detail", e.Detail).Msg("fencing finished")
	c.mu.Lock()
	f.phase = phase
	f.detail = e.Detail
	c.mu.Unlock()
	c.o.Wake()
}

// NewestReportVersion returns the version of a host's newest report, whether it reached this leader directly or through gossip.
// Any newer report proves that the host has run since it was fenced.
func (c *Core) NewestReportVersion(h ft.HostID) ft.ReportVersion {
	c.mu.Lock()
	newest := c.reports[h].Report.Availability.ReportVersion
	c.mu.Unlock()
	for _, a := range c.o.Inputs().Availabilities {
		if a.Host == h && a.ReportVersion.Newer(newest) {
			newest = a.ReportVersion
		}
	}
	return newest
}

// RequestFence notes an operator's request to power a host off, unless a fence of that host is running. The next step starts it.
func (c *Core) RequestFence(r wire.FenceRequest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.fences[r.Host]; f == nil || f.phase != ft.FenceRunning {
		c.fences[r.Host] = &fencing{request: r, phase: ft.FenceRunning}
	}
}

// FenceOutcome returns the progress of the latest fence of a host in this term, and false if there has been none.
func (c *Core) FenceOutcome(h ft.HostID) (wire.FenceOutcome, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.fences[h]; f != nil {
		return wire.FenceOutcome{Phase: f.phase, Detail: f.detail}, true
	}
	return wire.FenceOutcome{}, false
}
