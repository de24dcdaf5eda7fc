package virt

import (
	"context"
	"errors"
	"fmt"
	"path"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/machine/virtxml/secondary"

	"github.com/digitalocean/go-libvirt"
)

// When a QEMU process exits, libvirt resets the owner of its disk files to root. If the guest has moved to another host and the
// files are on shared storage, the guest loses access to them there. libvirt skips the reset only after a migration that it has
// performed itself, and has no call that changes the labels of a running guest.
//
// However, libvirt leaves the images below an overlay alone. So each affected disk gets an empty overlay that nothing uses. The
// overlays are placed in the directory that libvirt deletes with the process. libvirt deletes that directory first, and would
// then stop resetting labels at the missing files. To avoid that, QEMU creates the overlays, and libvirt does not label them.

// Disown makes libvirt leave a guest's files on shared storage alone when the local QEMU process exits
// (virDomainSnapshotCreateXML). The guest must already have moved to another host, and the local devices must no longer use the
// files. Disown does nothing if libvirt would not relabel any file.
func (c *Client) Disown(ctx context.Context, uuid string) error {
	doc, err := c.RunningXML(ctx, uuid)
	if err != nil {
		return err
	}
	g, err := c.ReadSpec(doc)
	if err != nil {
		return err
	}
	disks := g.RelabelledSharedDisks()
	if len(disks) == 0 {
		return nil
	}
	m, err := c.OpenMonitor(ctx, uuid)
	if err != nil {
		return err
	}
	defer m.Close()
	q := qmp.On(m)
	var key string // The master key's file is in the directory of the process.
	if err := q.QOMGet(ctx, qmp.ObjectsPath+"/masterKey0", "file", &key); err != nil {
		return err
	}
	dir := path.Dir(key)
	for _, x := range disks {
		if err := errors.Join(replaceWithNullNodes(ctx, q, x.Source.Index), createEmptyFile(ctx, q, secondary.OverlayOf(dir, x.Target.Dev))); err != nil {
			return fmt.Errorf("disown disk %s: %w", x.Target.Dev, err)
		}
	}
	snapshot, err := g.OverlaySnapshotXML(disks, dir)
	if err != nil {
		return err
	}
	return c.daemon.OnGuest(ctx, uuid, "disown the shared disks of", storage.ImageTimeout, func(lv driver.Link, dom libvirt.Domain) error {
		_, err := lv.DomainSnapshotCreateXML(dom, snapshot, uint32(libvirt.DomainSnapshotCreateDiskOnly|libvirt.DomainSnapshotCreateNoMetadata))
		return err
	})
}

// replaceWithNullNodes replaces libvirt's block nodes of an image with nodes that store nothing. A snapshot needs a node with
// libvirt's name, and would reopen the real image for writing. The replacement fails if something still uses the image.
func replaceWithNullNodes(ctx context.Context, q qmp.Client, index uint) error {
	for _, layer := range []string{"format", "storage"} { // Since libvirt 10.0, a raw image has only a storage node.
		node := fmt.Sprintf("libvirt-%d-%s", index, layer)
		if err := qmp.IgnoreRefusal(q.BlockdevDel(ctx, node)); err != nil {
			return err
		}
		if err := q.BlockdevAdd(ctx, qmp.Null{Name: node, Bytes: 1 << 20}); err != nil {
			return err
		}
	}
	return nil
}

// createEmptyFile makes QEMU create an empty file, by opening it for a character device.
func createEmptyFile(ctx context.Context, q qmp.Client, file string) error {
	const id = "ftagent-touch"
	remove := func() error { return qmp.IgnoreRefusal(q.ChardevRemove(ctx, id)) }
	if err := remove(); err != nil { // An agent that was stopped may have left the device behind.
		return err
	}
	if err := q.ChardevAdd(ctx, id, qmp.File{Path: file}); err != nil {
		return err
	}
	return remove()
}
