package virt

import (
	"context"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
)

// This file deals with the libvirt snapshots that users create for a guest. It protects images that contain snapshots from deletion.

// firstLibvirtNamingDisks is the first libvirt that tells QEMU in which images to take or delete an internal snapshot. Older ones use
// savevm and delvm, which look at the node of every device, and fail if one is a quorum (bdrv_all_can_snapshot).
const firstLibvirtNamingDisks = 10009000

// SnapshotsBelowQuorum reports whether this libvirt can take an internal snapshot of a mirrored guest, whose images are below a
// node of QEMU's quorum block driver.
func (c *Client) SnapshotsBelowQuorum(ctx context.Context) (bool, error) {
	k, err := c.daemon.MainConn(ctx)
	if err != nil {
		return false, err
	}
	version, err := daemon.Call(ctx, k, "version", func(lv driver.Link) (uint64, error) { return lv.ConnectGetLibVersion() })
	return version >= firstLibvirtNamingDisks, err
}

// MustKeepImage reports whether the image of a guest's disk must not be deleted, because libvirt has snapshots of the guest or the
// image contains internal snapshots that libvirt does not know.
//
// libvirt's snapshot metadata is deleted with the guest's definition, so MustKeepImage saves it next to the image, as
// IMAGE.snapshot-1.xml and so on. virsh snapshot-create --redefine accepts the files in this order.
func (c *Client) MustKeepImage(ctx context.Context, uuid, image, format string) (bool, error) {
	if c.IsOnSharedStorage(ctx, image) {
		return false, nil // DeleteImage never deletes such an image.
	}
	if exists, err := c.HasImage(ctx, image); err != nil || !exists {
		return false, err
	}
	docs, err := c.SnapshotXMLs(ctx, uuid)
	switch {
	case err != nil:
		return false, err
	case len(docs) > 0:
		return true, c.SaveSnapshots(ctx, image, docs)
	}
	return c.HeaderHasSnapshots(ctx, image, format)
}
