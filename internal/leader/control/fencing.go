package control

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// This file implements "ftctl fence". To fence a host is to power it off through a fence device, such as its BMC, so that its
// guests can safely start elsewhere. A request is only validated and queued here, and Core.beginFences starts it.

// fenceTestTimeout limits how long a fence test waits for a device to say whether a host is on. It is shorter than the API's
// own timeout for a request.
const fenceTestTimeout = 20 * time.Second

// Fencing describes a host's fence devices, the guests that a fence would stop, why a fence would be refused, and the host's
// latest fence under this leader.
func (b API) Fencing(_ context.Context, h ft.HostID) (wire.FenceView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FenceView{}, err
	}
	v := l.View()
	host := v.Host(h)
	if host == nil {
		return wire.FenceView{}, lookup.NoHost(&v, h)
	}
	resp := wire.FenceView{Host: h, State: host.State, By: b.Host, Devices: []ft.FenceDevice{}}
	for _, d := range b.DevicesOf(h) {
		resp.Devices = append(resp.Devices, ft.FenceDevice{Agent: d.Agent})
	}
	switch {
	case h == b.Host:
		resp.Refused = reasons.FenceOfLeader.With(h).Fault(ft.FaultRefused)
	case !b.MajorityWithout(h):
		resp.Refused = reasons.FenceCostsMajority.With(h).Fault(ft.FaultRefused)
	case len(resp.Devices) == 0:
		resp.Refused = reasons.LeaderHasNoFenceDevice.With(h, b.Host).Fault(ft.FaultRefused)
	}
	for _, g := range host.Guests {
		if !g.State.Active() || host.Off {
			continue
		}
		guest := ft.FencedGuest{Name: g.Name}
		if g.Pair != nil {
			guest.Pair, guest.Role = g.Pair.Name, g.Pair.Role
		}
		resp.Guests = append(resp.Guests, guest)
	}
	slices.SortFunc(resp.Guests, func(a, b ft.FencedGuest) int { return cmp.Compare(a.Name, b.Name) })
	if f, exists := l.FenceOutcome(h); exists {
		resp.Phase = f.Phase
		resp.Detail = f.Detail
		// The ledger drops its record of a fence when the host is seen again, which means that it is not off.
		if committed := b.Voter.Ledger(); f.Phase == ft.FenceOff && committed.Controls.Fence(h) == nil {
			resp.Phase = ft.FenceFailed
			resp.Detail = reasons.SeenSinceFence.With(f.Detail).String()
		}
	}
	return resp, nil
}

// Fence starts to power a host off at an operator's request, and returns without waiting for the result. With r.Test, it only
// asks the host's devices whether the host is on.
func (b API) Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	resp, err := b.Fencing(ctx, r.Host)
	if err != nil {
		return resp, err
	}
	if r.Test {
		resp.Devices = b.QueryPower(ctx, r.Host, fenceTestTimeout)
		return resp, nil
	}
	switch {
	case resp.Phase == ft.FenceRunning:
		return resp, nil // The host is already being fenced.
	case resp.Refused != nil:
		return resp, resp.Refused
	}
	l, err := b.leading()
	if err != nil {
		return resp, err
	}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryFence, Target: string(r.Host), AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}}); err != nil {
		return resp, loop.WriteFault(err, string(r.Host)+" is being switched off")
	}
	l.log.Warn().Str("host", string(r.Host)).Str("by", r.By).Str("reason", r.Reason).Msg("host is being switched off")
	l.RequestFence(r)
	l.Wake()
	return b.Fencing(ctx, r.Host)
}
