package protect

import (
	"context"
	"slices"

	"ftagent/internal/ft"
)

// This file records from which images a protected guest runs on this host. If the guest leaves and its copy here is removed, a
// later replica gets the same paths (see package imagepath).

// recordLastImages updates the record if g is the guest itself, and has other images than the record lists.
func (h *Secondaries) recordLastImages(ctx context.Context, g ft.Guest) {
	isSame := func(last ft.LastImage, image ft.DiskImage) bool {
		return last.Target == image.Disk && last.Path == image.Path
	}
	if g.Pair.Role != ft.RolePrimary || slices.EqualFunc(h.Gate.CopyStates.Of(g.UUID).LastImages, g.Images, isSame) {
		return
	}
	locations, err := h.locationsIn(ctx, g.UUID, h.Hypervisor.RunningXML)
	if err != nil {
		return // The next call tries again.
	}
	var images []ft.LastImage
	for _, image := range g.Images {
		if location, found := ft.LocationOf(locations, image.Disk); found {
			isThin := ft.IsDevicePath(location.Path) && h.Hypervisor.IsThinVolume(ctx, location.Path)
			images = append(images, ft.LastImage{DiskLocation: location, Thin: isThin})
		}
	}
	h.Gate.CopyStates.SetLastImages(g.UUID, images)
}

// wasThin reports whether a guest last ran on this host from a thin volume with the given path.
func (h *Secondaries) wasThin(uuid, image string) bool {
	return slices.ContainsFunc(h.Gate.CopyStates.Of(uuid).LastImages, func(last ft.LastImage) bool { return last.Thin && last.Path == image })
}
