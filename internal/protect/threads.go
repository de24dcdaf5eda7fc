package protect

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"ftagent/internal/qmp"
)

// A virtio-scsi controller with an I/O thread keeps the nodes of its disks in that thread, even while the guest is paused.
// QEMU 7.2 ends when the children of a quorum in such a thread change, and may end when a job begins there. So for that
// time, the guest is paused, the device uses a placeholder, and the quorum is in the main thread. A virtio-blk disk is in
// the main thread whenever the guest is paused.

// threadOf returns the I/O thread of a disk's controller, or an empty string.
func (q QEMU) threadOf(ctx context.Context, d Device) (string, error) {
	var bus, thread string
	no := new(qmp.Error)
	err := q.Monitor.QMP(ctx, "qom-get", Args{"path": d.path, "property": "parent_bus"}, &bus)
	if err == nil {
		err = q.Monitor.QMP(ctx, "qom-get", Args{"path": path.Dir(bus), "property": "iothread"}, &thread)
	}
	if errors.As(err, &no) { // other controllers have no such property
		return "", nil
	}
	return strings.TrimPrefix(thread, "/objects/"), err
}

// HasThreads reports whether the guest uses I/O threads. COLO's own have other names.
func (q QEMU) HasThreads(ctx context.Context) (bool, error) {
	var threads []struct {
		ID string `json:"id"`
	}
	err := q.Monitor.QMP(ctx, QueryThreads, nil, &threads)
	for _, t := range threads {
		if strings.HasPrefix(t.ID, "iothread") {
			return true, err
		}
	}
	return false, err
}

// into moves a node, and all that are connected with it, into a thread; empty: the main thread.
func (q QEMU) into(ctx context.Context, thread, node string) error {
	var to any
	if thread != "" {
		to = thread
	}
	return q.Do(ctx, "x-blockdev-set-iothread", Args{"node-name": node, "iothread": to})
}

// isAside reports whether a device uses the placeholder of its quorum.
func isAside(node string) bool { return strings.HasPrefix(node, PlaceholderOf(quorums)) }

// InMain does work while the quorums are in the main thread. The guest must be paused.
func (q QEMU) InMain(ctx context.Context, work func() error) error {
	away, err := q.aside(ctx)
	if err == nil {
		err = work()
	}
	if away {
		err = errors.Join(err, q.back(ctx))
	}
	return err
}

// aside makes devices leave quorums that they would keep in an I/O thread. It reports whether there are any.
func (q QEMU) aside(ctx context.Context) (away bool, err error) {
	if has, err := q.HasThreads(ctx); err != nil || !has {
		return false, err
	}
	all, err := q.Devices(ctx)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		d := all[id]
		if err != nil || d.thread == "" || !strings.HasPrefix(d.Node, quorums) {
			continue
		}
		if away = true; d.aside {
			continue // by an agent that was then stopped
		}
		if err = q.Sweep(ctx, PlaceholderOf(d.Node)); err == nil {
			err = q.AddPlaceholder(ctx, d.Node, d.Bytes)
		}
		if err == nil {
			err = q.Put(ctx, d, PlaceholderOf(d.Node))
		}
	}
	return away, err
}

// back returns devices from the placeholders to their quorums.
func (q QEMU) back(ctx context.Context) error {
	all, err := q.Devices(ctx)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		d := all[id]
		if !d.aside {
			continue
		}
		g, err := q.Graph(ctx)
		if err == nil {
			err = q.Put(ctx, d, g.top(d.Node))
		}
		if err == nil {
			err = q.Sweep(ctx, PlaceholderOf(d.Node))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// top returns the node through which a device must write to another one. It is that node itself, or the filter of a job that
// copies it.
func (g Graph) top(node string) string {
	for _, e := range g.Edges {
		if g.Name(e.Child) != node {
			continue
		}
		for _, n := range g.Nodes {
			if n.ID == e.Parent && n.Type == "block-driver" && GenerationOf(n.Name, Views) == 0 {
				return g.top(n.Name)
			}
		}
	}
	return node
}

// Continue makes a paused guest continue, but never with a disk on a placeholder of an I/O thread.
func (q QEMU) Continue(ctx context.Context) error {
	if has, err := q.HasThreads(ctx); err != nil {
		return err
	} else if has {
		if err := q.back(ctx); err != nil {
			return err
		}
	}
	return q.Cont(ctx)
}

// Cont makes a paused guest continue whose disks are where they belong.
func (q QEMU) Cont(ctx context.Context) error {
	err := q.Do(ctx, "cont", nil)
	if no := new(qmp.Error); errors.As(err, &no) { // not every caller can go back
		err = q.Do(ctx, "cont", nil)
	}
	return err
}
