package datapath

import (
	"context"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// QEMU resizes a bitmap with its node, and marks neither what is cut off nor what is added. So a second bitmap, which records no writes,
// has one bit set: that of the disk's last block. QEMU clears it when that block is cut off, and nothing sets it again. While it is set,
// only that block, what the disk has gained and what was written can differ from the replica. The gain is sent whatever it holds: that of
// a block device is not zero.

// endBytes is the size of that block.
const endBytes = 64 << 10

// endOf is that second bitmap for a changesBelow.
func endOf(b qmp.Bitmap) qmp.Bitmap { return qmp.Bitmap{Node: b.Node, Name: b.Name + ".end"} }

// MarkEnds lets the changes of a generation outlast a resize that only grows a disk. Call it before TrackBelow: changes that are recorded
// already may have missed a resize, and get no mark. If it ends or is refused half-way, the disk counts as shrunk.
func MarkEnds(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	known, err := bitmaps(ctx, q)
	if err != nil {
		return err
	}
	return eachDisk(ctx, q, tracked(disks), func(_ protect.Graph, d Disk) error {
		b := changesBelow(d.Image, d.Bytes, generation)
		if known.has(b) || known.has(endOf(b)) || d.Bytes == 0 {
			return nil
		}
		if err := q.Do(ctx, endOf(b).AddDisabled(endBytes)); err != nil {
			return qmp.IgnoreRefusal(err)
		}
		last := (d.Bytes - 1) / endBytes * endBytes
		return qmp.IgnoreRefusal(mark(ctx, q, nil, endOf(b), d.Bytes, []relay.Span{{Offset: last, Length: d.Bytes - last}}))
	})
}

// below returns the bitmaps on libvirt's node that have the changes in a disk's first bytes, or none if these are not known. The
// first is a changesBelow. bytes is less than the disk's size only if there are some, and the disk has grown.
func (all dirtyBytes) below(d Disk, generation int) (found []qmp.Bitmap, bytes uint64) {
	if b := changesBelow(d.Image, d.Bytes, generation); all.has(b) && !all.has(endOf(b)) {
		return []qmp.Bitmap{b}, d.Bytes // of a start, an older version, or the base of a blockcommit
	}
	for b := range all {
		was, _ := strconv.ParseUint(b.Name[strings.LastIndex(b.Name, ".")+1:], 10, 64) // 0 fits no disk
		if b == changesBelow(d.Image, was, generation) && all[endOf(b)] > 0 && bytes < was && was <= d.Bytes {
			found, bytes = []qmp.Bitmap{b, endOf(b)}, was
		}
	}
	if found == nil {
		return nil, d.Bytes
	}
	return found, bytes
}

func (all dirtyBytes) has(b qmp.Bitmap) bool {
	_, there := all[b]
	return there
}
