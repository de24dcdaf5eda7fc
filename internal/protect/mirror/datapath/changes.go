package datapath

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// A replica that was released only needs what has changed since. A dirty bitmap on each disk's quorum records that. It begins before
// the replica is latched, which flushes it, and is never cleared, because a write may have reached only one image. So blocks that are
// not in it are identical even if the replica's host loses power. The firmware's variables have none: they are always copied in full.

// since begins the names of the bitmaps. The replica's generation follows it.
const since = "since"

// Changes is the bitmap of what has changed on a Relayed disk since Track.
func Changes(disk string, generation int) qmp.Bitmap {
	return qmp.Bitmap{Node: both + disk, Name: since + strconv.Itoa(generation)}
}

// Track makes QEMU record the changes for a replica, from now on unless it already does. Call it when the resync is complete,
// before the replica is latched. If QEMU refuses, the next resync is a full one.
func Track(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	for _, k := range tracked(disks) {
		if err := qmp.IgnoreRefusal(q.Do(ctx, Changes(k.Target, generation).Add())); err != nil {
			return err
		}
	}
	return nil
}

// tracked returns the disks that get bitmaps.
func tracked(disks []ft.DiskSpec) []ft.DiskSpec {
	return slices.DeleteFunc(slices.Clone(disks), func(k ft.DiskSpec) bool { return k.Target == Variables })
}

// Changed returns how many bytes have changed since Track. known is false if there are no disks, or if one has no such bitmap
// where its state has it.
func Changed(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) (bytes int64, known bool, err error) {
	all, err := Observe(ctx, q, tracked(disks))
	if err != nil {
		return 0, false, err
	}
	dirty, err := bitmaps(ctx, q)
	for _, d := range all {
		n, there := dirty[d.changes(generation)]
		if !there {
			return 0, false, err
		}
		bytes += n
	}
	return bytes, len(all) > 0, err
}

// changes is the bitmap that has a disk's changes in its present state.
func (d Disk) changes(generation int) qmp.Bitmap {
	b := Changes(d.Name, generation)
	switch d.State {
	case Plain, Partial:
		b = changesBelow(d.Image, d.Bytes, generation)
	case Quorum:
		b.Node = d.node
	case Relayed, Vacated, Diskless:
	}
	return b
}

// bitmaps returns the dirty bytes of each bitmap.
func bitmaps(ctx context.Context, q protect.QEMU) (map[qmp.Bitmap]int64, error) {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	all := map[qmp.Bitmap]int64{}
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			all[qmp.Bitmap{Node: n.Name, Name: b.Name}] = b.DirtyBytes
		}
	}
	return all, err
}

// Forget removes all our bitmaps except the Changes of one generation; 0: all.
func Forget(ctx context.Context, q protect.QEMU, except int) error {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if err == nil && strings.HasPrefix(b.Name, since) && b.Name != Changes("", except).Name {
				err = qmp.IgnoreRefusal(q.Do(ctx, qmp.Bitmap{Node: n.Name, Name: b.Name}.Remove()))
			}
		}
	}
	return err
}

// While the relay is not under a disk, the changes are recorded on libvirt's own nodes, and libvirt may replace these:
//
//   - A blockcommit ends on a node of the old chain. Whatever the guest has written since is written to that node, by the
//     guest or by the commit. So each node of the chain has a bitmap, and that of the last top node has every change.
//   - After a blockcopy the disk is on a new node without a bitmap, and is copied in full.
//   - A resized disk is copied in full, too: the replica needs another size. The name of a bitmap has the size.

// changesBelow is the bitmap on a node of libvirt's, for a disk of this size.
func changesBelow(node string, bytes uint64, generation int) qmp.Bitmap {
	return qmp.Bitmap{Node: node, Name: fmt.Sprintf("%s%d.%s.%d", since, generation, node, bytes)}
}

// TrackBelow copies the changes of a generation to libvirt's nodes, and makes QEMU record them there, too. Call it before Remove,
// or before a disk leaves the Quorum of an older version.
func TrackBelow(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	return eachDisk(ctx, q, tracked(disks), func(g protect.Graph, d Disk) error {
		for _, node := range g.Chain(d.Image) {
			if err := inherit(ctx, q, changesBelow(node, d.Bytes, generation), d.changes(generation)); err != nil {
				return err
			}
		}
		return nil
	})
}

// TrackAbove follows Insert, and makes what TrackBelow has had recorded the disks' Changes again. A disk about which not
// everything is known gets none.
func TrackAbove(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	return eachDisk(ctx, q, tracked(disks), func(_ protect.Graph, d Disk) error {
		if d.State != Relayed { // its quorum would miss writes
			return nil
		}
		return inherit(ctx, q, Changes(d.Name, generation), changesBelow(d.Image, d.Bytes, generation))
	})
}

// inherit adds a bitmap that begins with the changes in another one. QEMU refuses if it exists, or if the other does not.
func inherit(ctx context.Context, q protect.QEMU, b, from qmp.Bitmap) error {
	return qmp.IgnoreRefusal(q.Transaction(ctx, b.Add(), b.Merge(from)))
}
