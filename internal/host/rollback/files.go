package rollback

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"ftagent/internal/archive/definition"
	"ftagent/internal/ft"
	"ftagent/internal/host/gate"
)

// This file creates, opens and deletes the files that a restore downloads into. The restore's plan has one such file for each disk.
// It is either a journal, which is a temporary image whose blocks are later copied into the guest's own image, or a new image if the
// guest has none to overwrite. The agent may not open images itself, so a temporary guest, the image server, opens them.

// finalIfAnswered marks an error as final, so that it is not retried, unless it only means that libvirt did not answer.
func finalIfAnswered(err error) error {
	if err == nil || gate.Unanswered(err) {
		return err
	}
	return finalError{err}
}

// placeFile returns an unused path for the file of a disk, in the preferred directory if possible.
func (p *planner) placeFile(ctx context.Context, d disk, preferred string) (string, error) {
	dir, err := p.poolForNewFile(ctx, preferred)
	if err != nil {
		return "", err
	}
	return p.unusedPath(ctx, d, dir, p.newPlan.Own)
}

// unusedPath returns an unused path in dir for the journal or new image of a disk. guestXML is the guest's definition.
func (j *job) unusedPath(ctx context.Context, d disk, dir, guestXML string) (string, error) {
	name, extension := definition.FileName(j.Guest)+"-"+d.Name, "."+d.Format
	if !d.isNew() {
		name = "ftagent-journal-" + name
	} else if d.isVariables() && d.Format == "raw" {
		extension = ".fd"
	}
	for n, file := 2, path.Join(dir, name+extension); ; n++ {
		// A name that the definition mentions is avoided too. The guest must not find a half-written file in place of an image
		// that it has lost.
		if taken, err := j.isTaken(ctx, file); err != nil || !taken && !strings.Contains(guestXML, path.Base(file)) {
			return file, err
		}
		file = path.Join(dir, fmt.Sprint(name, "-", n, extension))
	}
}

// isTaken reports whether a file exists, or another guest expects one at its path.
func (j *job) isTaken(ctx context.Context, file string) (bool, error) {
	if exists, err := j.o.Libvirt.HasImage(ctx, file); err != nil || exists {
		return exists, err
	}
	uses, err := j.o.Libvirt.UsesByOtherGuests(ctx, j.UUID, []string{file})
	return uses.Users[file] != "", err
}

// checkNoOtherUser fails if the restore would overwrite an image that another guest has as a disk or as a backing file.
func (j *job) checkNoOtherUser(ctx context.Context, d disk) error {
	if d.isNew() {
		return nil
	}
	uses, err := j.o.Libvirt.UsesByOtherGuests(ctx, j.UUID, []string{d.Own.Image})
	if user := uses.Users[d.Own.Image]; user != "" {
		return fmt.Errorf("guest %s also uses the image %s; detach it there first", user, d.Own.Image)
	}
	return err
}

// isInPlace reports whether the file of each disk is already in its directory from dirs, which is keyed by disk name.
func (j *job) isInPlace(dirs map[string]string) bool {
	return !slices.ContainsFunc(j.Plan.Disks, func(d disk) bool { return dirs[d.Name] != path.Dir(d.File) })
}

// moveFiles deletes each file that is not in its directory from dirs, and creates an empty file there instead.
func (j *job) moveFiles(ctx context.Context, dirs map[string]string) error {
	for i := range j.Plan.Disks {
		d := &j.Plan.Disks[i]
		if dirs[d.Name] == path.Dir(d.File) {
			continue
		}
		file, err := j.unusedPath(ctx, *d, dirs[d.Name], j.Plan.Own)
		if err != nil {
			return err
		}
		if err := j.deleteFiles(ctx, []disk{*d}); err != nil {
			return err
		}
		d.File = file
		d.Made = false
		d.Journaled = nil
	}
	return j.makeFiles(ctx)
}

// makeFiles creates the files of the plan that do not exist yet. It stores the plan before it creates a file, so that a crash
// leaves no unknown file behind. A new file resets j.Basis, the record of what has been downloaded, because that file is empty.
func (j *job) makeFiles(ctx context.Context) error {
	for i := range j.Plan.Disks {
		d := &j.Plan.Disks[i]
		if d.Made {
			continue
		}
		j.Basis = basis{}
		if err := j.save(); err != nil {
			return err
		}
		err := j.o.Libvirt.DeleteImage(ctx, d.File) // an earlier attempt may have left a partial file
		if err == nil && d.Secret != "" {
			err = j.o.Libvirt.CreateEncryptedImage(ctx, d.image(), d.Bytes)
		} else if err == nil {
			err = j.o.Libvirt.CreateImage(ctx, d.File, d.Format, d.Bytes)
		}
		if err != nil {
			return finalIfAnswered(err)
		}
		d.Made = true
	}
	return j.save()
}

// deleteFiles deletes the journals and new images of the given disks. It keeps a new image that a guest uses.
func (j *job) deleteFiles(ctx context.Context, disks []disk) (err error) {
	for _, d := range disks {
		isUnused := true
		if d.isNew() { // an operator may have defined a guest with the new image
			var checkErr error
			isUnused, checkErr = j.o.Ownership.IsUnused(ctx, d.File)
			err = errors.Join(err, checkErr)
		}
		if isUnused {
			err = errors.Join(err, j.o.Libvirt.DeleteImage(ctx, d.File))
		}
	}
	return err
}

// discard stops the image server, deletes the files of the plan, and clears the plan.
func (j *job) discard(ctx context.Context) error {
	if err := j.o.Libvirt.EndImageServer(ctx, j.UUID); err != nil {
		return err
	}
	err := j.deleteFiles(ctx, j.Plan.Disks)
	if err == nil {
		j.Plan = plan{}
	}
	return err
}

// access says which images of the plan are opened.
type access int

const (
	onlyFiles        access = iota // only the journals and new images, so the guest may be running
	readGuestImages                // also the guest's own images, for reading
	writeGuestImages               // also the guest's own images, for writing
)

// openDisk is a disk of the plan with its open images. file is the journal or the new image. guestImage is the guest's own
// image, or nil if that is not open.
type openDisk struct {
	*disk
	file, guestImage Image
}

// eachDisk opens the images of the plan, and calls work for each disk.
func (j *job) eachDisk(ctx context.Context, mode access, work func(context.Context, openDisk) error) error {
	return j.withDisks(ctx, mode, func(disks []openDisk) error { return forEach(ctx, disks, work) })
}

func forEach(ctx context.Context, disks []openDisk, work func(context.Context, openDisk) error) error {
	for _, d := range disks {
		if err := work(ctx, d); err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	return nil
}

// withDisks opens the images of the plan that mode selects, and calls work once with all disks.
func (j *job) withDisks(ctx context.Context, mode access, work func([]openDisk) error) error {
	var specs []ft.DiskSpec
	for _, d := range j.Plan.Disks {
		specs = append(specs, d.image())
	}
	for _, d := range j.Plan.Disks {
		if mode != onlyFiles && !d.isNew() {
			specs = append(specs, d.Own)
		}
	}
	writable := func(n int) bool { return n < len(j.Plan.Disks) || mode == writeGuestImages }
	return j.o.Open(ctx, j.Plan.Own, specs, writable, func(images []Image) error {
		var disks []openDisk
		for i := range j.Plan.Disks {
			d := openDisk{disk: &j.Plan.Disks[i], file: images[i]}
			if n := slices.Index(specs, d.Own); n >= 0 {
				d.guestImage = images[n]
			}
			disks = append(disks, d)
		}
		return work(disks)
	})
}
