package virtsim

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"ftagent/internal/ft"
)

// URI returns the address of a host's hypervisor for Migration.DestURI: any scheme, and the host's name.
func URI(h ft.HostID) string { return "qemu+tls://" + string(h) + "/system" }

// copySteps is how many times a migration reports progress.
const copySteps = 20

// Migrate migrates a guest as the destination's Script says. Like libvirt's call, it returns at the end.
func (h *Host) Migrate(ctx context.Context, m ft.Migration) error {
	g, dest, script, err := h.begin(ctx, m)
	if err != nil {
		return err
	}
	err = h.copy(ctx, g, script)
	if err == nil && h.breaks(g, dest) {
		return errPostCopy
	}
	h.finish(g, dest, script, err)
	if script.LoseAnswer {
		return ErrUnknownOutcome
	}
	return err
}

var errPostCopy = errors.New("migration of the guest failed in post-copy phase")

// breaks reports whether the connection of a post-copy migration breaks now. The guest then runs at its destination,
// and its job stays.
func (h *Host) breaks(g *guest, dest *Host) bool {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	select {
	case <-g.job.switched:
	default:
		return false
	}
	if g.job.broken = dest.script.BreakPostCopy > 0; !g.job.broken {
		return false
	}
	dest.script.BreakPostCopy--
	g.State, dest.guests[g.UUID].State = ft.GuestIncoming, ft.GuestRunning
	return true
}

func (h *Host) begin(ctx context.Context, m ft.Migration) (*guest, *Host, Script, error) {
	if err := h.enter(ctx); err != nil {
		return nil, nil, Script{}, err
	}
	defer h.c.mu.Unlock()
	h.starts = append(h.starts, m)
	g := h.guests[m.UUID]
	var dest *Host
	if u, err := url.Parse(m.DestURI); err == nil {
		dest = h.c.hosts[ft.HostID(u.Host)]
	}
	switch {
	case g == nil:
		return nil, nil, Script{}, fmt.Errorf("%s on %s: %w", m.UUID, h.name, ErrNoGuest)
	case dest == nil:
		return nil, nil, Script{}, fmt.Errorf("unable to connect to %s", m.DestURI)
	case m.Resume && g.job != nil && g.job.broken:
		return g, dest, dest.script, nil
	case m.Resume:
		return nil, nil, Script{}, fmt.Errorf("post-copy migration of guest %s has not failed", g.Name)
	case g.job != nil:
		return nil, nil, Script{}, errors.New("another migration job is already running for the guest")
	case dest.script.Refuse != nil:
		return nil, nil, Script{}, dest.script.Refuse
	case dest.script.NoPostCopy && m.PostCopy:
		return nil, nil, Script{}, errors.New("internal error: unable to execute QEMU command 'migrate-set-capabilities': Postcopy is not supported")
	case dest.guests[m.UUID] != nil:
		return nil, nil, Script{}, fmt.Errorf("guest %s exists on %s already", g.Name, dest.name)
	}
	g.job = &job{total: uint64(g.Demand.MemoryMiB) << 20, started: time.Now(), abort: make(chan struct{}), inQEMU: m.InQEMU, postCopy: m.PostCopy, switched: make(chan struct{})}
	arriving := g.Guest
	arriving.State = ft.GuestIncoming
	dest.guests[m.UUID] = &guest{Guest: arriving}
	dest.changed()
	return g, dest, dest.script, nil
}

func (h *Host) copy(ctx context.Context, g *guest, script Script) error {
	step := time.Duration(float64(g.job.total>>20) / float64(h.c.speed) / copySteps * float64(time.Second))
	tick := time.NewTicker(max(time.Millisecond, step))
	defer tick.Stop()
	for n := uint64(1); n <= copySteps || script.Stall; n++ {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-g.job.abort:
			return errors.New("operation aborted: migration out: canceled by client")
		case <-g.job.switched:
			wait := time.NewTimer(h.postCopyTakes)
			defer wait.Stop()
			<-wait.C // an abort has no effect
			return nil
		case <-tick.C:
		}
		if script.Break != nil && n > copySteps/2 {
			return script.Break
		}
		h.c.mu.Lock()
		g.job.done = min(g.job.total, g.job.total*n/copySteps)
		h.c.mu.Unlock()
	}
	return nil
}

func (h *Host) finish(g *guest, dest *Host, script Script, err error) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	vhost := g.vhost && !g.job.inQEMU
	g.job = nil
	if err != nil {
		delete(dest.guests, g.UUID)
	} else {
		arrived := g.Guest
		if arrived.State == ft.GuestIncoming { // a post-copy migration that was resumed
			arrived.State = ft.GuestRunning
		}
		dest.guests[g.UUID] = &guest{Guest: arrived, vhost: vhost}
		if !script.KeepSource {
			delete(h.guests, g.UUID)
		}
		h.c.moves = append(h.c.moves, fmt.Sprintf("%s %s -> %s", g.Name, h.name, dest.name))
	}
	h.changed()
	dest.changed()
}
