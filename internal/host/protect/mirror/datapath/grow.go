package datapath

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// QEMU resizes no image while the relay is above it, so a disk grows in a gap between Remove and Insert. How far that has come is kept in
// QEMU, where it outlasts the agent and ends with the guest's process.

const (
	// grow begins the name of a node that stores nothing. It has the size that its disk is to get.
	grow = "grow-"
	// gap is a bitmap on libvirt's node. It exists while writes may pass the relay by, and shows whether any has.
	gap = "ftagent-gap"
	// resized is a bitmap that records nothing. It marks an image whose size has changed since its process began.
	resized = "ftagent-resized"
	// unlike is another. It marks an image whose replicas may differ from it in what it has gained.
	unlike = "ftagent-unlike"
)

// Growth is a resize that has begun. Without a Disk there is none.
type Growth struct {
	Disk  string
	Bytes uint64
	// Gap is the image's node while the guest must not run; otherwise empty. Written says that the guest has written all the same.
	Gap     string
	Written bool
	// Unlike has the marks of MarkUnlike, which outlast their resizes.
	Unlike []qmp.Bitmap
}

// Growing returns the resize that a QEMU is in.
func Growing(ctx context.Context, q protect.QEMU) (g Growth, err error) {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	for _, n := range nodes {
		if disk, is := strings.CutPrefix(n.Name, grow); is {
			g.Disk, g.Bytes = disk, n.Image.Bytes
		}
		for _, b := range n.Bitmaps {
			switch b.Name {
			case gap:
				g.Gap, g.Written = n.Name, b.DirtyBytes > 0
			case unlike:
				g.Unlike = append(g.Unlike, qmp.Bitmap{Node: n.Name, Name: unlike})
			}
		}
	}
	return g, err
}

// Begin records the resize.
func (g Growth) Begin(ctx context.Context, q protect.QEMU) error {
	return q.BlockdevAdd(ctx, qmp.Null{Name: grow + g.Disk, Bytes: g.Bytes})
}

// End forgets a resize that has no gap.
func (g Growth) End(ctx context.Context, q protect.QEMU) error {
	return q.BlockdevDel(ctx, grow+g.Disk)
}

// OpenGap comes before a disk of a paused guest loses the relay. It fails if that has happened already, which Insert would hide.
func OpenGap(ctx context.Context, q protect.QEMU, disk ft.DiskSpec, image string) error {
	now, err := Observe(ctx, q, []ft.DiskSpec{disk})
	if err != nil {
		return err
	}
	if now[0].State != Relayed || now[0].Image != image {
		return fmt.Errorf("disk %s has changed meanwhile", disk.Target)
	}
	return q.Do(ctx, qmp.Bitmap{Node: image, Name: gap}.Add())
}

// CloseGap comes when the disk has the relay again, or the guest has no replica.
func CloseGap(ctx context.Context, q protect.QEMU, image string) error {
	return q.Do(ctx, qmp.Bitmap{Node: image, Name: gap}.Remove())
}

// Needs returns what a disk needs of its storage to get a larger size.
func Needs(ctx context.Context, q protect.QEMU, disk ft.DiskSpec, d Disk, bytes uint64) (ft.ImageGrowth, error) {
	g := ft.ImageGrowth{Path: disk.Image, Gain: bytes - d.Bytes}
	err := eachFile(ctx, q, []ft.DiskSpec{disk}, func(_ ft.DiskSpec, _ Disk, file qmp.NodeInfo) error {
		switch {
		case file.Driver != "host_device":
		case disk.Format == "qcow2":
			g.DeviceBytes = bytes + bytes/1000 + 1<<20 // with its tables
		default:
			g.DeviceBytes, g.Exact = file.Image.Bytes+g.Gain, true // an encrypted one has a header
		}
		return nil
	})
	return g, err
}

// GainsNoise reports whether a disk reads the zeroes that its file gains as noise, which depends on the image's key.
func GainsNoise(ctx context.Context, q protect.QEMU, d Disk) (bool, error) {
	nodes, err := q.QueryNamedBlockNodes(ctx)
	return slices.ContainsFunc(nodes, func(n qmp.NodeInfo) bool { return n.Name == d.Image && n.Driver == "luks" }), err
}

// MarkUnlike records that an image must be compared with its replicas.
func MarkUnlike(ctx context.Context, q protect.QEMU, image string) error {
	return label(ctx, q, image, unlike)
}

// MarkAlike takes that back for all images.
func (g Growth) MarkAlike(ctx context.Context, q protect.QEMU) error {
	return removeBitmaps(ctx, q, g.Unlike)
}

// label gives a node a bitmap that records nothing, unless it has that.
func label(ctx context.Context, q protect.QEMU, node, name string) error {
	const coarse = 1 << 30
	return qmp.IgnoreRefusal(q.Do(ctx, qmp.Bitmap{Node: node, Name: name}.AddDisabled(coarse)))
}

// ResizeReplica resizes an image that was exported, and no longer is.
func ResizeReplica(ctx context.Context, q protect.QEMU, image string, bytes uint64) error {
	if err := label(ctx, q, image, resized); err != nil {
		return err
	}
	return q.BlockResize(ctx, image, bytes)
}

// WasResized reports whether that has happened in a process. No guest may move into it: a SCSI disk keeps the size that it had at the
// start until the guest asks for it, and a migration does not carry that along.
func WasResized(ctx context.Context, q protect.QEMU) (bool, error) {
	all, err := bitmaps(ctx, q)
	return slices.ContainsFunc(slices.Collect(maps.Keys(all)), func(b qmp.Bitmap) bool { return b.Name == resized }), err
}
