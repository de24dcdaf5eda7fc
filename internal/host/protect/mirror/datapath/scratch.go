package datapath

import (
	"context"
	"errors"
	"fmt"
	"path"
	"syscall"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/luks"
	"ftagent/internal/machine/qmp"
)

// ScratchDir is the directory in which a QEMU stores temporary guest data during a test boot or a capture.
type ScratchDir struct {
	Path string
	// WriteHead overwrites the beginning of a file, and is used to write a LUKS header. If it is set, each scratch file is
	// encrypted with a key that only the QEMU process keeps. If it is nil, the files are not encrypted.
	WriteHead func(ctx context.Context, file string, head []byte) error
}

// createJob is the ID of the QEMU job that creates a file or formats an image.
const createJob = freezePrefix + "file"

// AddOverlay puts a new overlay with the given name above a node. All later writes go to the overlay, and leave the node
// unchanged.
func (d ScratchDir) AddOverlay(ctx context.Context, q protect.QEMU, name string, above qmp.NodeInfo) error {
	if d.WriteHead == nil {
		return q.AddOverlay(ctx, above.Name, qmp.Overlay{Name: name, File: path.Join(d.Path, name)})
	}
	overlay := qmp.Qcow2{Name: name, In: name + "-luks"}
	bytes := above.Image.Bytes
	tables := (bytes>>30 + 2) << 20 // qcow2 needs 160 KiB for each GiB
	if err := d.add(ctx, q, overlay.In, bytes+tables); err != nil {
		return err
	}
	if err := runCreateJob(ctx, q, func() error { return q.FormatQcow2(ctx, createJob, overlay.In, bytes) }); err != nil {
		return err
	}
	if err := q.BlockdevAdd(ctx, overlay); err != nil {
		return err
	}
	return q.BlockdevSnapshot(ctx, above.Name, overlay)
}

// add creates a sparse file in the directory, and opens it as a node of the same name. QEMU creates the file, because the agent
// has no permission to do so.
func (d ScratchDir) add(ctx context.Context, q protect.QEMU, name string, bytes uint64) error {
	node := qmp.Scratch{Name: name, File: path.Join(d.Path, name)}
	if d.WriteHead != nil {
		node.Secret = name + "-key"
		bytes += luks.PayloadOffset
	}
	if err := runCreateJob(ctx, q, func() error { return q.CreateFile(ctx, createJob, node.File, bytes) }); err != nil {
		return err
	}
	if node.Secret == "" {
		return q.BlockdevAdd(ctx, node)
	}
	head, passphrase, err := luks.New()
	if err == nil {
		err = d.WriteHead(ctx, node.File, head)
	}
	if err == nil {
		err = qmp.IgnoreRefusal(q.ObjectDel(ctx, node.Secret)) // left by an earlier agent
	}
	if err == nil {
		err = q.ObjectAdd(ctx, qmp.Secret{ID: node.Secret, Passphrase: passphrase})
	}
	if err != nil {
		return err
	}
	return errors.Join(q.BlockdevAdd(ctx, node), q.ObjectDel(ctx, node.Secret))
}

// deleteScratch deletes a node that ScratchDir.add has created. QEMU cannot delete a file, so the file is truncated instead. A file
// that was never written is skipped: it uses no space, and its node may still be inactive, in which case a resize aborts QEMU.
func deleteScratch(ctx context.Context, q protect.QEMU, node string) error {
	written, _, err := q.QueryHighestWrite(ctx, node)
	if written > 0 {
		err = qmp.IgnoreRefusal(q.BlockResize(ctx, node, 0))
	}
	if err != nil {
		return err
	}
	return q.BlockdevDel(ctx, node)
}

// runCreateJob calls start, which must start a job with the ID createJob. It then waits for the job to finish, and returns the job's
// error.
func runCreateJob(ctx context.Context, q protect.QEMU, start func() error) error {
	if err := endJob(ctx, q, createJob); err != nil { // left by an earlier agent
		return err
	}
	if err := start(); err != nil {
		return err
	}
	return qmp.Until(ctx, "a scratch file", func(ctx context.Context) (bool, error) {
		jobs, err := q.QueryJobs(ctx)
		j, _ := findJob(jobs, createJob)
		if j.Status != qmp.JobConcluded {
			return false, err
		}
		if j.Error != "" {
			err = errors.New(j.Error)
		}
		return true, errors.Join(err, q.JobDismiss(ctx, createJob))
	})
}

// OwnDir returns the private directory that libvirt has created for a QEMU process. QEMU may write there even under AppArmor or
// SELinux, and libvirt deletes the directory when the process exits.
func OwnDir(ctx context.Context, q protect.QEMU) (string, error) {
	var keyFile string
	// libvirt stores the master key of the process in that directory
	if err := q.QOMGet(ctx, "/objects/masterKey0", "file", &keyFile); err != nil {
		return "", fmt.Errorf("QEMU's own directory: %w", err)
	}
	return path.Dir(keyFile), nil
}

// FreeIn returns the free bytes on the file system of a directory from OwnDir, or 0 if they cannot be determined.
func FreeIn(dir string) uint64 {
	var s syscall.Statfs_t
	if syscall.Statfs(path.Dir(dir), &s) != nil { // uses the parent, because the agent may not enter the directory itself
		return 0
	}
	return s.Bavail * uint64(s.Bsize)
}
