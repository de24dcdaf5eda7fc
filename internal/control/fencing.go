package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/fence"
	"ftagent/internal/ft"
	"ftagent/internal/ledger"
	"ftagent/internal/wire"
)

// fenceTestTimeout limits the question whether a host is on. It is shorter than the API's own timeout for a request.
const fenceTestTimeout = 20 * time.Second

// fencing is a fence that this leader carries out or has carried out.
type fencing struct {
	request wire.FenceRequest
	attempt int // of the automatic fence; 0: an operator asked for it
	phase   ft.FencePhase
	detail  string
	cancel  context.CancelFunc // nil: it has not begun
}

// FenceDevices are the devices with which this host can switch other hosts off.
type FenceDevices struct{ Config *config.Config }

// devices returns those of a host.
func (f FenceDevices) devices(h ft.HostID) (all []fence.Device) {
	for _, one := range f.Config.FenceOf(h) {
		all = append(all, fence.Device{Agent: one.Agent, Options: one.Options, Secrets: one.SecretsFile, Timeout: one.Timeout, Level: one.Level})
	}
	return all
}

// powerOff switches a host off, and returns the device that did it.
func (f FenceDevices) powerOff(ctx context.Context, h ft.HostID) (by string, err error) {
	return fence.Fencer{}.Off(ctx, h, f.devices(h))
}

// askPower asks each fence device of a host whether the host is on.
func (f FenceDevices) askPower(ctx context.Context, h ft.HostID, within time.Duration) []ft.FenceDevice {
	devices := f.devices(h)
	all := make([]ft.FenceDevice, len(devices))
	var asked sync.WaitGroup
	for i, d := range devices {
		asked.Go(func() {
			d.Timeout = min(d.Timeout, within)
			power, err := fence.Fencer{}.Status(ctx, h, d)
			all[i] = ft.FenceDevice{Agent: d.Agent, Power: power}
			if err != nil {
				all[i].Error = strings.TrimPrefix(err.Error(), d.Agent+": ")
			}
		})
	}
	asked.Wait()
	return all
}

// fenceFactTimeout limits the same question in a checkup, which has less time than a test.
const fenceFactTimeout = 8 * time.Second

// AskFences asks the fence devices of some hosts.
func (f FenceDevices) AskFences(ctx context.Context, hosts []ft.HostID) []wire.FenceFact {
	if len(f.Config.Fence) == 0 {
		return nil
	}
	all := make([]wire.FenceFact, len(hosts))
	var asked sync.WaitGroup
	for i, h := range hosts {
		asked.Go(func() { all[i] = wire.FenceFact{Host: h, Devices: f.askPower(ctx, h, fenceFactTimeout)} })
	}
	asked.Wait()
	return all
}

