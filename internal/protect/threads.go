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
func (q qemu) threadOf(ctx context.Context, d device) (string, error) {
	var bus, thread string
	no := new(qmp.Error)
	err := q.m.QMP(ctx, "qom-get", args{"path": d.path, "property": "parent_bus"}, &bus)
	if err == nil {
		err = q.m.QMP(ctx, "qom-get", args{"path": path.Dir(bus), "property": "iothread"}, &thread)
	}
	if errors.As(err, &no) { // other controllers have no such property
		return "", nil
	}
	return strings.TrimPrefix(thread, "/objects/"), err
}

// hasThreads reports whether the guest uses I/O threads. COLO's own have other names.
func (q qemu) hasThreads(ctx context.Context) (bool, error) {
	var threads []struct {
		ID string `json:"id"`
	}
	err := q.m.QMP(ctx, queryThreads, nil, &threads)
	for _, t := range threads {
		if strings.HasPrefix(t.ID, "iothread") {
			return true, err
		}
	}
	return false, err
}

// threadsClash reports whether QEMU can crash if a backup job or an export uses the guest's disks while the guest runs. QEMU 7.2
// does so with I/O threads. From 9.0 on, where one disk can have several I/O threads, a node may be used by any thread.
func (q qemu) threadsClash(ctx context.Context) (bool, error) {
	if has, err := q.hasThreads(ctx); err != nil || !has {
		return false, err
	}
	var properties []struct {
		Name string `json:"name"`
	}
	err := q.m.QMP(ctx, "device-list-properties", args{"typename": "virtio-blk-pci"}, &properties)
	for _, p := range properties {
		if p.Name == "iothread-vq-mapping" {
			return false, err
		}
	}
	return true, err
}

// into moves a node, and all that are connected with it, into a thread; empty: the main thread.
func (q qemu) into(ctx context.Context, thread, node string) error {
	var to any
	if thread != "" {
		to = thread
	}
	return q.do(ctx, "x-blockdev-set-iothread", args{"node-name": node, "iothread": to})
}

// isAside reports whether a device uses the placeholder of its quorum.
func isAside(node string) bool { return strings.HasPrefix(node, placeholderOf(quorums)) }

// inMain does work while the quorums are in the main thread. The guest must be paused.
func (q qemu) inMain(ctx context.Context, work func() error) error {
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
func (q qemu) aside(ctx context.Context) (away bool, err error) {
	if has, err := q.hasThreads(ctx); err != nil || !has {
		return false, err
	}
	all, err := q.devices(ctx)
	for _, id := range slices.Sorted(maps.Keys(all)) {
		d := all[id]
		if err != nil || d.thread == "" || !strings.HasPrefix(d.node, quorums) {
			continue
		}
		if away = true; d.aside {
			continue // by an agent that was then stopped
		}
		if err = q.sweep(ctx, placeholderOf(d.node)); err == nil {
			err = q.hold(ctx, d.node, d.bytes)
		}
		if err == nil {
			err = q.put(ctx, d, placeholderOf(d.node))
		}
	}
	return away, err
}

// back returns devices from the placeholders to their quorums.
func (q qemu) back(ctx context.Context) error {
	all, err := q.devices(ctx)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		d := all[id]
		if !d.aside {
			continue
		}
		g, err := q.graph(ctx)
		if err == nil {
			err = q.put(ctx, d, g.top(d.node))
		}
		if err == nil {
			err = q.sweep(ctx, placeholderOf(d.node))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// top returns the node through which a device must write to another one. It is that node itself, or the filter of a job that
// copies it.
func (g graph) top(node string) string {
	for _, e := range g.Edges {
		if g.name(e.Child) != node {
			continue
		}
		for _, n := range g.Nodes {
			if n.ID == e.Parent && n.Type == "block-driver" && generationOf(n.Name, views) == 0 {
				return g.top(n.Name)
			}
		}
	}
	return node
}

// resume makes a paused guest continue, but never with a disk on a placeholder of an I/O thread.
func (q qemu) resume(ctx context.Context) error {
	if has, err := q.hasThreads(ctx); err != nil {
		return err
	} else if has {
		if err := q.back(ctx); err != nil {
			return err
		}
	}
	return q.cont(ctx)
}

// cont makes a paused guest continue whose disks are where they belong.
func (q qemu) cont(ctx context.Context) error {
	err := q.do(ctx, "cont", nil)
	if no := new(qmp.Error); errors.As(err, &no) { // not every caller can go back
		err = q.do(ctx, "cont", nil)
	}
	return err
}
