package datapath

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// When the relay drops a replica, the guest continues without it. To catch up later, the replica needs only the blocks that it
// had not flushed, and those that have changed since. A dirty bitmap records these blocks. It is on each disk's "both" node,
// which receives every write of a disk that uses the relay. Its name contains the generation, the number that identifies the
// replica.
//
// Each bitmap is created before a flush of the replica, and is never cleared. Blocks that are not in the bitmap are therefore
// identical on both hosts, even if the replica's host loses power. The first bitmap is created before the replica becomes
// required (before writes start to wait for it), and rotation.go adds later versions. The UEFI variables have no bitmap,
// because they are always copied in full.

// changesPrefix is the name prefix of the bitmaps that track changes. The replica's generation follows the prefix.
const changesPrefix = "since"

// Changes returns the bitmap that records the changes to a Relayed disk since Track was called for the generation.
func Changes(disk string, generation int) qmp.Bitmap {
	return qmp.Bitmap{Node: bothPrefix + disk, Name: changesPrefix + strconv.Itoa(generation)}
}

// Track makes QEMU start recording the changes for a replica, unless it already does. Call it when the resync is complete,
// before the replica becomes required. A refusal by QEMU is ignored, and only means that the next resync is a full one.
func Track(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	for _, k := range trackedDisks(disks) {
		if err := qmp.IgnoreRefusal(q.Do(ctx, Changes(k.Target, generation).Add())); err != nil {
			return err
		}
	}
	return nil
}

// AddChanges marks ranges of Relayed disks as changed in the Changes of a generation. It skips a disk without that bitmap,
// which is sent in full anyway.
func AddChanges(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int, parts map[string][]relay.Span, marker Marker) error {
	known, err := queryBitmaps(ctx, q)
	if err != nil {
		return err
	}
	return eachDisk(ctx, q, trackedDisks(disks), func(_ protect.Graph, d Disk) error {
		if b := Changes(d.Name, generation); known.has(b) {
			return markDirty(ctx, q, marker, b, d.Bytes, parts[d.Name])
		}
		return nil
	})
}

// trackedDisks returns the disks whose changes are recorded in bitmaps, which are all except the UEFI variables.
func trackedDisks(disks []ft.DiskSpec) []ft.DiskSpec {
	return slices.DeleteFunc(slices.Clone(disks), func(k ft.DiskSpec) bool { return k.Target == VariablesDisk })
}

// Changed returns how many bytes have changed since Track. known is false if there are no disks, or if a disk has no bitmap on
// the node that must record its changes in its current state.
func Changed(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) (bytes int64, known bool, err error) {
	all, err := Observe(ctx, q, trackedDisks(disks))
	if err != nil {
		return 0, false, err
	}
	dirty, err := queryBitmaps(ctx, q)
	for _, d := range all {
		versions := dirty.versions(d.changes(generation))
		largest := int64(0)
		if d.State == Plain || d.State == Partial {
			versions, _ = dirty.recordedBelow(d, generation)
		}
		if len(versions) == 0 {
			return 0, false, err
		}
		for _, b := range versions {
			largest = max(largest, dirty[b])
		}
		bytes += largest
	}
	return bytes, len(all) > 0, err
}

// changes returns the bitmap that records the disk's changes. Which node has the bitmap depends on the disk's state.
func (d Disk) changes(generation int) qmp.Bitmap {
	b := Changes(d.Name, generation)
	switch d.State {
	case Plain, Partial:
		b = changesBelow(d.Image, d.Bytes, generation)
	case Quorum:
		b.Node = d.node
	case Relayed, Imageless, Diskless:
	}
	return b
}

// dirtyBytes maps each bitmap in a QEMU to the number of bytes that are marked in it.
type dirtyBytes map[qmp.Bitmap]int64

// queryBitmaps queries all dirty bitmaps of a QEMU. The map is not nil, even if there is an error.
func queryBitmaps(ctx context.Context, q protect.QEMU) (dirtyBytes, error) {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	all := dirtyBytes{}
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			all[qmp.Bitmap{Node: n.Name, Name: b.Name}] = b.DirtyBytes
		}
	}
	return all, err
}