// Fencing describes the fence devices of a host and its last fence.
func (b API) Fencing(_ context.Context, h ft.HostID) (wire.FenceView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FenceView{}, err
	}
	v := l.view()
	hv := v.Host(h)
	if hv == nil {
		return wire.FenceView{}, noHost(&v, h)
	}
	is := wire.FenceView{Host: h, State: hv.State, By: b.Host, Devices: []ft.FenceDevice{}}
	for _, d := range b.devices(h) {
		is.Devices = append(is.Devices, ft.FenceDevice{Agent: d.Agent})
	}
	refused := func(why, hint string) *ft.Fault {
		return &ft.Fault{Code: ft.FaultRefused, Text: fmt.Sprintf("%s is not switched off: %s", h, why), Hint: hint}
	}
	switch {
	case h == b.Host:
		is.Refused = refused("it is the leader, and cannot switch off its own host", "choose another leader with ftctl leader transfer, then try again")
	case !b.MajorityWithout(h):
		is.Refused = refused("without it there is no majority of the voters, so its guests could not start elsewhere", "start the agents of the other voters: ftctl doctor names them")
	case len(is.Devices) == 0:
		is.Refused = refused(fmt.Sprintf("the leader %s has no fence device for it", b.Host), "add a [[fence]] to ftagent.toml on all voters")
	}
	for _, g := range hv.Guests {
		if !g.State.Active() || hv.Off {
			continue
		}
		one := ft.FencedGuest{Name: g.Name}
		if g.Pair != nil {
			one.Pair, one.Role = g.Pair.Name, g.Pair.Role
		}
		is.Guests = append(is.Guests, one)
	}
	slices.SortFunc(is.Guests, func(a, b ft.FencedGuest) int { return cmp.Compare(a.Name, b.Name) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[h]; f != nil {
		is.Phase, is.Detail = f.phase, f.detail
		if ledger := b.Voter.Ledger(); f.phase == ft.FenceOff && ledger.Controls.Fence(h) == nil {
			is.Phase, is.Detail = ft.FenceFailed, f.detail+" has said that it is off, and it was heard since: ftctl events --kind operator says more"
		}
	}
	return is, nil
}

// Fence begins to switch a host off, or asks its devices whether it is on.
func (b API) Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	is, err := b.Fencing(ctx, r.Host)
	if err != nil {
		return is, err
	}
	if r.Test {
		is.Devices = b.askPower(ctx, r.Host, fenceTestTimeout)
		return is, nil
	}
	switch {
	case is.Phase == ft.FenceRunning:
		return is, nil // it is already being switched off
	case is.Refused != nil:
		return is, is.Refused
	}
	l, err := b.leading()
	if err != nil {
		return is, err
	}
	if err := l.write(ctx, ledger.Entry{Kind: ledger.EntryFence, Target: string(r.Host), Stamped: ft.Stamped{By: r.By, Reason: r.Reason}}); err != nil {
		return is, unwritten(err, string(r.Host)+" is being switched off")
	}
	l.log.Warn().Str("host", string(r.Host)).Str("by", r.By).Str("reason", r.Reason).Msg("host is being switched off")
	l.mu.Lock()
	if f := l.fences[r.Host]; f == nil || f.phase != ft.FenceRunning {
		l.fences[r.Host] = &fencing{request: r, phase: ft.FenceRunning}
	}
	l.mu.Unlock()
	l.Wake()
	return b.Fencing(ctx, r.Host)
}

// beginFences starts the fences that are waiting.
func (l *Controller) beginFences(ctx context.Context, work *sync.WaitGroup) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.fences {
		if f.phase != ft.FenceRunning || f.cancel != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		f.cancel = cancel
		work.Go(func() {
			defer cancel()
			l.switchHostOff(ctx, f)
		})
	}
}

// dropFences aborts the fences of a leader that does not lead any more. The next leader may have repeated them, and the
// host may be on again by now. l.mu is held.
func (l *Controller) dropFences() {
	for _, f := range l.fences {
		if f.cancel != nil {
			f.cancel()
		}
	}
	l.fences = map[ft.HostID]*fencing{}
}

// switchHostOff carries out one fence and writes the result to the ledger.
func (l *Controller) switchHostOff(ctx context.Context, f *fencing) {
	h := f.request.Host
	e := ledger.Entry{Kind: ledger.EntryFenceResult, Target: string(h), Attempt: f.attempt, Stamped: ft.Stamped{By: f.request.By, Reason: f.request.Reason}}
	by, err := l.off(ctx, h)
	phase := ft.FenceOff
	if e.Detail = by; err != nil {
		phase, e.Detail = ft.FenceFailed, strings.ReplaceAll(err.Error(), "\n", "; ")
	} else {
		e.Seen = new(l.newestStamp(h))
	}
	if ctx.Err() == nil {
		if err := l.write(ctx, e); err != nil {
			phase, e.Detail = ft.FenceFailed, "the result is not in the ledger: "+err.Error()
		}
	}
	l.log.Warn().Str("host", string(h)).Stringer("phase", phase).Str("detail", e.Detail).Msg("fence has ended")
	l.mu.Lock()
	f.phase, f.detail = phase, e.Detail
	l.mu.Unlock()
	l.Wake()
}

// newestStamp returns the stamp of the newest report of a host, whoever received it.
func (l *Controller) newestStamp(h ft.HostID) ft.Stamp {
	l.mu.Lock()
	newest := l.reports[h].Report.Availability.Stamp
	l.mu.Unlock()
	for _, a := range l.Gossip.Availabilities() {
		if a.Host == h && a.Stamp.Newer(newest) {
			newest = a.Stamp
		}
	}
	return newest
}
