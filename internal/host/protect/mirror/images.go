package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// foreignImage returns an image that a replica's process uses, or would use if it were started now, although the metadata do
// not list it as the replica's. Such a file, added for example with virsh edit, must never be overwritten. The result is empty
// if there is none.
func (r *Replicas) foreignImage(ctx context.Context, uuid string) (string, error) {
	g, err := r.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isReplica(g) || len(g.Pair.Replication.Images) == 0 {
		return "", err
	}
	def, err := r.RunningDefinition(ctx, uuid)
	if err != nil {
		return "", err
	}
	for _, disk := range def.Guest().Disks {
		if !slices.Contains(g.Pair.Replication.Images, protect.DigestOf(disk)) {
			return disk.Image, nil
		}
	}
	return "", nil
}

// listImages adds the list of images to the metadata of a replica that has none. It does so only if the replica's process is still
// trusted. The caller has exclusive access to the replica.
func (r *Replicas) listImages(ctx context.Context, uuid string) error {
	g, err := r.Hypervisor.Guest(ctx, uuid)
	if err != nil || !inSync(g) || len(g.Pair.Replication.Images) > 0 {
		return err
	}
	if why, err := r.whyUntrusted(ctx, g); err != nil || why != "" {
		return err
	}
	def, err := r.RunningDefinition(ctx, uuid)
	if err != nil {
		return err
	}
	return r.Apply(ctx, g, ft.Reconfigure(func(m *ft.Replication) { m.Images = protect.DigestsOf(def.Guest().Disks) }))
}

// listImages updates the list of images in a primary's metadata to those that are being replicated now. An external snapshot,
// for example, gives a disk a new image.
func (j *Job) listImages(ctx context.Context) error {
	m := j.Metadata.Replication
	disks := j.Definition.Guest().Disks
	images := protect.DigestsOf(disks[:min(m.Copied(), len(disks))])
	if len(j.detached) > 0 || slices.Equal(images, m.Images) {
		return nil
	}
	return j.Write(ctx, ft.Reconfigure(func(m *ft.Replication) { m.Images = images }))
}

// checkNoBacking refuses a process in which any image has a backing file.
func checkNoBacking(ctx context.Context, q protect.QEMU) error {
	all, err := q.QueryBlock(ctx)
	if slices.ContainsFunc(all, func(b qmp.BlockDevice) bool { return b.Inserted != nil && b.Inserted.BackingDepth > 0 }) {
		return protect.Refuse(ft.RefusedDisk, "an image has a backing file")
	}
	return err
}
