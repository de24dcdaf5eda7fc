package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/protect/mirror/trim"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// A host that was lost comes back with the disks that the guest had there. They differ from the guest's disks in what was
// written since, and in what was being written when the host was lost, which nobody has recorded. So both hosts read their
// disks, and exchange a digest of each block. The blocks that differ are recorded in a dirty bitmap, like the changes since a
// replica was disconnected, and the resync sends them.
//
// QEMU begins to record the guest's writes before the first block is read, so that a block which is written meanwhile is
// sent, too, whatever its digest was.

const (
	// compared begins the IDs of the exports for it. marks names the nodes that collect what differs: QEMU has no command
	// that sets a part of a bitmap, but records each write to a node.
	compared = "compared"
	marks    = "marks"
	// comparePart is how much is compared between two looks at the order.
	comparePart = 64 << 20
)

// marksOf names the node for a disk, and the export of it.
func marksOf(disk int) string { return protect.Nth(marks, disk) }

// comparedOf names the export of a guest's disk.
func comparedOf(disk int) string { return protect.Nth(compared, disk) }

// compare prepares the old images to be brought up to date. If it cannot, they are written in full.
func (t *replacement) compare(ctx context.Context) {
	began := clock.Now(ctx)
	different, err := t.differ(ctx)
	if err != nil {
		t.Log.Warn().Err(err).Msg("the disks cannot be compared with the old images, and are copied in full")
		return
	}
	t.since = t.generation
	t.Log.Info().Int64("different_bytes", different).Dur("took_ms", clock.Now(ctx).Sub(began)).Msg("the disks were compared with the old images")
}

func (t *replacement) differ(ctx context.Context) (int64, error) {
	e := t.d
	if e.Agent == nil || e.Replicas == nil {
		return 0, errors.New("this host cannot read its disks")
	}
	if clash, err := threadsClash(ctx, t.p.QEMU); err != nil || clash {
		return 0, errors.Join(err, errors.New("the guest has an I/O thread, and its QEMU is too old for that"))
	}
	if err := t.p.CheckNoJob(ctx); err != nil {
		return 0, err
	}
	me, err := NameIn(e.Agent)
	if err != nil {
		return 0, err
	}
	here, err := e.Replicas.Place(ctx, 1)
	if err != nil {
		return 0, err
	}
	pass := t.BeginPass(protect.Compared)
	return t.p.Compare(ctx, t.Definition.Guest().Disks, t.generation, Comparison{
		Here: Exports{Address: here.Address, TLS: e.Agent, Name: string(e.Host)}, Port: here.Ports.NBD, Peers: []string{me}, Part: comparePart,
		There: func(ctx context.Context, disk int, offset, length int64) ([]byte, error) {
			return e.Peers.ImageSums(ctx, t.host, wire.DigestRequest{SecondaryRef: t.Ref(t.generation), Disk: disk, Offset: offset, Length: length})
		},
		Tell: func(p ft.Progress) error {
			pass.Report(clock.Now(ctx), p, "the disk is compared with that of "+string(t.host))
			if why := t.Cancelled(); why != nil {
				return why
			}
			return t.CheckReachable(ctx, t.host)
		},
	})
}

// Sums returns the digests of a part of an old image here.
func (h *Replicas) Sums(ctx context.Context, r wire.DigestRequest) ([]byte, error) {
	g, err := h.Hypervisor.Guest(ctx, r.UUID)
	if err != nil {
		return nil, err
	}
	m, err := protect.SecondaryMetadata(h.Host, r.Pair, g)
	inRange := r.Disk >= 0 && r.Offset >= 0 && r.Length >= 1 && r.Length <= comparePart
	switch {
	case err != nil:
		return nil, err
	case m.Generation != r.Generation || g.Pair.State().Synced() || h.Agent == nil || !inRange:
		return nil, protect.Refuse(ft.RefusedNotHere, "%s has no old images for generation %d of %s", h.Host, r.Generation, r.Pair)
	}
	e := Exports{Address: h.Address, TLS: h.Agent, Name: string(h.Host)}
	return e.Sums(ctx, m.Ports.NBD, protect.OwnName(r.UUID, protect.ExportOf(r.Disk)), r.Offset, r.Length)
}

// checkNoBacking refuses images that are only complete together with others.
func checkNoBacking(ctx context.Context, q protect.QEMU) error {
	all, err := q.QueryBlock(ctx)
	if slices.ContainsFunc(all, func(b qmp.BlockDevice) bool { return b.Inserted != nil && b.Inserted.BackingDepth > 0 }) {
		return protect.Refuse(ft.RefusedDisk, "an image has a backing file")
	}
	return err
}

// Comparison is how a guest's disks are compared with their images on another host.
type Comparison struct {
	// Here reads the exports of the guest's QEMU, which listens on Port. Peers is the name in this agent's certificate;
	// none: the connection is not encrypted.
	Here  Exports
	Port  int
	Peers []string
	Part  int64 // bytes to compare at once: whole blocks
	// There returns the digests of a part of a disk's image on the other host.
	There func(ctx context.Context, disk int, offset, length int64) ([]byte, error)
	// Tell is called before each part. If it returns an error, the comparison ends with it.
	Tell func(ft.Progress) error
}

