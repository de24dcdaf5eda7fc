package colo

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// Leave ends COLO with the secondary of a link, so that the primary runs alone. It also works if the
// secondary has died. If it hangs, call Yank first.
func (p *Primary) Leave(ctx context.Context, l protect.Link) error {
	if err := p.disableFilters(ctx, l); err != nil {
		return err
	}
	if err := qmp.IgnoreRefusal(qmp.On(p.QEMU.Monitor).COLOLostHeartbeat(ctx)); err != nil { // refused if COLO has ended by itself after a Yank
		return err
	}
	// QEMU reports "completed" before the migration thread has ended, and that thread resumes the guest when it ends.
	// If we paused the guest meanwhile to hand its disk over, its writes would be lost. Once the thread has been
	// joined, the migration can no longer be yanked (migrate_fd_cleanup).
	err := qmp.Until(ctx, "end of COLO", func(ctx context.Context) (bool, error) {
		all, err := qmp.On(p.QEMU.Monitor).QueryYank(ctx)
		return !slices.ContainsFunc(all, qmp.Connection.IsMigration), err
	})
	if err != nil {
		return err
	}
	s, err := protect.Ask(ctx, p.QEMU.Monitor)
	if err == nil && s.Mode != qmp.COLONone {
		err = fmt.Errorf("COLO has ended, but QEMU is %s", s.Mode)
	}
	return err
}

// SwapDisks replaces the old secondary's disks in the quorums with the new one's. The guest is paused for some
// milliseconds. old is nil if the primary runs alone. With stay, the guest stays paused: strict protection copies
// memory while it is.
func (p *Primary) SwapDisks(ctx context.Context, old *protect.Link, l protect.Link, stay bool) error {
	if !stay { // to keep the pause as short as possible
		if err := p.dropDisks(ctx, old, l.Disks); err != nil {
			return err
		}
	}
	if old == nil { // otherwise it was done for the old secondary
		if err := p.unmapRootComplex(ctx); err != nil {
			return err
		}
	}
	p = &Primary{p.Prefetched(ctx)}
	err := qmp.On(p.QEMU.Monitor).Stop(ctx)
	if err != nil {
		return err
	}
	if stay {
		err = p.dropDisks(ctx, old, l.Disks)
	}
	if err == nil {
		err = p.AttachDisks(ctx, l)
	}
	if err == nil && stay {
		return nil
	}
	// Whatever went wrong, the guest must serve.
	return errors.Join(err, qmp.On(p.QEMU.Monitor).Cont(context.WithoutCancel(ctx)))
}

// unmapRootComplex pauses the guest for that. Every command takes some milliseconds on a busy host, so two short pauses
// are better than a long one.
func (p *Primary) unmapRootComplex(ctx context.Context) error {
	if err := qmp.On(p.QEMU.Monitor).Stop(ctx); err != nil {
		return err
	}
	return errors.Join(mapRootComplex(ctx, qmp.On(p.QEMU.Monitor), false), qmp.On(p.QEMU.Monitor).Cont(context.WithoutCancel(ctx)))
}

// dropDisks removes an old secondary's disks from the quorums, if there is one.
func (p *Primary) dropDisks(ctx context.Context, old *protect.Link, disks int) error {
	for n := 0; old != nil && n < disks; n++ {
		if err := p.DropReplica(ctx, n, old.Node(n)); err != nil {
			return err
		}
	}
	return nil
}

// Abandon gives up a new secondary that never protected: the old one has protected all the time, and continues to. The copy's connections
// are cut first, because otherwise its end, and each write of the guest, would wait for a silent host.
func (p *Primary) Abandon(ctx context.Context, l protect.Link) error {
	return errors.Join(p.Cut(ctx, l), p.remove(ctx, l))
}

// Yank breaks the connections to a secondary that hangs. Otherwise the primary would pause at the next checkpoint
// forever. Call Leave afterwards.
func (p *Primary) Yank(ctx context.Context, l protect.Link) error { return p.yank(ctx, l, true) }

// Cut breaks the disk and packet connections to a secondary that is no longer wanted. It does not touch COLO, whether
// with this secondary or another.
func (p *Primary) Cut(ctx context.Context, l protect.Link) error { return p.yank(ctx, l, false) }

// enableCOLO turns QEMU's next migration into COLO. QEMU 11.1 and later require a return path for that, and say so. In
// earlier versions a return path breaks COLO.
func enableCOLO(ctx context.Context, q qmp.Client) error {
	err := setCapabilities(ctx, q, true, false)
	if qmp.RefusedWith(err, "return-path") {
		return setCapabilities(ctx, q, true, true)
	}
	return err
}

// disableCOLO undoes enable. Otherwise an ordinary migration of the guest would become COLO later, and libvirt does not
// know about that.
func disableCOLO(ctx context.Context, q qmp.Client) error {
	return setCapabilities(ctx, q, false, false)
}

func setCapabilities(ctx context.Context, q qmp.Client, colo, returnPath bool) error {
	return q.MigrateSetCapabilities(ctx, qmp.Capability{Name: qmp.CapabilityCOLO, On: colo}, qmp.Capability{Name: qmp.CapabilityReturnPath, On: returnPath})
}

// RemoveQuorums makes a paused guest an ordinary one again, with its disks where libvirt expects them and its chipset as it was.
func (p *Primary) RemoveQuorums(ctx context.Context, disks []ft.DiskSpec) error {
	if err := p.Primary.RemoveQuorums(ctx, disks); err != nil {
		return err
	}
	return mapRootComplex(ctx, qmp.On(p.QEMU.Monitor), true)
}

func (p *Primary) yank(ctx context.Context, l protect.Link, migration bool) error {
	names := l.Nodes()
	for n := range l.NICs {
		names = append(names, idOf(l, toSecondary, n), idOf(l, fromSecondary, n))
	}
	return p.YankConnections(ctx, names, migration)
}

// remove removes the jobs, nodes and filters of a link whose disks are in no quorum.
func (p *Primary) remove(ctx context.Context, l protect.Link) error {
	var errs []error
	for n := range l.Connections() {
		errs = append(errs, p.CancelJob(ctx, l.Job(n)), p.QEMU.Sweep(ctx, l.Node(n)))
	}
	return errors.Join(append(errs, p.RemoveFilters(ctx, l))...)
}
