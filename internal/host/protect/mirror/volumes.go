package mirror

import (
	"context"
	"errors"
	"slices"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
)

// A request for a replica arrives here with the paths that new images would get on this host (see ../locations.go). This file
// decides whether an existing replica keeps its images instead. A replica's persistent definition says which images it has, and
// its live definition says which ones receive the guest's writes. The guest's own definition does not say that, because a
// snapshot can give its disks other paths, formats and backing chains at any time.

// placeImages rewrites a request for a replica so that it names the images and media that this host has or will have. It
// fetches missing media, and returns the replica's parsed definition. existing is the instance that this host already has, if
// any.
func (r *Replicas) placeImages(ctx context.Context, req *wire.CreateSecondary, uuid string, existing ft.Guest) (_ protect.Definition, err error) {
	hv := r.Hypervisor
	doc := req.Definition
	if isReplica(existing) {
		if doc, err = r.choosePaths(ctx, doc, existing, req); err != nil {
			return nil, err
		}
	}
	media := mediaFetcher{replicas: r, from: req.Metadata.Replication.Peer.Host, uuid: uuid, localPaths: map[string]string{}}
	if req.Definition, err = media.forProcess(ctx, req.Definition, doc); err != nil {
		return nil, err
	}
	if req.Original != nil {
		original := *req.Original
		if original.Definition, err = media.forOriginal(ctx, original.Definition); err == nil {
			original.Definition, err = hv.WithImagesOf(original.Definition, req.Definition)
		}
		req.Original = &original
		if err != nil {
			return nil, err
		}
	}
	return hv.ReadSpec(req.Definition)
}

// choosePaths decides whether an existing replica keeps its image paths. It returns the guest's definition doc, either with the
// replica's current paths or unchanged.
//
// Only a new generation (a new replica, rather than an update of the existing one) follows the guest's disks to other paths,
// and only if those paths are free: after a switchover they may be the replica's own backing files. A replica with snapshots or
// checkpoints keeps its images, because these would be lost with them. So does a replica that needs only the guest's changes.
func (r *Replicas) choosePaths(ctx context.Context, doc string, existing ft.Guest, req *wire.CreateSecondary) (string, error) {
	hv := r.Hypervisor
	runningDoc, err := hv.RunningXML(ctx, existing.UUID)
	if err != nil {
		return "", err
	}
	withOldPaths, err := hv.WithImagesOf(doc, runningDoc)
	if err != nil {
		return "", err
	}
	guestDef, err := hv.ReadSpec(doc)
	replicaDef, parseErr := hv.ReadSpec(withOldPaths)
	if err = errors.Join(err, parseErr); err != nil {
		return "", err
	}
	sameGeneration := existing.Pair.Replication.Generation == req.Metadata.Replication.Generation
	switch disk := diskWithOtherSecret(guestDef.Guest().Disks, replicaDef.Guest().Disks); {
	case disk != "" && sameGeneration:
		return "", r.outdateSelf(ctx, existing, "disk "+disk+" has a new secret")
	case disk != "":
		return doc, nil
	case sameGeneration || sameImages(guestDef, replicaDef):
		return withOldPaths, nil
	}
	_, others, err := r.OwnDisks(ctx, existing)
	if err != nil || slices.ContainsFunc(replicaDef.Guest().Disks, func(spec ft.DiskSpec) bool {
		return protect.HasImage(others, spec) && !protect.HasImage(guestDef.Guest().Disks, spec)
	}) {
		return doc, err // An operator has given the disk another image, which is not a replica and must not be overwritten.
	}
	onlyChanges := req.Since > 0 || req.FormerImages != nil
	if points, err := hv.LibvirtSnapshots(ctx, existing.UUID); err != nil || points != nil || onlyChanges {
		return withOldPaths, err
	}
	for i, spec := range guestDef.Guest().Disks {
		if spec.Image == replicaDef.Guest().Disks[i].Image {
			continue
		}
		if taken, err := hv.HasImage(ctx, spec.Image); err != nil || taken {
			return withOldPaths, err
		}
	}
	return doc, nil
}

// sameImages reports whether two definitions have the same images for their mirrored disks.
func sameImages(a, b protect.Definition) bool {
	return slices.EqualFunc(a.Guest().Disks, b.Guest().Disks, sameImage)
}

func sameImage(a, b ft.DiskSpec) bool { return a.Image == b.Image && a.Format == b.Format }

// upgradeImages converts a replica's qcow2 images to the newest format version. The replica's process must have exited. A
// failure is only logged, because the images also work without the upgrade.
func (r *Replicas) upgradeImages(ctx context.Context, def protect.Definition) {
	ctx, cancel := clock.WithTimeout(ctx, protect.QueryTimeout)
	defer cancel()
	if image, err := r.foreignImage(ctx, def.Guest().UUID); err != nil || image != "" {
		return
	}
	for _, disk := range def.Guest().Disks {
		if disk.Format != "qcow2" {
			continue
		}
		if err := r.Hypervisor.UpgradeImage(ctx, disk.Image); err != nil {
			r.Log.Warn().Err(err).Str("image", disk.Image).Msg("the image was not upgraded to qcow2 version 3")
		}
	}
}

// needsRestart reports whether a replica's process must be restarted before the guest can migrate into it. That is the case if
// it runs without some of the guest's devices, has other media than its definition, or has an image that was resized or can be
// upgraded. It refuses if the file server of a medium does not answer, because the restart would hang.
func (r *Replicas) needsRestart(ctx context.Context, def protect.Definition) (bool, error) {
	hv := r.Hypervisor
	uuid := def.Guest().UUID
	defined, err := protect.MediaIn(ctx, hv, uuid, hv.DomainXML)
	if err == nil {
		err = refuseIfStalled(r.checkMedia(ctx, defined))
	}
	if err != nil {
		return true, err
	}
	if why, err := hv.RestartReason(ctx, uuid, ft.UseReceive); err != nil || why != "" {
		return true, err
	}
	if resized, err := r.wasResized(ctx, uuid); err != nil || resized {
		return true, err
	}
	if loaded, err := protect.MediaIn(ctx, hv, uuid, hv.RunningXML); err != nil || !slices.Equal(loaded, defined) {
		return true, err
	}
	return slices.ContainsFunc(def.Guest().Disks, func(spec ft.DiskSpec) bool {
		if spec.Format != "qcow2" {
			return false
		}
		can, _ := hv.CanUpgrade(ctx, spec.Image) // If that cannot be determined, the image stays as it is.
		return can
	}), nil
}

// checkSizes refuses a replica whose images do not have exactly the sizes of the guest's disks. LVM rounds a volume's size up
// to whole extents, and QEMU cannot keep disks of different sizes identical. A size of 0 is not checked.
func checkSizes(ctx context.Context, q protect.QEMU, g ft.GuestSpec, sizes []uint64) error {
	all, err := q.DisksOf(ctx, g.Disks)
	for i, d := range all {
		if i < len(sizes) && sizes[i] > 0 && d.Bytes != sizes[i] {
			return protect.Refuse(ft.RefusedDisk, "disk %s of %s has %d bytes, but its replica in %s would have %d. The size must be a multiple of the extents of both volume groups",
				g.Disks[i].Target, g.Name, sizes[i], g.Disks[i].Image, d.Bytes)
		}
	}
	return err
}