// Compare records the blocks in which the old images differ as the Changes of a generation, and makes QEMU add the guest's writes from
// now on. The disks are Relayed, and the guest continues to run.
func (p *Primary) Compare(ctx context.Context, disks []ft.DiskSpec, generation int, c Comparison) (different int64, err error) {
	all, err := datapath.Observe(ctx, p.QEMU, disks)
	if err != nil {
		return 0, err
	}
	if err := p.exportForCompare(ctx, all, generation, c); err != nil {
		return 0, errors.Join(err, p.endCompare(context.WithoutCancel(ctx)))
	}
	total, done := uint64(0), uint64(0)
	for _, d := range all {
		total += d.Bytes
	}
	for disk, d := range all {
		for offset := int64(0); offset < int64(d.Bytes) && err == nil; offset += c.Part {
			if err = c.Tell(ft.Progress{TotalBytes: total, RemainingBytes: total - done - uint64(offset), DoneBytes: done + uint64(offset)}); err == nil {
				var n int64
				n, err = c.part(ctx, disk, offset)
				different += n
			}
		}
		done += d.Bytes
	}
	for disk := 0; disk < len(all) && err == nil; disk++ {
		err = p.QEMU.Do(ctx, datapath.Changes(all[disk].Name, generation).Merge(qmp.Bitmap{Node: marksOf(disk), Name: marks}))
	}
	return different, errors.Join(err, p.endCompare(context.WithoutCancel(ctx)))
}

// exportForCompare tracks changes from now on, and exports the disks and the marks to this host's agent.
func (p *Primary) exportForCompare(ctx context.Context, disks []datapath.Disk, generation int, c Comparison) error {
	err := p.endCompare(ctx)
	if err == nil {
		err = startNBDServer(ctx, p.QEMU, qmp.TCP(c.Here.Address, c.Port), c.Peers...)
	}
	for disk := 0; err == nil && disk < len(disks); disk++ {
		err = p.exportDisk(ctx, disks[disk], disk, generation)
	}
	return err
}

func (p *Primary) exportDisk(ctx context.Context, d datapath.Disk, disk, generation int) error {
	changes := datapath.Changes(d.Name, generation)
	if err := qmp.IgnoreRefusal(p.QEMU.Do(ctx, changes.Remove())); err != nil {
		return err
	}
	if err := p.QEMU.Do(ctx, changes.AddWithGranularity(relay.BlockBytes)); err != nil {
		return err
	}
	node := marksOf(disk)
	if err := p.QEMU.BlockdevAdd(ctx, qmp.Null{Name: node, Bytes: d.Bytes, ReadZeroes: true}); err != nil {
		return err
	}
	if err := p.QEMU.Do(ctx, qmp.Bitmap{Node: node, Name: marks}.AddWithGranularity(relay.BlockBytes)); err != nil {
		return err
	}
	if err := p.QEMU.BlockExportAdd(ctx, qmp.Export{ID: comparedOf(disk), Node: datapath.Local(d.Name), Name: comparedOf(disk)}); err != nil {
		return err
	}
	return p.QEMU.BlockExportAdd(ctx, qmp.Export{ID: compared + node, Node: node, Name: node, Writable: true})
}

// endCompare removes the exports and nodes of a comparison, a write-back or a replay of discards, also those of an earlier agent.
func (p *Primary) endCompare(ctx context.Context) error {
	offered, err := p.QEMU.QueryBlockExports(ctx)
	ours := func(e qmp.Export) bool {
		return strings.HasPrefix(e.ID, compared) || strings.HasPrefix(e.ID, writtenBack) || strings.HasPrefix(e.ID, trim.ExportIDs)
	}
	if err != nil || !slices.ContainsFunc(offered, ours) {
		return err
	}
	if err := p.QEMU.NBDServerStop(ctx); err != nil { // ends the exports, too
		return err
	}
	for _, e := range offered {
		if strings.HasPrefix(e.Node, marks) || strings.HasPrefix(e.Node, writtenBack) {
			if err := p.QEMU.BlockdevDel(ctx, e.Node); err != nil {
				return err
			}
		}
	}
	return nil
}

// part compares a part of a disk, and marks the blocks that differ. It returns how many bytes these have.
//
// A disk's first block is always marked. QEMU skips the flush of an image that it has not written to, and only that flush stores what an
// earlier process has left in a cache, or shows that it was lost.
func (c Comparison) part(ctx context.Context, disk int, offset int64) (int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		sums []byte
		err  error
	}
	there := make(chan answer, 1)
	go func() {
		sums, err := c.There(ctx, disk, offset, c.Part)
		there <- answer{sums, err}
	}()
	here, err := c.Here.Sums(ctx, c.Port, comparedOf(disk), offset, c.Part)
	other := <-there
	if err = errors.Join(err, other.err); err != nil {
		return 0, err
	}
	if len(here) != len(other.sums) {
		return 0, fmt.Errorf("disk %d has another size there", disk)
	}
	if offset > 0 && bytes.Equal(here, other.sums) {
		return 0, nil
	}
	conn, err := c.Here.open(ctx, c.Port, marksOf(disk))
	if err != nil {
		return 0, err
	}
	different := int64(0)
	for i := 0; i < len(here); i += relay.SumBytes {
		at := offset + int64(i/relay.SumBytes)*relay.BlockBytes
		if !bytes.Equal(here[i:i+relay.SumBytes], other.sums[i:i+relay.SumBytes]) {
			different += relay.BlockBytes
		} else if at > 0 {
			continue
		}
		if _, err := conn.WriteAt(make([]byte, sectorBytes), at); err != nil {
			return 0, err
		}
	}
	return different, nil
}

// sectorBytes is the least that a disk can write.
const sectorBytes = 512

// threadsClash reports whether QEMU can crash if an export uses the guest's disks while the guest runs. QEMU 7.2
// does so with I/O threads. From 9.0 on, where one disk can have several I/O threads, a node may be used by any thread.
func threadsClash(ctx context.Context, q protect.QEMU) (bool, error) {
	if has, err := q.HasThreads(ctx); err != nil || !has {
		return false, err
	}
	properties, err := q.DeviceListProperties(ctx, "virtio-blk-pci")
	return !slices.Contains(properties, "iothread-vq-mapping"), err
}