// Forget removes all bitmaps whose names start with "since", except the Changes of the given generations.
func Forget(ctx context.Context, q protect.QEMU, except ...int) error {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		if err == nil && n.Name == marksNode { // left by an agent that was stopped in markDirty
			err = q.BlockdevDel(ctx, marksNode)
		}
		for _, b := range n.Bitmaps {
			stays := slices.ContainsFunc(except, func(generation int) bool {
				_, ok := versionOf(b.Name, Changes("", generation).Name)
				return ok
			})
			if err == nil && strings.HasPrefix(b.Name, changesPrefix) && !stays {
				err = qmp.IgnoreRefusal(q.Do(ctx, qmp.Bitmap{Node: n.Name, Name: b.Name}.Remove()))
			}
		}
	}
	return err
}

// While a disk does not use the relay, its changes are recorded on libvirt's own nodes. libvirt may replace or resize these nodes:
//
//   - After a blockcommit, the disk is on a lower node of the old backing chain. Everything that the guest has written in the meantime
//     reaches that node, either from the guest or from the commit. So every node of the chain gets a bitmap, and the bitmap of the node
//     that ends up on top has all changes.
//   - After a blockcopy, the disk is on a new node without a bitmap, and is copied in full.
//   - A resize keeps the node (see resize.go). The name of a bitmap includes the size that the disk had when the bitmap was created.

// changesBelow returns the bitmap that records a generation's changes on one of libvirt's nodes, for a disk of the given size.
func changesBelow(node string, bytes uint64, generation int) qmp.Bitmap {
	return qmp.Bitmap{Node: node, Name: fmt.Sprintf("%s%d.%s.%d", changesPrefix, generation, node, bytes)}
}

// TrackBelow copies the changes of a generation to libvirt's nodes, and makes QEMU record further changes there too. Call it
// before Remove. Otherwise the changes are lost with our nodes.
func TrackBelow(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	known, err := queryBitmaps(ctx, q)
	if err != nil {
		return err
	}
	return eachDisk(ctx, q, trackedDisks(disks), func(g protect.Graph, d Disk) error {
		for _, node := range g.Chain(d.Image) {
			if err := createUnion(ctx, q, changesBelow(node, d.Bytes, generation), known.versions(d.changes(generation))...); err != nil {
				return err
			}
		}
		return nil
	})
}

// TrackAbove restores the Changes of a generation from the bitmaps that TrackBelow created. Call it after Insert. If a disk has
// grown, the added range counts as changed. A disk whose changes are not completely known gets no bitmap, and is sent in full.
func TrackAbove(ctx context.Context, q protect.QEMU, disks []ft.DiskSpec, generation int) error {
	known, err := queryBitmaps(ctx, q)
	if err != nil {
		return err
	}
	return eachDisk(ctx, q, trackedDisks(disks), func(_ protect.Graph, d Disk) error {
		if d.State != Relayed { // a bitmap on its "both" node would miss writes
			return nil
		}
		sources, trackedBytes := known.recordedBelow(d, generation)
		if trackedBytes < d.Bytes {
			if err := markDirty(ctx, q, nil, sources[0], d.Bytes, []relay.Span{{Offset: trackedBytes, Length: d.Bytes - trackedBytes}}); err != nil {
				return qmp.IgnoreRefusal(err)
			}
		}
		return createUnion(ctx, q, Changes(d.Name, generation), sources...)
	})
}

// createUnion creates the bitmap b as the union of the sources. It does nothing if there are none. It ignores QEMU's refusal,
// which means that b already exists or that a source does not.
func createUnion(ctx context.Context, q protect.QEMU, b qmp.Bitmap, sources ...qmp.Bitmap) error {
	if len(sources) == 0 {
		return nil
	}
	return qmp.IgnoreRefusal(q.Transaction(ctx, unionActions(b, sources)...))
}

// unionActions returns the actions that create the bitmap b and merge the sources into it.
func unionActions(b qmp.Bitmap, sources []qmp.Bitmap) []qmp.Action {
	actions := []qmp.Action{b.Add()}
	for _, other := range sources {
		actions = append(actions, b.Merge(other))
	}
	return actions
}
