package qmp

import "context"

// The commands for a point-in-time view of a node, and for a guest that boots from it.

// Scratch is a node for a file whose content matters only while the process lives, so it is never flushed.
type Scratch struct {
	Name, File string
	Secret     string // optional: the file is in the format LUKS, and this is the ID of its Secret
}

func (n Scratch) options() object {
	o := object{"driver": "file", "filename": n.File}
	if n.Secret != "" {
		o = object{"driver": "luks", "key-secret": n.Secret, "file": o}
	}
	o["node-name"], o["cache"] = n.Name, object{"no-flush": true}
	return o
}

// Secret is an object with a passphrase.
type Secret struct{ ID, Passphrase string }

func (o Secret) properties() object {
	return object{"qom-type": "secret", "id": o.ID, "data": o.Passphrase}
}

// SnapshotAccess is a node that reads what a copy-before-write filter had when it was made. Writes to it fail.
type SnapshotAccess struct{ Name, Of string }

func (n SnapshotAccess) options() object {
	return object{"driver": "snapshot-access", "node-name": n.Name, "file": n.Of}
}

// CopyBeforeWrite is the action that starts a job which copies nothing by itself. It puts a filter of this name above the source,
// which copies each block to the target before it is first overwritten.
func (j Copy) CopyBeforeWrite(filter string) Action {
	args := j.args()
	args["sync"], args["filter-node-name"] = "none", filter
	return Action{"blockdev-backup", args}
}

// PendingBackup is Backup for a job that stays, with a filter of this name, when it has copied everything. Its end drains the source.
func (j Copy) PendingBackup(bitmap, filter string) Action {
	a := j.Backup(bitmap)
	a.args["auto-finalize"], a.args["filter-node-name"] = false, filter
	return a
}

// CreateFile starts a job that makes an empty sparse file, also in place of an existing one.
func (c Client) CreateFile(ctx context.Context, job, file string, bytes uint64) error {
	// With QEMU's default hint, XFS allocates 1 MiB for each scattered block.
	options := object{"driver": "file", "filename": file, "size": bytes, "extent-size-hint": 0}
	return c.run(ctx, "blockdev-create", object{"job-id": job, "options": options})
}

// BlockExportDel begins to end an export, and its connections.
func (c Client) BlockExportDel(ctx context.Context, id string) error {
	return c.run(ctx, "block-export-del", object{"id": id, "mode": "hard"})
}

// AddOverlay makes a qcow2 file, and puts it above a node as another one. It gets the writes from then on.
func (c Client) AddOverlay(ctx context.Context, node string, o Overlay) error {
	return c.run(ctx, "blockdev-snapshot-sync", object{"node-name": node, "snapshot-file": o.File, "snapshot-node-name": o.Name, "format": "qcow2"})
}

// FormatQcow2 starts a job that writes an empty qcow2 image to a node.
func (c Client) FormatQcow2(ctx context.Context, job, node string, bytes uint64) error {
	return c.run(ctx, "blockdev-create", object{"job-id": job, "options": object{"driver": "qcow2", "file": node, "size": bytes}})
}

// Qcow2 is a node for the image in another node, without a backing file.
type Qcow2 struct{ Name, In string }

func (n Qcow2) options() object {
	return object{"driver": "qcow2", "node-name": n.Name, "file": n.In, "backing": nil}
}

// BlockdevSnapshot is AddOverlay for an overlay that is open already.
func (c Client) BlockdevSnapshot(ctx context.Context, node string, overlay Qcow2) error {
	return c.run(ctx, "blockdev-snapshot", object{"node": node, "overlay": overlay.Name})
}

// ChardevToRing makes a character device keep the last bytes that the guest writes to it: a power of two.
func (c Client) ChardevToRing(ctx context.Context, id string, bytes int) error {
	return c.run(ctx, "chardev-change", object{"id": id, "backend": Ring{bytes}.backend()})
}

// RingRead takes up to this many bytes from such a device.
func (c Client) RingRead(ctx context.Context, id string, bytes int) ([]byte, error) {
	return query[[]byte](ctx, c, "ringbuf-read", object{"device": id, "size": bytes, "format": "base64"})
}

// Screendump writes the guest's screen to a file, as PPM.
func (c Client) Screendump(ctx context.Context, file string) error {
	return c.run(ctx, "screendump", object{"filename": file})
}

// SystemReset resets the guest's machine.
func (c Client) SystemReset(ctx context.Context) error { return c.run(ctx, "system_reset", nil) }
