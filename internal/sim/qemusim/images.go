package qemusim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// HasImage reports whether an image exists.
func (h *Host) HasImage(ctx context.Context, image string) (bool, error) {
	if err := h.answers(ctx); err != nil {
		return false, err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if _, err := h.poolOf(image); err != nil {
		return false, err
	}
	return h.Images[image], nil
}

// CreateImage creates an image.
func (h *Host) CreateImage(ctx context.Context, image, format string, bytes uint64) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.checkCanCreate(image, format); err != nil {
		return err
	}
	if h.Images[image] || bytes == 0 {
		return fmt.Errorf("image %s of %d bytes: it exists, or is empty", image, bytes)
	}
	if err := h.call("create %s", image); err != nil {
		return err
	}
	h.Images[image], h.Sizes[image] = true, bytes
	h.creations[image]++
	delete(h.Version2, image)
	delete(h.Passphrases, image)
	h.empty(image)
	return nil
}

// CreateThinVolume creates an image if the host has a thin pool.
func (h *Host) CreateThinVolume(ctx context.Context, image string, bytes uint64) (bool, error) {
	if h.Thin == nil || !ft.IsDevicePath(image) {
		return false, nil
	}
	err := h.CreateImage(ctx, image, "raw", bytes)
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	h.Thin[image] = err == nil
	return err == nil, err
}

// IsThinVolume reports whether an image was created as a thin volume.
func (h *Host) IsThinVolume(_ context.Context, image string) bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	return h.Thin[image]
}

// empty forgets the content of an image.
func (h *Host) empty(image string) {
	for _, d := range h.domains {
		for _, k := range d.Definition().Disks {
			if k.Image == image {
				delete(d.data, k.Target)
				delete(d.surfaces, k.Target)
				delete(d.flushed, k.Target)
				delete(d.damage, k.Target)
				delete(d.stray, k.Target)
			}
		}
	}
}

// WithImagesOf returns a definition with the images of another one.
func (*Host) WithImagesOf(doc, here string) (string, error) {
	d, err := Read(doc)
	there, err2 := Read(here)
	for i := range d.Disks {
		for _, k := range there.Disks {
			if k.Target == d.Disks[i].Target {
				d.Disks[i].Image, d.Disks[i].Format, d.Disks[i].Secret, d.Chain = k.Image, k.Format, k.Secret, false
				d.setOrigin(k.Image, there.Origins[k.Image])
			}
		}
	}
	if m := d.Pair; m != nil && m.Replication != nil && (there.Pair == nil || there.Pair.Replication == nil || there.Pair.Replication.LocalDiskFailure == "") {
		m.Replication.LocalDiskFailure = ""
	}
	if there.Shared != nil && (there.Pair == nil || there.Pair.Role != ft.RoleSecondary) {
		d.Shared = there.Shared
		d.Disks = slices.DeleteFunc(d.Disks, func(k ft.DiskSpec) bool {
			return slices.ContainsFunc(d.Shared, func(s ft.SharedDisk) bool { return s.Target == k.Target })
		})
	}
	return d.Doc(), errors.Join(err, err2)
}

// WithPair returns the definition with the given pair metadata, unless it already has pair metadata.
func (*Host) WithPair(doc string, m ft.PairMetadata) (string, error) {
	d, err := Read(doc)
	if d.Pair == nil {
		d.Pair = &m
	}
	return d.Doc(), err
}

// Disks returns the local disks of a definition.
func (*Host) Disks(doc string) ([]ft.DiskSpec, error) {
	d, err := Read(doc)
	return d.Disks, err
}

// WithoutDisks returns the definition without the given local disks, and the disks that were removed.
func (*Host) WithoutDisks(doc string, targets []string) (without string, gone []ft.DiskSpec, err error) {
	if len(targets) == 0 {
		return doc, nil, nil
	}
	d, err := Read(doc)
	var kept []ft.DiskSpec
	for _, k := range d.Disks {
		if slices.Contains(targets, k.Target) {
			gone = append(gone, k)
		} else {
			kept = append(kept, k)
		}
	}
	d.Disks, d.Media = kept, slices.DeleteFunc(d.Media, func(m ft.Medium) bool { return slices.Contains(targets, m.Target) })
	return d.Doc(), gone, err
}

// WithLiveDisks returns the persistent definition doc with the disks that only the live definition has.
func (*Host) WithLiveDisks(doc, live string) (string, error) {
	d, err := Read(doc)
	if err != nil {
		return "", err
	}
	running, err := Read(live)
	var targets []string
	for _, k := range d.Disks {
		targets = append(targets, k.Target)
	}
	for _, k := range d.Shared {
		targets = append(targets, k.Target)
	}
	for _, m := range d.Media {
		targets = append(targets, m.Target)
	}
	d.Disks = append(d.Disks, slices.DeleteFunc(running.Disks, func(k ft.DiskSpec) bool { return slices.Contains(targets, k.Target) })...)
	d.Shared = append(d.Shared, slices.DeleteFunc(running.Shared, func(k ft.SharedDisk) bool { return slices.Contains(targets, k.Target) })...)
	d.Media = append(d.Media, slices.DeleteFunc(running.Media, func(m ft.Medium) bool { return m.Drive || slices.Contains(targets, m.Target) })...)
	return d.Doc(), err
}

// WithoutMedia returns the definition unchanged, because a simulated drive is simply empty if its medium is missing.
func (*Host) WithoutMedia(doc string) (string, []string, error) { return doc, nil, nil }

// writes returns the QEMU that has an image on shared storage open for writing, or nil. A QEMU whose guest has not arrived yet
// or has migrated away does not count.
func (w *World) writes(path string) *QEMU {
	for _, h := range w.hosts {
		for _, d := range h.domains {
			if d.QEMU != nil && !d.QEMU.unused && d.QEMU.Run != "postmigrate" && slices.ContainsFunc(d.Live.Shared, func(k ft.SharedDisk) bool { return k.Path == path }) {
				return d.QEMU
			}
		}
	}
	return nil
}

// Identity returns the identity of an image. Images on shared storage have the same one on all hosts.
func (h *Host) Identity(ctx context.Context, path string) (string, error) {
	if err := h.answers(ctx); err != nil {
		return "", err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	switch {
	case h.w.Shared[path]:
		return "shared", nil
	case h.Images[path]:
		return string(h.Name), nil
	}
	return "", fmt.Errorf("%s: no such file or directory", path)
}

// DeleteImage deletes an image.
func (h *Host) DeleteImage(ctx context.Context, image string) error {
	if err := h.answers(ctx); err != nil {
		return err
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if _, err := h.poolOf(image); err != nil {
		return err
	}
	err := h.call("delete %s", image)
	if err == nil {
		delete(h.Images, image)
		delete(h.Internal, image)
		delete(h.BadHeaders, image)
		h.empty(image)
	}
	return err
}
