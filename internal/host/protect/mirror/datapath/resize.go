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

// While a disk does not use the relay, a dirty bitmap on libvirt's node records the changes that its replica is missing (see
// changesBelow). This file detects whether the disk was shrunk during that time. QEMU resizes a bitmap together with its node,
// but marks neither the range that is cut off nor the range that is added. A disk that shrank and grew again could therefore
// differ from its replica unnoticed.
//
// So a second, disabled bitmap (the end marker) has one bit set, for the last block of the disk. QEMU clears the bit if that
// block is cut off, and nothing sets it again. While the bit is set, the disk can differ from the replica only in that block,
// in the added range, and in the written blocks. The added range is always sent, because on a block device it does not read as
// zeroes.

// endBytes is the size of the last block of a disk, which the end marker covers.
const endBytes = 64 << 10

// endMarkerOf returns the end marker that belongs to a bitmap from changesBelow. The marker loses its only set bit if the disk is
// shrunk.
func endMarkerOf(b qmp.Bitmap) qmp.Bitmap { return qmp.Bitmap{Node: b.Node, Name: b.Name + ".end"} }

// MarkEnds sets an end marker on each disk, so that the changes of a generation stay usable after a resize that only grows the
// disk. Call it before TrackBelow. A disk whose changes are already recorded on libvirt's node gets no marker, because it may
// already have been resized unnoticed. If MarkEnds is interrupted or refused before it has set the marker's bit, the disk
// counts as shrunk.
func MarkEnds(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	known, err := queryBitmaps(ctx, q)
	if err != nil {
		return err
	}
	return eachDisk(ctx, q, trackedDisks(disks), func(_ protect.Graph, d Disk) error {
		changes := changesBelow(d.Image, d.Bytes, generation)
		if known.has(changes) || known.has(endMarkerOf(changes)) || d.Bytes == 0 {
			return nil
		}
		if err := q.Do(ctx, endMarkerOf(changes).AddDisabled(endBytes)); err != nil {
			return qmp.IgnoreRefusal(err)
		}
		last := (d.Bytes - 1) / endBytes * endBytes
		return qmp.IgnoreRefusal(markDirty(ctx, q, nil, endMarkerOf(changes), d.Bytes, []relay.Span{{Offset: last, Length: d.Bytes - last}}))
	})
}

// recordedBelow returns the bitmaps on libvirt's node that together have all changes in the first coveredBytes of a disk. The
// first bitmap is one from changesBelow. If the changes are unknown, it returns nil and the disk's size. Otherwise coveredBytes
// is less than the disk's size only if the disk has grown.
func (all dirtyBytes) recordedBelow(d Disk, generation int) (found []qmp.Bitmap, coveredBytes uint64) {
	if b := changesBelow(d.Image, d.Bytes, generation); all.has(b) && !all.has(endMarkerOf(b)) {
		return []qmp.Bitmap{b}, d.Bytes // no end marker: from a guest start or the base of a blockcommit
	}
	for b := range all {
		// The name ends with the disk's size at the time. If it does not, the size is 0, which never matches.
		oldBytes, _ := strconv.ParseUint(b.Name[strings.LastIndex(b.Name, ".")+1:], 10, 64)
		neverShrunk := b == changesBelow(d.Image, oldBytes, generation) && all[endMarkerOf(b)] > 0
		if neverShrunk && coveredBytes < oldBytes && oldBytes <= d.Bytes {
			found = []qmp.Bitmap{b, endMarkerOf(b)}
			coveredBytes = oldBytes
		}
	}
	if found == nil {
		return nil, d.Bytes
	}
	return found, coveredBytes
}

func (all dirtyBytes) has(b qmp.Bitmap) bool {
	_, ok := all[b]
	return ok
}
