package protect

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"

	"ftagent/internal/ft"
)

// This file decides which disk images belong to ftagent. ftagent deletes or overwrites an image only if it created that image,
// or has replicated it to another host. The definition cannot show which images those are, because an operator may have
// attached other disks or swapped images.
//
// So the metadata of each primary and secondary list its own images (Replication.Images), and every other image is kept and
// reported. If the list is missing, it is added the next time the instance is seen replicating.

// DigestOf returns the entry for a disk's image in Replication.Images. The entry is a hash of the path, because a path may be
// long and contain spaces.
func DigestOf(k ft.DiskSpec) string {
	sum := sha256.Sum256([]byte(k.Image))
	return hex.EncodeToString(sum[:8])
}

// DigestsOf returns the result of DigestOf for each disk.
func DigestsOf(disks []ft.DiskSpec) (all []string) {
	for _, k := range disks {
		all = append(all, DigestOf(k))
	}
	return all
}

// copiedImages returns the new Replication.Images of a primary that has the given disks, when its metadata change from before
// to after. An image is added only when its replica has become in sync, and is removed when the guest no longer has it.
func copiedImages(before, after ft.Replication, disks []ft.DiskSpec) []string {
	all := DigestsOf(disks)
	firstSync := before.State.State() == ft.Syncing && len(before.Images) == 0
	// The generation changes with each new replica, and Copied is the number of disks that are replicated.
	synced := after.Generation != before.Generation || after.Copied() > before.Copied() || firstSync
	if after.State.State() == ft.Protected && synced {
		return all[:min(after.Copied(), len(all))]
	}
	return slices.DeleteFunc(all, func(d string) bool { return !slices.Contains(before.Images, d) })
}

// ListedDisks sorts the disks in the running and persistent definitions of a secondary or former primary into two groups. own has
// the disks whose paths the metadata list, and others has the rest. Only OwnDisks says which images may be touched.
func (h *Secondaries) ListedDisks(ctx context.Context, g ft.Guest) (own, others []ft.DiskSpec, err error) {
	hv, m := h.Hypervisor, g.Pair.Replication
	doc, err := hv.DomainXML(ctx, g.UUID)
	if err != nil {
		return nil, nil, err
	}
	persistent, err := hv.ReadSpec(doc)
	running, runningErr := h.RunningDefinition(ctx, g.UUID)
	if err = errors.Join(err, runningErr); err != nil {
		return nil, nil, err
	}
	// The running definition comes first: if the two differ in a disk, the process has the image that was written to.
	for _, def := range []Definition{running, persistent} {
		for _, k := range def.Guest().Disks {
			if HasImage(own, k) || HasImage(others, k) {
				continue
			}
			ours := slices.Contains(m.Images, DigestOf(k))
			// The metadata have no list of images yet.
			if len(m.Images) == 0 {
				ours = IsCopied(*m, k) && h.bootsFrom(g, def, k)
			}
			if ours && !slices.ContainsFunc(own, func(o ft.DiskSpec) bool { return o.Target == k.Target }) {
				own = append(own, k)
			} else {
				others = append(others, k)
			}
		}
	}
	return own, others, nil
}

// bootsFrom reports whether the image of disk k was created for the secondary g. That is the case if the original definition,
// which the secondary stores for a takeover, also names the image. A former primary stores no such definition.
func (h *Secondaries) bootsFrom(g ft.Guest, def Definition, k ft.DiskSpec) bool {
	original, err := def.OriginalDefinition(g.Pair.AsPrimary())
	if err != nil || def.InArguments() {
		return err == nil
	}
	disks, _ := h.Hypervisor.Disks(original.Definition) // An unreadable definition names no images.
	return HasImage(disks, k)
}

// WithImageList returns g with a list of images in its metadata, if g is a former primary that has no such list. Its own images
// are then assumed to be those at the paths of the disks in guest, the current definition, because the replica that took over
// inherited its paths from g. Nothing is written to libvirt.
func WithImageList(g ft.Guest, guest Definition) ft.Guest {
	wasPrimary := g.Pair.State() == ft.FormerPrimary || g.Pair.State().Standalone()
	meta, err := g.Pair.Apply(ft.Reconfigure(func(m *ft.Replication) {
		if len(m.Images) == 0 && m.Generation > 0 && wasPrimary {
			m.Images = DigestsOf(slices.DeleteFunc(slices.Clone(guest.Guest().Disks), func(k ft.DiskSpec) bool { return !IsCopied(*m, k) }))
		}
	}))
	if err == nil { // After an error no image is added to the list, so none is deleted because of it.
		g.Pair = &meta
	}
	return g
}

// IsCopied reports whether the disk k in a secondary's definition is one of the disks that are replicated from its primary.
// m.Order lists the target names of those disks. In metadata without that list, all disks count if any is replicated.
func IsCopied(m ft.Replication, k ft.DiskSpec) bool {
	return slices.Contains(m.DiskOrder, k.Target) || len(m.DiskOrder) == 0 && m.Copied() > 0
}

// HasImage reports whether one of the disks has the same image as k.
func HasImage(disks []ft.DiskSpec, k ft.DiskSpec) bool {
	return slices.ContainsFunc(disks, func(o ft.DiskSpec) bool { return o.Image == k.Image })
}

// Image is a disk image that belongs to a secondary.
type Image struct {
	Path, Format string
	Bytes        uint64
	Overlay      bool   // whether the image is one of the two qcow2 overlays of a disk
	Thin         bool   // whether the image is an LVM thin volume, or should be one if the host has a thin pool
	Secret       string // the libvirt secret of an encrypted image (see ft.DiskSpec)
}

// create creates the image, and updates i.Thin to say whether it became a thin volume.
func (i *Image) create(ctx context.Context, hv Hypervisor) (err error) {
	if i.Secret != "" {
		i.Thin = false // libvirt cannot format an encrypted thin volume, and the resync would fill it anyway.
		return hv.CreateEncryptedImage(ctx, ft.DiskSpec{Image: i.Path, Format: i.Format, Secret: i.Secret}, i.Bytes)
	}
	if i.Thin {
		if i.Thin, err = hv.CreateThinVolume(ctx, i.Path, i.Bytes); i.Thin || err != nil {
			return err
		}
	}
	return hv.CreateImage(ctx, i.Path, i.Format, i.Bytes)
}

// imagesOf returns the images of a secondary of g: for each disk, the main image and its two overlays. sizes may be nil if the
// images are only to be deleted. thin has the target names of the disks that should be thin volumes.
func imagesOf(g ft.GuestSpec, sizes []uint64, thin ...string) (all []Image) {
	for i, k := range g.Disks {
		var bytes uint64
		if i < len(sizes) {
			bytes = sizes[i]
		}
		active, hidden := k.Overlays()
		all = append(all, Image{k.Image, k.Format, bytes, false, slices.Contains(thin, k.Target), k.Secret},
			Image{active, "qcow2", bytes, true, false, ""}, Image{hidden, "qcow2", bytes, true, false, ""})
	}
	return all
}
