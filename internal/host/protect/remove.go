package protect

import (
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file marks secondaries on this host as outdated, so that they are never promoted, and removes them. A request names a
// generation, a number that grows with each new secondary of a guest, so a delayed request cannot harm a newer secondary. Only
// the secondary's own images are deleted (see imagecheck.go).

// Outdate ensures that a secondary is never promoted. It succeeds if the secondary does not exist, but refuses if this host has
// begun to take the guest over from the requesting host.
func (h *Secondaries) Outdate(ctx context.Context, r wire.SecondaryRef) error {
	return h.withNamedSecondary(ctx, r, h.OutdateSelf)
}

// Drop stops a secondary of the requested generation or an earlier one, and deletes its images and definition. It succeeds if
// the secondary does not exist.
func (h *Secondaries) Drop(ctx context.Context, r wire.SecondaryRef) error {
	return h.withNamedSecondary(ctx, r, func(ctx context.Context, g ft.Guest) error { return h.removeViaDriver(ctx, r, g) })
}

// DropStaleCopy is like Drop, but for the leader's removal of a stale copy. It refuses if another guest uses one of the copy's
// images, for example because an operator is rescuing data from it.
func (h *Secondaries) DropStaleCopy(ctx context.Context, r wire.SecondaryRef) error {
	r.By = "" // The leader is not acting as a primary's host, so it does not matter whether the guest was once taken over from the leader's host.
	return h.withNamedSecondary(ctx, r, func(ctx context.Context, g ft.Guest) error {
		check, err := h.CheckCopy(ctx, g)
		if err != nil {
			return err
		}
		if check.ForbidsRemoval() {
			return Refuse(ft.RefusedClash, "%s", check.Reason(h.Host))
		}
		return h.removeViaDriver(ctx, r, g)
	})
}

// withNamedSecondary calls work with exclusive access to the secondary that r names, if that secondary has the requested generation or
// an earlier one. It returns nil if there is no such guest. It refuses if this host has begun to take the guest over from the
// requesting host, regardless of what has happened to the guest since.
func (h *Secondaries) withNamedSecondary(ctx context.Context, r wire.SecondaryRef, work func(context.Context, ft.Guest) error) error {
	return h.Locked(ctx, r.UUID, func(ctx context.Context) error {
		if r.By != "" { // A request without a host must not match the takeover from old disks whose metadata name no peer.
			if err := h.checkPrimaryNotRevoked(ctx, ft.LeaseHolder{Pair: r.Pair, UUID: r.UUID, Host: r.By, Generation: r.Generation}); err != nil {
				return err
			}
		}
		g, err := h.Hypervisor.Guest(ctx, r.UUID)
		if err != nil {
			if h.Hypervisor.IsNoGuest(err) {
				return nil
			}
			return err
		}
		if err := judgeDrop(h.Host, r, g); err != nil {
			return err
		}
		return work(ctx, g)
	})
}

// removeViaDriver removes the secondary g through the driver of its mechanism.
func (h *Secondaries) removeViaDriver(ctx context.Context, r wire.SecondaryRef, g ft.Guest) error {
	d, err := h.Drivers.For(g.Pair.Mechanism)
	if err != nil {
		return err
	}
	return d.Remove(ctx, r, g)
}

// Delete stops a secondary and deletes its own images and its definition. Images that are not its own are kept and reported.
// liveOnly is a result of LiveOnlyDisks, whose images are deleted too.
func (h *Secondaries) Delete(ctx context.Context, g ft.Guest, liveOnly ...ft.DiskSpec) error {
	h.Log.Info().Str("guest", g.Name).Int("generation", g.Pair.Replication.Generation).Msg("removing the replica")
	defer h.RetirePorts(g)
	own, others, err := h.OwnDisks(ctx, g)
	var kept []string
	if err == nil {
		kept, err = h.imagesToSpare(ctx, g, others)
	}
	if err != nil {
		if h.Hypervisor.IsNoGuest(err) {
			return nil
		}
		return err
	}
	return h.discard(ctx, g.UUID, imagesOf(ft.GuestSpec{Disks: append(own, liveOnly...)}, nil), kept)
}

// Discard stops a secondary and deletes the given images and its definition. The definition is deleted last, because a retry
// needs it to find the images.
func (h *Secondaries) Discard(ctx context.Context, uuid string, images []Image) error {
	return h.discard(ctx, uuid, images, nil)
}

// discard implements Discard. kept lists further images of the secondary that stay and must be reported.
func (h *Secondaries) discard(ctx context.Context, uuid string, images []Image, kept []string) error {
	hv := h.Hypervisor
	if err := hv.Destroy(ctx, uuid); err != nil {
		return err
	}
	var paths []string
	for _, i := range images {
		paths = append(paths, i.Path)
	}
	uses, err := hv.UsesByOtherGuests(ctx, uuid, paths) // OwnDisks does not cover the overlays.
	if err != nil {
		return err
	}
	for _, i := range images {
		if user := uses.Users[i.Path]; user != "" {
			h.Log.Warn().Str("uuid", uuid).Str("image", i.Path).Str("user", user).Msg("an image of a removed replica is kept, because another guest uses it")
			continue
		}
		isKept, err := h.deleteOrKeep(ctx, uuid, i)
		if err != nil {
			return err
		}
		if isKept {
			kept = append(kept, i.Path)
		}
	}
	// The host stops reporting a kept image if a definition still names the image some seconds later. Deleting a large image can
	// take longer than that, so the kept images are reported only now.
	h.reportKept(kept...)
	return hv.Undefine(ctx, uuid)
}

// reportKept passes each image to Secondaries.Kept, which raises an alarm for it.
func (h *Secondaries) reportKept(images ...string) {
	if h.Kept == nil {
		return
	}
	for _, image := range images {
		h.Kept(image)
	}
}

// DeleteImage deletes an image of a secondary, unless the image belongs to a snapshot. Such an image is one that the guest
// itself ran on before it moved, and no other copy has its snapshots. It keeps its path, because libvirt cannot rename an
// image.
func (h *Secondaries) DeleteImage(ctx context.Context, uuid string, i Image) error {
	isKept, err := h.deleteOrKeep(ctx, uuid, i)
	if isKept {
		h.reportKept(i.Path)
	}
	return err
}

// deleteOrKeep is like DeleteImage, but the caller must report an image that is kept.
func (h *Secondaries) deleteOrKeep(ctx context.Context, uuid string, i Image) (isKept bool, err error) {
	hv := h.Hypervisor
	if !i.Overlay {
		spared, err := hv.MustKeepImage(ctx, uuid, i.Path, i.Format)
		if err != nil {
			return false, fmt.Errorf("snapshots in %s: %w", i.Path, err)
		}
		if spared {
			h.Log.Warn().Str("uuid", uuid).Str("image", i.Path).Msg("the image of a removed replica is kept, because it has snapshots: delete it when they are not needed")
			return true, nil
		}
	}
	if err := hv.DeleteImage(ctx, i.Path); err != nil {
		return false, err
	}
	h.forgetImage(uuid, i.Path)
	return false, nil
}

// SpareImages logs and records as kept the images of the given disks, which ftagent must not delete. It is called before the
// definition that names them is removed.
func (h *Secondaries) SpareImages(ctx context.Context, g ft.Guest, disks []ft.DiskSpec) error {
	kept, err := h.imagesToSpare(ctx, g, disks)
	h.reportKept(kept...)
	return err
}

// imagesToSpare is like SpareImages, but returns the kept images, which the caller must report.
func (h *Secondaries) imagesToSpare(ctx context.Context, g ft.Guest, disks []ft.DiskSpec) (kept []string, err error) {
	hv, uuid := h.Hypervisor, g.UUID
	for _, k := range disks {
		if h.IsReplaced(ctx, g, k.Image) { // No alarm may ask an administrator to delete this file.
			h.Log.Warn().Str("uuid", uuid).Str("image", k.Image).Msg("a file is left alone, because it has replaced the image of a removed replica")
			continue
		}
		exists, err := hv.HasImage(ctx, k.Image)
		if err == nil && !exists {
			continue
		}
		if exists { // Otherwise the check has failed, perhaps because the image is in no storage pool.
			if _, err := hv.MustKeepImage(ctx, uuid, k.Image, k.Format); err != nil { // This saves the descriptions of the image's snapshots.
				return kept, err
			}
		}
		h.Log.Warn().Err(err).Str("uuid", uuid).Str("image", k.Image).Msg("an image of a removed replica is kept, because another guest uses it or it was not mirrored")
		kept = append(kept, k.Image)
	}
	return kept, nil
}
