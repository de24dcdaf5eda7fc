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
	j, dest, script, err := h.begin(ctx, m)
	if err != nil {
		return err
	}
	if m.Resume && script.ResumeAfter > 0 {
		<-time.After(script.ResumeAfter)
	}
	err = h.copy(ctx, j, script)
	if err == nil && h.breaks(j, dest) {
		return errPostCopy
	}
	h.finish(j, dest, script, err)
	if script.LoseAnswer {
		return ErrUnknownOutcome
	}
	return err
}

var errPostCopy = errors.New("migration of the guest failed in post-copy phase")

// breaks reports whether the connection of a post-copy migration breaks now. The guest then runs at its destination,
// and its job stays.
func (h *Host) breaks(j *job, dest *Host) bool {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	select {
	case <-j.switched:
	default:
		return false
	}
	j.broken = dest.script.BreakPostCopy > 0
	if !j.broken {
		return false
	}
	dest.script.BreakPostCopy--
	h.kvm.Domain(j.guest.UUID).QEMU.Run, dest.kvm.Domain(j.guest.UUID).QEMU.Run = "inmigrate", "running"
	return true
}

func (h *Host) begin(ctx context.Context, m ft.Migration) (*job, *Host, Script, error) {
	if err := h.enter(ctx); err != nil {
		return nil, nil, Script{}, err
	}
	defer h.c.world.Unlock()
	h.starts = append(h.starts, m)
	d, j := h.kvm.Domain(m.UUID), h.jobs[m.UUID]
	var dest *Host
	if u, err := url.Parse(m.DestURI); err == nil {
		dest = h.c.hosts[ft.HostID(u.Host)]
	}
	switch {
	case d == nil:
		return nil, nil, Script{}, fmt.Errorf("%s on %s: %w", m.UUID, h.name, ErrNoGuest)
	case dest == nil:
		return nil, nil, Script{}, fmt.Errorf("unable to connect to %s", m.DestURI)
	case m.Resume && j != nil && j.broken:
		return j, dest, dest.script, nil
	case m.Resume:
		return nil, nil, Script{}, fmt.Errorf("post-copy migration of guest %s has not failed", d.Definition().Name)
	case j != nil:
		return nil, nil, Script{}, errors.New("another migration job is already running for the guest")
	case dest.script.Refuse != nil:
		return nil, nil, Script{}, dest.script.Refuse
	case dest.script.NoPostCopy && m.PostCopy:
		return nil, nil, Script{}, errors.New("internal error: unable to execute QEMU command 'migrate-set-capabilities': Postcopy is not supported")
	case dest.kvm.Domain(m.UUID) != nil:
		return nil, nil, Script{}, fmt.Errorf("guest %s exists on %s already", d.Definition().Name, dest.name)
	}
	if err := dest.checkPools(d.Definition()); err != nil {
		return nil, nil, Script{}, err
	}
	j = &job{
		guest: d.Definition(), state: d.State(), total: uint64(d.Definition().Demand.MemoryMiB) << 20, started: time.Now(),
		abort: make(chan struct{}), inQEMU: m.InQEMU, postCopy: m.PostCopy, switched: make(chan struct{}),
	}
	h.jobs[m.UUID] = j
	dest.place(*j.guest, ft.GuestIncoming)
	return j, dest, dest.script, nil
}

func (h *Host) copy(ctx context.Context, j *job, script Script) error {
	step := time.Duration(float64(j.total>>20) / float64(h.c.speed) / copySteps * float64(time.Second))
	tick := time.NewTicker(max(time.Millisecond, step))
	defer tick.Stop()
	for n := uint64(1); n <= copySteps || script.Stall; n++ {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-j.abort:
			return errors.New("operation aborted: migration out: canceled by client")
		case <-j.switched:
			wait := time.NewTimer(h.postCopyTakes)
			defer wait.Stop()
			<-wait.C // an abort has no effect
			return nil
		case <-tick.C:
		}
		if script.Break != nil && n > copySteps/2 {
			return script.Break
		}
		h.c.world.Lock()
		j.done = min(j.total, j.total*n/copySteps)
		h.c.world.Unlock()
	}
	return nil
}

func (h *Host) finish(j *job, dest *Host, script Script, err error) {
	h.c.world.Lock()
	defer h.c.world.Unlock()
	def := *j.guest
	delete(h.jobs, def.UUID)
	h.changed()
	if err != nil {
		dest.kvm.Remove(def.UUID)
		return
	}
	if j.inQEMU {
		def = def.WithVhost(false)
	}
	def.Waits = false // After a switchover the guest has the argument -incoming, but libvirt has given the new process its memory.
	dest.place(def, j.state)
	if !script.KeepSource {
		h.kvm.Remove(def.UUID)
	}
	h.c.moves = append(h.c.moves, fmt.Sprintf("%s %s -> %s", def.Name, h.name, dest.name))
}
