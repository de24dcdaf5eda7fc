package rollback

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"ftagent/internal/archive/definition"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// removeCopy deletes a copy or a guest of a rehearsal, with the images that its restore has created. The definition is removed
// last, so a repeated request finds whatever an interrupted one has left.
func (j *job) removeCopy(ctx context.Context, request wire.RestoreRequest) error {
	return j.o.Ownership.Locked(ctx, j.UUID, func(ctx context.Context) error {
		libvirt := j.o.Libvirt
		g, err := libvirt.Guest(ctx, j.UUID)
		switch {
		case libvirt.IsNoGuest(err):
			return j.endSwitch(ctx, request.Guest)
		case err != nil:
			return err
		case g.Name != request.Guest || !ft.IsRestoredCopy(g.Name) || g.Pair != nil:
			return refuse(request, "is not an unprotected copy")
		}
		images, err := j.imagesOfCopy(ctx, g)
		if err != nil {
			return err
		}
		if err := errors.Join(libvirt.Destroy(ctx, j.UUID), j.endSwitch(ctx, g.Name)); err != nil {
			return err
		}
		for _, image := range images {
			if err := libvirt.DeleteImage(ctx, image); err != nil {
				return err
			}
		}
		return libvirt.Undefine(ctx, j.UUID)
	})
}

// endSwitch ends the network of the rehearsal, if a guest that is being removed belongs to it. A rehearsal is removed as a whole.
func (j *job) endSwitch(ctx context.Context, guest string) error {
	if !ft.IsRehearsed(guest) {
		return nil
	}
	return j.o.Libvirt.Destroy(ctx, ft.RehearsalSwitchUUID)
}

// imagesOfCopy returns the files that are deleted with a copy. These are the files of its disks that have the names which a restore
// gives them, as the overlays of libvirt's snapshots do too. So a disk that an operator has attached is kept, and so is any file
// that another guest uses.
func (j *job) imagesOfCopy(ctx context.Context, g ft.Guest) (images []string, err error) {
	libvirt := j.o.Libvirt
	original, err := libvirt.OriginalDefinition(ctx, j.UUID)
	if err != nil {
		return nil, err
	}
	spec, err := libvirt.ReadSpec(original.Definition)
	if err != nil {
		return nil, err
	}
	media, err := libvirt.Media(original.Definition)
	if err != nil {
		return nil, err
	}
	addOwn := func(target string, files ...string) {
		for _, file := range files {
			if strings.HasPrefix(path.Base(file), definition.FileName(g.Name)+"-"+target) && !slices.Contains(images, file) {
				images = append(images, file)
			}
		}
	}
	for _, medium := range media {
		addOwn(medium.Target, medium.Path)
	}
	for _, d := range spec.Guest().Disks {
		addOwn(d.Target, d.Image)
		if chain, err := libvirt.OpenOffDisk(ctx, original.Definition, d.Target); err == nil && chain != nil { // The image may be gone.
			addOwn(d.Target, chain.Files()...)
		}
	}
	uses, err := libvirt.UsesByOtherGuests(ctx, j.UUID, images)
	return slices.DeleteFunc(images, func(image string) bool { return uses.Users[image] != "" }), err
}
