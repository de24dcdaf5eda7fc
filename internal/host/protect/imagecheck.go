package protect

import (
	"context"
	"slices"

	"ftagent/internal/ft"
)

// This file has the check that precedes every deletion and every reuse of an old image. The metadata list only the paths of a copy's
// images (images.go). The check adds that the file is still the same (imageidentity.go), and that no other guest depends on it.

// OwnDisks sorts the disks of a secondary or former primary into two groups. own has the disks whose images ftagent may delete
// or overwrite, and others has the rest. It refuses if it cannot find out whether another guest depends on an image.
func (h *Secondaries) OwnDisks(ctx context.Context, g ft.Guest) (own, others []ft.DiskSpec, err error) {
	listed, others, err := h.ListedDisks(ctx, g)
	if err != nil {
		return nil, nil, err
	}
	own, foreign, err := h.sortByOwner(ctx, g, listed)
	if err != nil {
		return nil, nil, err
	}
	return own, append(others, foreign...), nil
}

// LiveOnlyDisks returns those of the guest's current disks whose images a former primary g owns, although its definition does not
// have them. libvirt forgets a disk that was attached only to the running guest when the process ends. A disk that the guest no
// longer has is not returned, because its owner may have detached it in order to keep it. Nor is one whose image was
// written after the failover, because CheckCopy does not report that to the leader.
func (h *Secondaries) LiveOnlyDisks(ctx context.Context, g ft.Guest, current []ft.DiskSpec) ([]ft.DiskSpec, error) {
	if g.Pair.State() != ft.FormerPrimary {
		return nil, nil
	}
	listed, others, err := h.ListedDisks(ctx, g)
	if err != nil {
		return nil, err
	}
	forgotten := slices.DeleteFunc(slices.Clone(current), func(k ft.DiskSpec) bool {
		return !slices.Contains(g.Pair.Replication.Images, DigestOf(k)) || HasImage(listed, k) || HasImage(others, k)
	})
	own, _, err := h.sortByOwner(ctx, g, forgotten)
	return slices.DeleteFunc(own, func(k ft.DiskSpec) bool {
		finding, _ := h.identify(ctx, g, k.Image)
		return finding == ft.ImageModified
	}), err
}

// sortByOwner sorts disks that the metadata of the copy g list into those whose files are still its own, and the others.
func (h *Secondaries) sortByOwner(ctx context.Context, g ft.Guest, listed []ft.DiskSpec) (own, others []ft.DiskSpec, err error) {
	checks, err := h.checkImages(ctx, g, listed)
	if err != nil {
		return nil, nil, err
	}
	for i, check := range checks {
		switch {
		case check.Finding == ft.ImageUnreadable:
			return nil, nil, Refuse(ft.RefusedClash, "%s", check.Reason(h.Host))
		case check.IsForeign():
			others = append(others, listed[i])
		default:
			own = append(own, listed[i])
		}
	}
	return own, others, nil
}

// findingsByGravity lists the findings of checkImages, the gravest last.
var findingsByGravity = []ft.ImageFinding{ft.ImageOwn, ft.ImageUnverified, ft.ImageModified, ft.ImageReplaced, ft.ImageUnreadable, ft.ImageInUse}

// CheckCopy returns the gravest finding about the images that the metadata of a secondary or former primary list.
func (h *Secondaries) CheckCopy(ctx context.Context, g ft.Guest) (ft.ImageCheck, error) {
	gravest := ft.ImageCheck{Finding: ft.ImageOwn}
	listed, _, err := h.ListedDisks(ctx, g)
	if err != nil {
		return gravest, err
	}
	checks, err := h.checkImages(ctx, g, listed)
	for _, check := range checks {
		if slices.Index(findingsByGravity, check.Finding) > slices.Index(findingsByGravity, gravest.Finding) {
			gravest = check
		}
	}
	return gravest, err
}

// checkImages returns the finding for the image of each given disk of the copy g.
func (h *Secondaries) checkImages(ctx context.Context, g ft.Guest, disks []ft.DiskSpec) ([]ft.ImageCheck, error) {
	if len(disks) == 0 {
		return nil, nil
	}
	var images []string
	for _, disk := range disks {
		images = append(images, disk.Image)
	}
	uses, err := h.Hypervisor.UsesByOtherGuests(ctx, g.UUID, images)
	if err != nil {
		return nil, err
	}
	var checks []ft.ImageCheck
	for _, image := range images {
		checks = append(checks, h.checkImage(ctx, g, image, uses))
	}
	return checks, nil
}

func (h *Secondaries) checkImage(ctx context.Context, g ft.Guest, image string, uses ft.ImageUses) ft.ImageCheck {
	finding, exists := h.identify(ctx, g, image)
	if finding == ft.ImageUnverified { // Only libvirt can tell whether a volume, or a file in a closed directory, exists.
		has, err := h.Hypervisor.HasImage(ctx, image)
		exists = has || err != nil
	}
	switch {
	case finding == ft.ImageReplaced: // The file is left alone, so its users do not prevent the removal of the copy.
	case uses.Users[image] != "":
		return ft.ImageCheck{Finding: ft.ImageInUse, Image: image, User: uses.Users[image]}
	case !exists:
		finding = ft.ImageOwn
	case uses.Unreadable != "" && !g.State.Active(): // The image of a running copy keeps changing, and is useless as a backing file.
		return ft.ImageCheck{Finding: ft.ImageUnreadable, Image: uses.Unreadable}
	}
	return ft.ImageCheck{Finding: finding, Image: image}
}

// Unused reports whether an image exists, and no guest on this host is known to have it as a disk or as a backing file.
func Unused(ctx context.Context, hv Hypervisor, image string) (bool, error) {
	if exists, err := hv.HasImage(ctx, image); err != nil || !exists {
		return false, err
	}
	uses, err := hv.UsesByOtherGuests(ctx, "", []string{image})
	return err == nil && uses.Users[image] == "", err
}
