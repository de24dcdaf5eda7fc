package protect

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A stale copy that may hold unique writes must not be overwritten, but it has the UUID that a new replica on this host needs. So
// it is set aside: its definition is removed, and its images stay at their paths, which no later copy may take.

// hasOnlyImages reports whether the copy g has no saved memory, which libvirt deletes with the definition.
func (h *Secondaries) hasOnlyImages(ctx context.Context, g ft.Guest) (bool, error) {
	isSaved, err := h.Hypervisor.IsSaved(ctx, g.UUID)
	return err == nil && !isSaved, err
}

// SetAside removes the definition of the stale copy that r names, and deletes none of its images. Before that, it passes to record
// the images that a discard would have deleted. The others are reported as kept, as they are after a discard.
func (h *Secondaries) SetAside(ctx context.Context, r wire.SecondaryRef, record func(g ft.Guest, images []string) error) error {
	r.By, r.Generation = "", r.SetAside // DropStaleCopy explains By.
	return h.withNamedSecondary(ctx, r, func(ctx context.Context, g ft.Guest) error {
		if onlyImages, err := h.hasOnlyImages(ctx, g); !onlyImages {
			return errors.Join(err, Refuse(ft.RefusedClash, "the old copy of %s on %s may have saved memory", g.Name, h.Host))
		}
		images, kept, err := h.imagesToSetAside(ctx, g)
		if err == nil && g.State.Active() {
			err = h.Drivers.of(g).Terminate(ctx, g)
		}
		if err == nil {
			err = record(g, images)
		}
		if err != nil {
			return err
		}
		h.Log.Info().Str("guest", g.Name).Strs("images", images).Msg("setting aside an old copy that may hold unique writes")
		h.reportKept(kept...)
		defer h.RetirePorts(g)
		if err := h.Hypervisor.Undefine(ctx, g.UUID); err != nil {
			return err
		}
		return h.Gate.CopyStates.EndOverwriting(g.UUID)
	})
}

// imagesToSetAside sorts the images of the copy g into those that ftctl discard may delete later, and those that it must keep.
// An image that no longer exists is in neither list.
func (h *Secondaries) imagesToSetAside(ctx context.Context, g ft.Guest) (images, kept []string, err error) {
	own, others, err := h.OwnDisks(ctx, g)
	if err == nil {
		kept, err = h.imagesToSpare(ctx, g, others)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, disk := range own {
		if exists, err := h.Hypervisor.HasImage(ctx, disk.Image); err == nil && !exists { // After an error, the image may exist.
			continue
		}
		switch hasSnapshots, err := h.Hypervisor.MustKeepImage(ctx, g.UUID, disk.Image, disk.Format); {
		case err != nil:
			return nil, nil, err
		case hasSnapshots:
			kept = append(kept, disk.Image)
		default:
			images = append(images, disk.Image)
		}
	}
	return images, kept, nil
}
