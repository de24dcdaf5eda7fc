package protect

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"ftagent/internal/machine/qmp"
)

// This file works around crashes of QEMU with I/O threads. A replicated disk is attached to a quorum node, which sends each
// write to all its children (see quorum.go). QEMU 7.2 exits if the children of a quorum in an I/O thread change, and may exit
// if a block job begins there.
//
// A virtio-blk disk returns to the main thread whenever the guest is paused, so a pause is enough for it. A virtio-scsi
// controller with an I/O thread keeps the nodes of its disks in that thread even during a pause. So for the duration of such a
// change, its devices are attached to placeholders (dummy nodes), which lets the quorums move to the main thread.

// threadOf returns the I/O thread of a disk's controller, or an empty string if the controller has none.
func (q QEMU) threadOf(ctx context.Context, d Device) (string, error) {
	var bus, thread string
	err := q.QOMGet(ctx, d.path, "parent_bus", &bus)
	if err == nil {
		err = q.QOMGet(ctx, path.Dir(bus), "iothread", &thread)
	}
	if qmp.Refused(err) { // Controllers other than virtio-scsi have no such property.
		return "", nil
	}
	return strings.TrimPrefix(thread, "/objects/"), err
}

// OwnThreads is the prefix of the names of the I/O threads that a driver adds. A generation number follows it. libvirt (9.0 to
// 11.3) crashes when it lists a thread whose name is not "iothread" followed by a number. The leading zero avoids a clash,
// because libvirt's own numbers never begin with one.
const OwnThreads = "iothread0900"

// HasThreads reports whether the guest has I/O threads of its own. Threads that a driver has added do not count.
func (q QEMU) HasThreads(ctx context.Context) (bool, error) {
	threads, err := q.QueryIOThreads(ctx)
	return slices.ContainsFunc(threads, func(id string) bool {
		return strings.HasPrefix(id, "iothread") && !strings.HasPrefix(id, OwnThreads)
	}), err
}

// isQuorumPlaceholder reports whether node is the placeholder of a quorum. A device uses such a node while InMain runs.
func isQuorumPlaceholder(node string) bool {
	return strings.HasPrefix(node, PlaceholderOf(quorumPrefix))
}

// InMain calls work while the guest's quorums are in QEMU's main thread, where they can be changed safely. The guest must be
// paused.
func (q QEMU) InMain(ctx context.Context, work func() error) error {
	moved, err := q.moveToPlaceholders(ctx)
	if err == nil {
		err = work()
	}
	if moved {
		err = errors.Join(err, q.returnToQuorums(ctx))
	}
	return err
}

// moveToPlaceholders attaches each device that pins its quorum to an I/O thread to a placeholder instead. It reports whether
// there are such devices, in which case the caller must call returnToQuorums.
func (q QEMU) moveToPlaceholders(ctx context.Context) (moved bool, err error) {
	if has, err := q.HasThreads(ctx); err != nil || !has {
		return false, err
	}
	all, err := q.Devices(ctx)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		d := all[id]
		if err != nil || d.ioThread == "" || !strings.HasPrefix(d.Node, quorumPrefix) {
			continue
		}
		moved = true
		if d.onPlaceholder {
			continue // An earlier agent moved the device, and was then stopped.
		}
		if err = q.DeleteNodes(ctx, PlaceholderOf(d.Node)); err == nil {
			err = q.AddPlaceholder(ctx, d.Node, d.Bytes)
		}
		if err == nil {
			err = q.Attach(ctx, d, PlaceholderOf(d.Node))
		}
	}
	return moved, err
}

// returnToQuorums reattaches the devices that are on placeholders to their quorums, and deletes those placeholders.
func (q QEMU) returnToQuorums(ctx context.Context) error {
	// Check the graph first. The devices cannot be listed while the file server of a medium hangs, and the guest would stay paused.
	graph, err := q.Graph(ctx)
	if err != nil || !slices.ContainsFunc(graph.Nodes, func(n qmp.Vertex) bool { return isQuorumPlaceholder(n.Name) }) {
		return err
	}
	all, err := q.Devices(ctx)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		d := all[id]
		if !d.onPlaceholder {
			continue
		}
		g, err := q.Graph(ctx)
		if err == nil {
			err = q.Attach(ctx, d, g.top(d.Node))
		}
		if err == nil {
			err = q.DeleteNodes(ctx, PlaceholderOf(d.Node))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// PausedIfThreads calls do, which would crash QEMU if it ran while the guest uses an I/O thread. If the guest has I/O threads,
// it is paused and its quorums are moved to the main thread for the duration of do. The caller must already have yanked any
// connections to unreachable hosts, or the pause would hang.
func (p *Primary) PausedIfThreads(ctx context.Context, do func() error) error {
	hasThreads, err := p.QEMU.HasThreads(ctx)
	if err != nil {
		return err
	}
	if !hasThreads {
		return do()
	}
	s, err := QueryState(ctx, p.QEMU.Monitor)
	if err != nil {
		return err
	}
	if !s.Running {
		return p.QEMU.InMain(ctx, do)
	}
	if err := p.QEMU.Stop(ctx); err != nil {
		return err
	}
	return errors.Join(p.QEMU.InMain(ctx, do), p.QEMU.Continue(context.WithoutCancel(ctx)))
}
