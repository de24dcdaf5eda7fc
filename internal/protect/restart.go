package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// shutDownWithin is how long a guest that must be restarted may take to shut down before it is killed.
const shutDownWithin = 30 * time.Second

// settle waits until a promoted guest's images are complete, and deletes the overlays from its time as a secondary.
func (t *orderRun) settle(ctx context.Context) error {
	m := t.mark.Replication
	if t.def.InArguments() || m.Generation == 0 || m.Peer.Host != "" {
		return nil
	}
	disks := t.def.Guest().Disks
	for {
		written, err := t.p.Written(ctx, disks)
		if err != nil {
			return err
		}
		if written {
			break
		}
		t.stage(ft.StageCleaning, "what the guest wrote before its failover is put into its image")
		if why := t.stopped(); why != nil {
			return why
		}
		if err := clock.Sleep(ctx, lookAgain); err != nil {
			return err
		}
	}
	for _, k := range disks {
		active, hidden := k.Overlays()
		for _, image := range []string{active, hidden} {
			if err := t.Engine.o.Hypervisor.DeleteImage(ctx, image); err != nil {
				return err
			}
		}
	}
	return nil
}

// becomePrimary prepares the guest for a copy on another host. The guest keeps running, unless its packets bypass QEMU:
// then it is restarted, if the order allows that. Calling becomePrimary again is harmless.
func (t *orderRun) becomePrimary(ctx context.Context) error {
	if t.def.InArguments() {
		return nil
	}
	g := t.def.Guest()
	if is, err := t.p.Enclosed(ctx, g.Disks); is || err != nil {
		return err // it already is a primary, or was one
	}
	why, err := t.p.Bypassed(ctx, g.NICs)
	if err != nil {
		return err
	}
	if why != "" {
		if t.o.Move.From != "" || !t.o.Restart {
			return refuse(ft.RefusedRestart, "%s must be restarted: %s; allow that with --restart", g.Name, why)
		}
		if err := t.restart(ctx, g); err != nil {
			return err
		}
	} else if err := t.keepInQEMU(ctx, g); err != nil {
		return err
	}
	return t.rearrange(ctx, true)
}

// keepInQEMU makes later processes of the guest handle packets in QEMU, like the running one, which it got by a
// migration. The guest gets its own definition back when the pair ends.
func (t *orderRun) keepInQEMU(ctx context.Context, g ft.GuestSpec) error {
	if !slices.ContainsFunc(g.NICs, func(n ft.NICSpec) bool { return n.InQEMU }) {
		return nil
	}
	hv := t.Engine.o.Hypervisor
	home, err := hv.Home(ctx, g.UUID)
	if err != nil || home.Transient {
		return err
	}
	def, err := hv.ReadSpec(home.Definition)
	if err != nil {
		return nil //nolint:nilerr // COLO cannot handle its next definition; that matters only after a restart
	}
	if !slices.ContainsFunc(def.Guest().NICs, func(n ft.NICSpec) bool { return n.Virtio && !n.InQEMU }) {
		return nil
	}
	if err := t.write(ctx, func(m *ft.Replication) { m.VHost = true }); err != nil {
		return err
	}
	if home, err = hv.Home(ctx, g.UUID); err != nil { // with the mark that was just written
		return err
	}
	doc, err := hv.SetVhost(home.Definition, false)
	if err != nil {
		return err
	}
	return hv.Define(ctx, doc)
}

// beforeRearranging returns QEMU's state, or an error if the guest's disks cannot be put elsewhere now.
func (t *orderRun) beforeRearranging(ctx context.Context) (State, error) {
	if err := t.p.undisturbed(ctx); err != nil {
		return State{}, err
	}
	return Ask(ctx, t.s)
}

// rearrange moves the guest's disks onto quorums, or back to where libvirt expects them. The guest is paused for the
// few milliseconds that this takes. It is resumed whatever happens, even if the agent is told to stop or libvirt
// restarts.
func (t *orderRun) rearrange(ctx context.Context, enclose bool) error {
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), cleanupWithin)
	defer cancel()
	before, err := t.beforeRearranging(ctx)
	if err != nil {
		return err
	}
	if enclose {
		if err := t.p.Raise(ctx, t.def.Guest().Disks); err != nil {
			t.log.Warn().Err(err).Msg("the guest will be paused for longer while its disks are put elsewhere")
		}
	}
	var why error // if set, we are rolling back
	for {
		put := t.release
		if enclose == (why == nil) {
			put = t.enclose
		}
		err := t.standing(ctx, before.Running, put)
		switch {
		case err == nil:
			return why
		case answered(err) && len(t.detached) > 0: // the quorums have other numbers than enclose would give them
			return errors.Join(err, t.p.q.goOn(ctx))
		case answered(err) && why != nil:
			return errors.Join(why, err, t.p.q.goOn(ctx))
		case answered(err):
			why = err
			continue
		}
		t.log.Warn().Err(err).Msg("QEMU does not answer while the guest's disks are put elsewhere: asked again")
		if clock.Sleep(ctx, lookAgain) != nil {
			return errors.Join(why, err)
		}
		if err := t.open(ctx); err != nil {
			t.log.Warn().Err(err).Msg("no session with QEMU")
		}
	}
}

