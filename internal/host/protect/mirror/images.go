package mirror

import (
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// foreignImage returns an image that a replica's process has, or would get if it were started now, and that is not the replica's.
func (h *Replicas) foreignImage(ctx context.Context, uuid string) (string, error) {
	g, err := h.Hypervisor.Guest(ctx, uuid)
	if err != nil || !isReplica(g) || len(g.Pair.Replication.Images) == 0 {
		return "", err
	}
	def, err := h.RunningDefinition(ctx, uuid)
	if err != nil {
		return "", err
	}
	for _, k := range def.Guest().Disks {
		if !slices.Contains(g.Pair.Replication.Images, protect.DigestOf(k)) {
			return k.Image, nil
		}
	}
	return "", nil
}

// listImages adds the list of images to the metadata of a locked replica that a released agent has made, if it still exports them.
func (h *Replicas) listImages(ctx context.Context, uuid string) error {
	g, err := h.Hypervisor.Guest(ctx, uuid)
	if err != nil || !inSync(g) || len(g.Pair.Replication.Images) > 0 {
		return err
	}
	if why, err := h.whyUntrusted(ctx, g); err != nil || why != "" {
		return err
	}
	def, err := h.RunningDefinition(ctx, uuid)
	if err != nil {
		return err
	}
	return h.Apply(ctx, g, ft.Reconfigure(func(m *ft.Replication) { m.Images = protect.DigestsOf(def.Guest().Disks) }))
}

// listImages makes a primary's metadata list the images that QEMU replicates now. A snapshot gives a disk another one.
func (t *Job) listImages(ctx context.Context) error {
	m, disks := t.Metadata.Replication, t.Definition.Guest().Disks
	images := protect.DigestsOf(disks[:min(m.Copied(), len(disks))])
	if len(t.detached) > 0 || slices.Equal(images, m.Images) {
		return nil
	}
	return t.Write(ctx, ft.Reconfigure(func(m *ft.Replication) { m.Images = images }))
}

// checkNoBacking refuses images that are only complete together with others.
func checkNoBacking(ctx context.Context, q protect.QEMU) error {
	all, err := q.QueryBlock(ctx)
	if slices.ContainsFunc(all, func(b qmp.BlockDevice) bool { return b.Inserted != nil && b.Inserted.BackingDepth > 0 }) {
		return protect.Refuse(ft.RefusedDisk, "an image has a backing file")
	}
	return err
}
