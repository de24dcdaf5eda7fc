package qmp

import "context"

// This file contains the commands that create a point-in-time view of a block node, and that control a guest booted from such a
// view.

// Scratch is a block node for a temporary file. The content matters only while the QEMU process runs, so the node ignores
// flushes.
type Scratch struct {
	Name, File string
	Secret     string // if set, the file is encrypted with LUKS, and this is the ID of its Secret object
}

func (n Scratch) options() object {
	o := object{"driver": "file", "filename": n.File}
	if n.Secret != "" {
		o = object{"driver": "luks", "key-secret": n.Secret, "file": o}
	}
	o["node-name"] = n.Name
	o["cache"] = object{"no-flush": true}
	return o
}

// Secret is a QEMU object that holds a passphrase.
type Secret struct{ ID, Passphrase string }

func (o Secret) properties() object {
	return object{"qom-type": "secret", "id": o.ID, "data": o.Passphrase}
}

// SnapshotAccess is a block node that shows a disk as it was when the copy-before-write filter Of was created. Writes to the
// node fail.
type SnapshotAccess struct{ Name, Of string }

func (n SnapshotAccess) options() object {
	return object{"driver": "snapshot-access", "node-name": n.Name, "file": n.Of}
}

// CopyBeforeWrite returns the action that starts a backup job without any background copying. The job inserts a filter node
// with the given name above the source. The filter copies each block to the target before the block is overwritten for the
// first time.
func (j Copy) CopyBeforeWrite(filter string) Action {
	args := j.args()
	args["sync"] = "none"
	args["filter-node-name"] = filter
	return Action{"blockdev-backup", args}
}

// PendingBackup is like Backup, but when the job has copied everything, it remains pending with its filter node, which has the
// given name. This lets the caller choose when the job ends, because ending it drains the source's I/O.
func (j Copy) PendingBackup(bitmap, filter string) Action {
	a := j.Backup(bitmap)
	a.args["auto-finalize"] = false
	a.args["filter-node-name"] = filter
	return a
}

// CreateFile starts a job that creates an empty sparse file. An existing file is overwritten.
func (c Client) CreateFile(ctx context.Context, job, file string, bytes uint64) error {
	// Disable the extent size hint. With QEMU's default, XFS allocates 1 MiB for each scattered block.
	options := object{"driver": "file", "filename": file, "size": bytes, "extent-size-hint": 0}
	return c.run(ctx, "blockdev-create", object{"job-id": job, "options": options})
}

// BlockExportDel starts to remove an NBD export, and closes its connections. The removal may finish after the call returns.
func (c Client) BlockExportDel(ctx context.Context, id string) error {
	return c.run(ctx, "block-export-del", object{"id": id, "mode": "hard"})
}

// AddOverlay creates a qcow2 file, and inserts it above a node as a new node. All later writes go to the overlay.
func (c Client) AddOverlay(ctx context.Context, node string, o Overlay) error {
	return c.run(ctx, "blockdev-snapshot-sync", object{"node-name": node, "snapshot-file": o.File, "snapshot-node-name": o.Name, "format": "qcow2"})
}

// FormatQcow2 starts a job that writes an empty qcow2 image to a node.
func (c Client) FormatQcow2(ctx context.Context, job, node string, bytes uint64) error {
	return c.run(ctx, "blockdev-create", object{"job-id": job, "options": object{"driver": "qcow2", "file": node, "size": bytes}})
}

// Qcow2 is a block node for the qcow2 image that is stored in the node In. Backing is its backing node, or empty for none.
type Qcow2 struct{ Name, In, Backing string }

func (n Qcow2) options() object {
	o := object{"driver": "qcow2", "node-name": n.Name, "file": n.In, "backing": nil}
	optional(o, "backing", n.Backing)
	return o
}

// Prefix is a block node for the first bytes of the node Of. A write beyond them fails with ENOSPC.
type Prefix struct {
	Name, Of string
	Bytes    uint64
}

func (n Prefix) options() object {
	return object{"driver": "raw", "node-name": n.Name, "file": n.Of, "size": n.Bytes}
}

// BlockCommit starts a job that copies the data of the overlay j.Source into its backing node j.Target. The job is ready when
// the target has flushed all of it.
func (c Client) BlockCommit(ctx context.Context, j Copy) error {
	return c.run(ctx, "block-commit", object{"job-id": j.Job, "device": j.Source, "base-node": j.Target, "auto-dismiss": false})
}

// BlockdevSnapshot inserts an overlay that is already open above a node. All later writes go to the overlay.
func (c Client) BlockdevSnapshot(ctx context.Context, node string, overlay Qcow2) error {
	return c.run(ctx, "blockdev-snapshot", object{"node": node, "overlay": overlay.Name})
}

// ChardevToRing turns a character device into a ring buffer, which keeps the most recent output of the guest. The size in bytes
// must be a power of two.
func (c Client) ChardevToRing(ctx context.Context, id string, bytes int) error {
	return c.run(ctx, "chardev-change", object{"id": id, "backend": Ring{bytes}.backend()})
}

// RingRead removes up to the given number of bytes from a ring buffer device, and returns them.
func (c Client) RingRead(ctx context.Context, id string, bytes int) ([]byte, error) {
	return query[[]byte](ctx, c, "ringbuf-read", object{"device": id, "size": bytes, "format": "base64"})
}

// Screendump writes a screenshot of the guest to a file in PPM format.
func (c Client) Screendump(ctx context.Context, file string) error {
	return c.run(ctx, "screendump", object{"filename": file})
}

// SystemReset performs a hard reset of the guest.
func (c Client) SystemReset(ctx context.Context) error { return c.run(ctx, "system_reset", nil) }