// standing changes the guest's disks while the guest is paused.
func (t *orderRun) standing(ctx context.Context, runs bool, do func(context.Context, []ft.DiskSpec) error) error {
	if runs {
		defer func(p *Primary) { t.p = p }(t.p)
		t.p = t.p.foreseeing(ctx)
		if err := t.p.q.do(ctx, "stop", nil); err != nil {
			return err
		}
	}
	began := clock.Now(ctx)
	err := do(ctx, t.def.Guest().Disks)
	if err == nil && runs {
		err = t.p.q.resume(ctx)
		t.log.Info().Err(err).Dur("stood_ms", clock.Now(ctx).Sub(began)).Msg("the guest's disks were put elsewhere in QEMU")
	}
	return err
}

// Bypassed returns why packets of a guest bypass QEMU and so cannot be compared, or an empty string. It finds out by
// adding a filter that does nothing.
func (p *Primary) Bypassed(ctx context.Context, nics []ft.NICSpec) (why string, err error) {
	const id = "ftagent-probe"
	if err := p.q.may(ctx, "object-del", args{"id": id}); err != nil { // left by an agent that was stopped
		return "", err
	}
	for _, n := range nics {
		err := p.q.do(ctx, "object-add", args{"qom-type": "filter-rewriter", "id": id, "netdev": n.NetDev, "queue": "all", "status": "off"})
		if no := new(qmp.Error); errors.As(err, &no) {
			if strings.Contains(strings.ToLower(no.Desc), "vhost") {
				return "the packets of " + n.NetDev + " go by vhost, past QEMU, which must compare them", nil
			}
			return "", refuse(ft.RefusedMechanism, "QEMU cannot compare the packets of %s: %s", n.NetDev, no.Desc)
		}
		if err == nil {
			err = p.q.do(ctx, "object-del", args{"id": id})
		}
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// restart restarts the guest with its packets handled by QEMU.
func (t *orderRun) restart(ctx context.Context, g ft.GuestSpec) error {
	hv := t.Engine.o.Hypervisor
	home, err := hv.Home(ctx, g.UUID)
	if err != nil {
		return err
	}
	if home.Transient {
		return refuse(ft.RefusedRestart, "%s has no definition with which it could be restarted: virsh define it", g.Name)
	}
	doc, err := hv.SetVhost(home.Definition, false)
	if err != nil {
		return err
	}
	t.stage(ft.StageBuilding, g.Name+" is restarted with its packets in QEMU")
	if err := t.write(ctx, func(m *ft.Replication) { m.VHost = true }); err != nil {
		return err
	}
	if err := t.shutDown(ctx, g.UUID); err != nil {
		return err
	}
	// Not ctx: a guest that was shut down must be started again, even if the agent is told to stop.
	ctx, cancel := clock.WithTimeout(context.WithoutCancel(ctx), halvesTimeout)
	defer cancel()
	err = hv.Define(ctx, doc)
	if err == nil {
		err = hv.SetPair(ctx, g.UUID, &t.mark)
	}
	if err == nil {
		err = hv.Start(ctx, g.UUID)
	}
	if err != nil {
		back := hv.Define(ctx, home.Definition)
		return errors.Join(fmt.Errorf("start %s with its packets in QEMU: %w", g.Name, err), back, hv.Start(ctx, g.UUID))
	}
	if err := t.read(ctx); err != nil {
		return err
	}
	return t.open(ctx)
}

// allowVhost lets a guest use vhost again from its next start.
func allowVhost(ctx context.Context, hv Hypervisor, uuid string) error {
	home, err := hv.Home(ctx, uuid)
	if err != nil || home.Transient {
		return err
	}
	doc, err := hv.SetVhost(home.Definition, true)
	if err != nil {
		return err
	}
	return hv.Define(ctx, doc)
}

// shutDown asks the guest to shut down, and kills it if it does not.
func (t *orderRun) shutDown(ctx context.Context, uuid string) error {
	hv := t.Engine.o.Hypervisor
	if err := t.s.QMP(ctx, "system_powerdown", nil, nil); err != nil {
		return err
	}
	for began := clock.Now(ctx); ; {
		g, err := hv.Guest(ctx, uuid)
		if err != nil || !g.State.Active() {
			return err
		}
		if clock.Now(ctx).Sub(began) >= shutDownWithin {
			t.log.Warn().Dur("after_ms", shutDownWithin).Msg("guest does not shut down: it is ended")
			return hv.Destroy(ctx, uuid)
		}
		if err := clock.Sleep(ctx, lookAgain); err != nil {
			return err
		}
	}
}
