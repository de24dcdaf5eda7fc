package protect

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// Only images that ftagent has made or has replicated to another host are ever deleted or overwritten. A definition does not say
// which these are: anybody may have given it other disks or images. So the metadata of each half list its own images
// (Replication.Images). Any other image is kept, and reported. Released agents write no such list: it is added when the half is
// next seen to replicate.

// DigestOf is what the metadata say for an image. Its path may be long, and have spaces.
func DigestOf(k ft.DiskSpec) string {
	sum := sha256.Sum256([]byte(k.Image))
	return hex.EncodeToString(sum[:8])
}

func DigestsOf(disks []ft.DiskSpec) (all []string) {
	for _, k := range disks {
		all = append(all, DigestOf(k))
	}
	return all
}

// copiedImages returns Replication.Images for a primary with these disks, whose metadata change from was to is. Images are added
// only when a copy of them has become complete, and are forgotten when the guest no longer has them.
func copiedImages(was, is ft.Replication, disks []ft.DiskSpec) []string {
	all := DigestsOf(disks)
	if is.State == ft.ProtectionProtected && (is.Generation != was.Generation || is.Copied() > was.Copied() || was.State == ft.ProtectionSeeding && len(was.Images) == 0) {
		return all[:min(is.Copied(), len(all))]
	}
	return slices.DeleteFunc(all, func(d string) bool { return !slices.Contains(was.Images, d) })
}

// OwnDisks returns the disks of a secondary or an old primary whose images may be deleted or overwritten, and the other disks of its
// definitions.
func (h *Secondaries) OwnDisks(ctx context.Context, g ft.Guest) (own, others []ft.DiskSpec, err error) {
	hv, m := h.Hypervisor, g.Pair.Replication
	doc, err := hv.DomainXML(ctx, g.UUID)
	if err != nil {
		return nil, nil, err
	}
	next, err := hv.ReadSpec(doc)
	runs, err2 := h.RunningDefinition(ctx, g.UUID)
	if err = errors.Join(err, err2); err != nil {
		return nil, nil, err
	}
	for _, def := range []Definition{runs, next} { // if they differ in a disk, the process has the image that was written to
		for _, k := range def.Guest().Disks {
			if HasImage(own, k) || HasImage(others, k) {
				continue
			}
			ours := slices.Contains(m.Images, DigestOf(k))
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

// bootsFrom reports whether a secondary was made for the image of a disk: the definition that it stores for a takeover names it,
// too. An old primary stores none.
func (h *Secondaries) bootsFrom(g ft.Guest, def Definition, k ft.DiskSpec) bool {
	home, err := def.Home(g.Pair.AsPrimary())
	if err != nil || def.InArguments() {
		return err == nil
	}
	disks, _ := h.Hypervisor.Disks(home.Definition) // what cannot be read names none
	return HasImage(disks, k)
}

// WithImageList returns an old primary with a list of images in its metadata. If it has none, its own are those at the paths of the
// guest's present disks: the replica that took over had its paths from it.
func WithImageList(g ft.Guest, guest Definition) ft.Guest {
	mark, m := *g.Pair, *g.Pair.Replication
	if len(m.Images) == 0 && m.Generation > 0 && m.State == ft.ProtectionUnprotected {
		m.Images = DigestsOf(slices.DeleteFunc(slices.Clone(guest.Guest().Disks), func(k ft.DiskSpec) bool { return !IsCopied(m, k) }))
	}
	mark.Replication, g.Pair = &m, &mark
	return g
}

// IsCopied reports whether a disk in the definition of a secondary is one of its primary's.
func IsCopied(m ft.Replication, k ft.DiskSpec) bool {
	return slices.Contains(m.Order, k.Target) || len(m.Order) == 0 && m.Copied() > 0
}

func HasImage(disks []ft.DiskSpec, k ft.DiskSpec) bool {
	return slices.ContainsFunc(disks, func(o ft.DiskSpec) bool { return o.Image == k.Image })
}

// SpareImages reports the images of disks that are not ours, before the definition that names them ends.
func (h *Secondaries) SpareImages(ctx context.Context, uuid string, disks []ft.DiskSpec) error {
	hv := h.Hypervisor
	for _, k := range disks {
		there, err := hv.HasImage(ctx, k.Image)
		if err == nil && !there {
			continue
		}
		if there { // otherwise it may be in no storage pool
			if _, err := hv.SpareImage(ctx, uuid, k.Image, k.Format); err != nil { // for the descriptions of its snapshots
				return err
			}
		}
		h.Log.Warn().Err(err).Str("uuid", uuid).Str("image", k.Image).Msg("an image of a removed replica is kept, because it is not known to have been mirrored")
		if h.Kept != nil {
			h.Kept(k.Image)
		}
	}
	return nil
}

// Unused reports whether an image exists, and is the disk of no guest of this host that could be protected.
func Unused(ctx context.Context, hv Hypervisor, image string) (bool, error) {
	if there, err := hv.HasImage(ctx, image); err != nil || !there {
		return false, err
	}
	guests, err := hv.Guests(ctx)
	for _, g := range guests {
		doc, err := hv.DomainXML(ctx, g.UUID)
		if err != nil {
			return false, err
		}
		if def, err := hv.ReadSpec(doc); err == nil && slices.ContainsFunc(def.Guest().Disks, func(k ft.DiskSpec) bool { return k.Image == image }) {
			return false, nil
		}
	}
	return err == nil, err
}

// DeleteImage deletes an image of a secondary, unless it belongs to a snapshot. Then it is the image that the guest has left, and no
// other has that snapshot. It stays where it is, because libvirt cannot rename an image.
func (h *Secondaries) DeleteImage(ctx context.Context, uuid string, i Image) error {
	hv := h.Hypervisor
	if !i.Overlay {
		spared, err := hv.SpareImage(ctx, uuid, i.Path, i.Format)
		if err != nil {
			return fmt.Errorf("snapshots in %s: %w", i.Path, err)
		}
		if spared {
			h.Log.Warn().Str("uuid", uuid).Str("image", i.Path).Msg("the image of a removed replica is kept, because it has snapshots: delete it when they are not needed")
			if h.Kept != nil {
				h.Kept(i.Path)
			}
			return nil
		}
	}
	return hv.DeleteImage(ctx, i.Path)
}
